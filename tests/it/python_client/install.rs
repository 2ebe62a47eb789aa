//! The ways to install the package in docs/reference/python.md, and the README's check.

use std::path::{Path, PathBuf};
use std::process::Command;

use test_support::markdown::code_block;
use test_support::python_client::{files_in, python, run_pip};
use test_support::tutorial::Step;
use test_support::{LONG, Port, ReplicaOptions, Servers, TempDir, quoted, repository, run};

const PAGE: &str = "docs/reference/python.md";

#[test]
#[ignore = "needs python-libraries"]
fn the_package_installs_from_a_clone_and_from_a_git_url() {
    let directory = TempDir::new();
    let clone = make_clone(&directory, "022");
    let steps = Step::all(&std::fs::read_to_string(PAGE).unwrap());

    for (number, step) in steps[..2].iter().enumerate() {
        let url = format!("file://{}", clone.display());
        let commands = step.commands.replace("https://git.example/redleader.git", &url);
        assert_installs(&clone, &commands, &directory.join(&format!("site-{number}")));
    }
}

#[test]
#[ignore = "needs python-libraries"]
fn the_wheel_is_reproducible_and_has_the_name_in_the_dockerfile() {
    let dockerfile = code_block(PAGE, "Adding it to an image", "dockerfile");
    let copied = dockerfile.strip_prefix("COPY ").and_then(|rest| rest.split(' ').next()).unwrap();
    let install = dockerfile.lines().find_map(|line| line.strip_prefix("RUN ")).unwrap();

    let wheels = ["022", "077"].map(|umask| {
        let directory = TempDir::new();
        let build = code_block(PAGE, "Adding it to an image", "sh");
        run_pip(&make_clone(&directory, umask), &format!("export SOURCE_DATE_EPOCH=1800000000\n{build}"));

        let app = directory.join("my-app");
        assert_installs(&app, &install.replace("/tmp/", "wheels/"), &directory.join("site"));
        std::fs::read(app.join(copied)).unwrap()
    });
    assert!(wheels[0] == wheels[1], "the wheels of two clones differ");
}

#[test]
#[ignore = "needs python-libraries"]
fn the_check_in_the_readme_ignores_a_proxy_and_survives_a_missing_sidecar() {
    let code = code_block("README.md", "Check for leadership", "python");
    let nodes = Servers::start(1);
    let sidecar = ReplicaOptions::new("readme", "a", &nodes.urls()).args(["--ttl=4s"]).start();
    let closed = Port::claim();
    let printed = || {
        let mut command = python();
        command.args(["-c", &format!("do_work = print\n{code}")]);
        command.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
        command.env("http_proxy", format!("http://{}", closed.address())).env_remove("no_proxy").env_remove("NO_PROXY");
        let output = run("python", command, LONG);
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout.trim().to_owned()
    };

    let token = sidecar.wait_elected(1, LONG).number("token").unwrap();
    assert_eq!(printed(), token.to_string());
    sidecar.stop();
    assert_eq!(printed(), "");
    sidecar.kill9();
    assert_eq!(printed(), "");
}

/// Creates a Git repository with the package of the working tree, which may have uncommitted changes.
fn make_clone(directory: &TempDir, umask: &str) -> PathBuf {
    let clients = quoted(repository().join("clients"));
    let commit = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test";
    let script = format!("umask {umask}\ngit init -q redleader\ncd redleader\ncp -r {clients} .\ngit add .\n{commit}");
    run_pip(directory.path(), &script);
    directory.join("redleader")
}

/// Runs an install command, and asserts that the package then imports with only the standard library.
#[track_caller]
fn assert_installs(directory: &Path, commands: &str, site: &Path) {
    run_pip(directory, &format!("export PIP_TARGET={}\n{commands}", quoted(site)));

    let code = "import importlib.metadata, redleader_client.testing\n\
                print(importlib.metadata.version('redleader-client'))";
    let mut command = Command::new("python3");
    command.args(["-S", "-c", code]).env("PYTHONPATH", site);
    let output = run("python", command, LONG);
    assert_eq!(output.stdout.trim(), env!("CARGO_PKG_VERSION"), "{output:?}");

    for source in files_in(&repository().join("clients/python/redleader_client")) {
        let installed = site.join("redleader_client").join(source.file_name().unwrap());
        assert!(installed.exists(), "{} is missing", installed.display());
    }
}
