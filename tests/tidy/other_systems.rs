//! The first commands on a system that is not Linux, which is imitated.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use test_support::{LONG, TempDir, run, setting};

const MESSAGE: &str = "redleader runs only on Linux";

#[test]
fn the_build_names_linux() {
    let directory = TempDir::new();
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition=2024", "build.rs", "--out-dir"]).arg(directory.path());
    assert_eq!(run("rustc", rustc, LONG).code, 0);

    for (system, is_rejected) in [("macos", true), ("windows", true), ("linux", false)] {
        let mut script = Command::new(directory.join("build"));
        script.env("CARGO_CFG_TARGET_OS", system);
        assert_eq!(run("build.rs", script, LONG).stdout.contains(&format!("cargo::error={MESSAGE}")), is_rejected);
    }
}

#[test]
fn the_demo_names_linux() {
    let directory = TempDir::new();
    let uname = directory.write("uname", "#!/bin/sh\necho Darwin\n");
    std::fs::set_permissions(uname, std::fs::Permissions::from_mode(0o755)).unwrap();

    let mut setup = Command::new("scripts/setup");
    setup.arg("--demo").env("PATH", format!("{}:{}", directory.path().display(), setting("PATH").unwrap()));
    let output = run("setup", setup, LONG);
    assert!(output.code == 1 && output.stderr.starts_with(MESSAGE), "{output:?}");
}
