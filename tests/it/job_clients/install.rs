//! New projects outside the checkout install the clients as the manual says, and then work.
//!
//! The files of a release are those that scripts/setup has packed in the same way, or those in the directory `DIST`.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use test_support::job_clients::java;
use test_support::markdown::code_block;
use test_support::singleton::start_app;
use test_support::{
    LONG, Output, ReplicaOptions, Servers, TempDir, cache, quoted, repository, run, setting, wait_until,
};

const JAVA: &str = "docs/reference/java.md";
const NODE: &str = "docs/reference/node.md";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const BUILD_TIMEOUT: Duration = Duration::from_secs(600);

#[test]
#[ignore = "needs checkout, spring"]
fn a_spring_service_installs_the_library_from_a_clone() {
    let home = TempDir::new();
    clone(&home);

    build_and_run_spring(&home, &code_block(JAVA, "From a clone", "sh"));
}

#[test]
#[ignore = "needs spring"]
fn a_spring_service_installs_the_jar_of_a_release() {
    let home = TempDir::new();
    vendor(&home, "java-spring", &format!("redleader-client-{VERSION}.jar"));
    let install = code_block(JAVA, "From a release", "sh");

    // A container build runs the same command on the same file.
    let (_, file) = install.trim().split_once("-Dfile=").unwrap();
    assert_eq!(code_block(JAVA, "From a release", "dockerfile"), format!("COPY {file} vendor/\nRUN {install}"));

    build_and_run_spring(&home, &install);
}

#[test]
#[ignore = "needs checkout, node-frameworks"]
fn a_typescript_project_installs_the_tarball_from_a_clone() {
    let home = TempDir::new();
    clone(&home);

    build_and_run_typescript(&home, &code_block(NODE, "From a clone", "sh"));
}

#[test]
#[ignore = "needs node-frameworks"]
fn a_typescript_project_installs_the_tarball_of_a_release() {
    let home = TempDir::new();
    vendor(&home, "node-frameworks", &format!("redleader-client-{VERSION}.tgz"));

    build_and_run_typescript(&home, &code_block(NODE, "From a release", "sh"));
}

/// Puts the tracked files of the clients next to the app.
fn clone(home: &TempDir) {
    let files = format!("cd {} && git ls-files -z clients | tar --null -cT -", quoted(repository()));
    succeed(home, &format!("mkdir app redleader && ({files}) | tar -xC redleader"));
}

/// Puts a file of the release into the app's directory `vendor`.
fn vendor(home: &TempDir, program: &str, file: &str) {
    let release = setting("DIST").map_or_else(|| cache().join(program), PathBuf::from);
    succeed(home, &format!("mkdir -p app/vendor && cp {} app/vendor", quoted(release.join(file))));
}

fn build_and_run_spring(home: &TempDir, install: &str) {
    // The service has the recipes and their jobs, and Maven has all libraries but ours.
    let programs = quoted(repository().join("tests/programs"));
    let pom = include_str!("../../programs/java-spring/pom.xml");
    let unindented = |text: &str| text.split_whitespace().collect::<String>();
    assert!(unindented(pom).contains(&unindented(&code_block(JAVA, "Installation", "xml"))));
    succeed(
        home,
        &format!(
            "cp -r {programs}/java-spring/. app
             cp {programs}/java-client/example/{{Execution,Reports}}.java app/src/main/java/example
             cp -r {} maven && rm -r maven/invalid",
            quoted(cache().join("maven"))
        ),
    );
    assert_ne!(shell(home, "cd app && mvn --offline package").code, 0, "the library is installed already");

    succeed(home, &format!("cd app\n{install}rm -rf ../redleader vendor\nmvn --offline package"));

    let mut service = java();
    service.arg("-jar").arg(home.join("app/target/app.jar"));
    service.args(["jobs", "--server.address=127.0.0.1", "--server.port=0"]);
    assert_works(service, "start report:");
}

fn build_and_run_typescript(home: &TempDir, install: &str) {
    let programs = quoted(repository().join("tests/programs"));
    home.write("app/loop.ts", &code_block(NODE, "A loop", "ts"));
    succeed(
        home,
        &format!(
            "cd app
             cp {programs}/node-client/{{package.json,tsconfig.json,execution.ts}} {programs}/node-frameworks/work.ts .
             {install}
             rm -rf node_modules ../redleader && mv ../app ../copy && cd ../copy
             npm ci && npx tsc"
        ),
    );

    let mut app = Command::new("node");
    app.arg(home.join("copy/dist/loop.js"));
    assert_works(app, "start relay:");
}

fn assert_works(command: Command, line_start: &str) {
    let nodes = Servers::start(1);
    let sidecar = ReplicaOptions::new(&format!("new-{}", nodes[0].port()), "a", &nodes.urls()).start();
    let app = start_app(command, &sidecar);

    wait_until("the app works", LONG, || app.stdout().iter().any(|line| line.text.starts_with(line_start)));
}

#[track_caller]
fn succeed(home: &TempDir, commands: &str) {
    let output = shell(home, commands);
    assert_eq!(output.code, 0, "{commands}: {}{}", output.stdout, output.stderr);
}

/// Runs commands with a Maven repository of their own.
fn shell(home: &TempDir, commands: &str) -> Output {
    let mut command = Command::new("bash");
    command.args(["-ec", commands]).current_dir(home.path());
    command.env("MAVEN_ARGS", format!("--batch-mode --quiet -Dmaven.repo.local={}", home.join("maven").display()));
    for (name, value) in [("prefer_offline", "true"), ("audit", "false"), ("update_notifier", "false")] {
        command.env(format!("npm_config_{name}"), value);
    }
    run("bash", command, BUILD_TIMEOUT)
}
