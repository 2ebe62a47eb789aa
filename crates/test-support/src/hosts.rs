//! Host names that exist only for one test.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use crate::built::binary;
use crate::shell::quoted;
use crate::temp::TempDir;

/// Returns a launcher of the binary that resolves names only through the file `hosts` in this directory.
pub fn binary_with_hosts(directory: &TempDir, hosts: &str) -> PathBuf {
    let mut inside = String::new();
    for (name, text) in [("hosts", hosts), ("nsswitch.conf", "hosts: files\n")] {
        inside += &format!("mount --bind {} /etc/{name} && ", directory.write(name, text).display());
    }
    inside += &format!("exec {} \"$@\"", quoted(binary()));

    let unshare = if rustix::process::getuid().is_root() { "unshare" } else { "unshare --map-root-user" };
    let script = format!("#!/bin/sh\nexec {unshare} --mount sh -c {} sh \"$@\"\n", quoted(inside));
    let launcher = directory.write("redleader", &script);
    std::fs::set_permissions(&launcher, std::fs::Permissions::from_mode(0o755)).unwrap();
    launcher
}
