//! Host names that exist only for one test.

use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use crate::built::binary;
use crate::shell::quoted;
use crate::temp::TempDir;

/// Returns a launcher of the binary that resolves names only through the file `hosts` in this directory.
pub fn binary_with_hosts(directory: &TempDir, hosts: &str) -> PathBuf {
    binary_with_etc(directory, &[("hosts", hosts), ("nsswitch.conf", "hosts: files\n")])
}

/// Returns a launcher of the binary that resolves names only through the DNS server at this address.
pub fn binary_with_name_server(directory: &TempDir, address: IpAddr) -> PathBuf {
    let resolver = format!("nameserver {address}\noptions timeout:1 attempts:1\n");
    binary_with_etc(directory, &[("resolv.conf", &resolver), ("nsswitch.conf", "hosts: dns\n")])
}

/// Returns a launcher of the binary for which these files of `/etc` have other contents.
fn binary_with_etc(directory: &TempDir, files: &[(&str, &str)]) -> PathBuf {
    let mut inside = String::new();
    for (name, text) in files {
        inside += &format!("mount --bind {} /etc/{name} && ", directory.write(name, text).display());
    }
    inside += &format!("exec {} \"$@\"", quoted(binary()));

    let unshare = if rustix::process::getuid().is_root() { "unshare" } else { "unshare --map-root-user" };
    let script = format!("#!/bin/sh\nexec {unshare} --mount sh -c {} sh \"$@\"\n", quoted(inside));
    let launcher = directory.write("redleader", &script);
    std::fs::set_permissions(&launcher, std::fs::Permissions::from_mode(0o755)).unwrap();
    launcher
}
