//! Builds and runs an application outside the workspace that shares our dependencies. Cargo unifies their features, so
//! the library is then compiled with features that this workspace never enables.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use test_support::{
    Certificates, Flavour, Port, SOON, Scale, Server, ServerOptions, TempDir, cargo, repository, run, selection,
};

use crate::source::read;

/// Returns the application's manifest. With all dependencies it compiles for minutes, so CI has only prometheus, whose
/// default features change the types that the library uses.
fn manifest() -> String {
    let ours: toml::Table = read("Cargo.toml").parse().unwrap();
    let features = selection().pick("metrics", "program");
    let mut text = format!(
        "[package]\nname = 'application'\nedition = '2024'\n[workspace]\n[features]\nall = []\n[dependencies]\n\
         redleader = {{ path = {:?}, default-features = false, features = ['{features}'] }}\n",
        repository()
    );
    for (name, entry) in ours["dependencies"].as_table().unwrap() {
        let version = entry.get("version").unwrap_or(entry).as_str().unwrap();
        let is_shared = selection() == Scale::Soak || ["prometheus", "tokio"].contains(&name.as_str());
        if is_shared && entry.get("path").is_none() {
            text += &format!("{name} = '{version}'\n");
        }
    }
    text
}

fn build() -> PathBuf {
    let temporary = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let package = temporary.join("application");
    std::fs::create_dir_all(package.join("src")).unwrap();
    std::fs::write(package.join("Cargo.toml"), manifest()).unwrap();
    std::fs::copy("tests/fixtures/application.rs", package.join("src/main.rs")).unwrap();
    // Keep our versions, so that Cargo resolves only the crates that the default features add.
    std::fs::copy("Cargo.lock", package.join("Cargo.lock")).unwrap();
    // CI caches the dependencies in the workspace's target directory. The soak would share few of them.
    let target = selection().pick(temporary.parent().unwrap().to_owned(), package.join("target"));
    let mut cargo = cargo();
    cargo.current_dir(package).args(["build", "--target-dir"]).arg(&target);
    cargo.arg("--config").arg(repository().join(".cargo/config.toml"));
    cargo.args(selection().pick(None, Some("--features=all")));
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    target.join("debug/application")
}

#[test]
#[ignore = "needs openssl"]
fn the_library_works_with_the_default_features_of_its_dependencies() {
    let application = build();
    let certificates = Certificates::generate();
    let node = Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates));
    let directory = TempDir::new();
    let closed = Port::claim();
    let cluster =
        json!({"server": format!("https://{}", closed.address()), "certificate-authority": certificates.ca()});
    let kubeconfig = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
    });
    let kubeconfig = directory.write("kubeconfig", &kubeconfig.to_string());
    let output_with = |provider: &str| {
        let mut command = Command::new(&application);
        command.args([&node.url(), provider]).env("SSL_CERT_FILE", certificates.ca()).env("KUBECONFIG", &kubeconfig);
        command.env_remove("KUBERNETES_SERVICE_HOST");
        let output = run("application", command, SOON * 3);
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout
    };

    let output = output_with("none");
    let has = |name: &str, label: &str| output.lines().any(|line| line.starts_with(name) && line.contains(label));
    assert!(has("application_jobs_total", " 1"), "{output}");
    assert!(has("redleader_acquire_duration_seconds_bucket", r#"outcome="won",le="0.01""#), "{output}");
    assert!(has("redleader_node_command_duration_seconds_count", r#"op="acquire""#), "{output}");
    assert!(!has("redleader_node_command_duration_seconds_bucket", r#"op="acquire",le="0."#), "{output}");
    if selection() == Scale::Soak {
        assert!(has("provider:", "ring"), "{output}");
        let output = output_with("aws-lc-rs");
        assert!(output.contains("provider: aws-lc-rs"), "{output}");
    }
}
