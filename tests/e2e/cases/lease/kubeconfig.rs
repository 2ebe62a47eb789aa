//! `--lease` with a kubeconfig.

use std::process::Command;

use serde_json::{Value, json};

use super::commands::assert_output;
use crate::api_proxy::API_PORT;
use crate::cluster::{Cluster, HOST, must_succeed};
use crate::lease_fixture::LeaseFixture;
use crate::release::LONG;
use test_support::{Account, Output, ReplicaOptions, TempDir, binary, run};

/// The words of `status` for the test's leader.
const LEADS: &[&str] = &["laptop", "lease-kubeconfig/my-app"];
/// The words of `status` for the context `elsewhere`.
const ELSEWHERE: &[&str] = &["default/my-app"];

/// Returns a kubeconfig whose current context `here` has the fixture's namespace, while `elsewhere` has none.
fn kubeconfig(fixture: &LeaseFixture<'_>, user: &Value) -> Value {
    let (server, ca) = (format!("https://{HOST}:{API_PORT}"), fixture.account_file("ca.crt"));
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "c", "cluster": {"server": server, "certificate-authority": ca}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [
            {"name": "elsewhere", "context": {"cluster": "c", "user": "u"}},
            {"name": "here", "context": {"cluster": "c", "user": "u", "namespace": fixture.namespace}},
        ],
        "current-context": "here",
    })
}

/// Writes a kubeconfig with the admin's token and the fixture's namespace, and returns its path.
pub fn admin_kubeconfig(fixture: &LeaseFixture<'_>) -> String {
    let tokens = std::fs::read_to_string(fixture.cluster.root().join("pki/tokens.csv")).expect("the token file");
    let (path, admin) = (fixture.account_file("admin.kubeconfig"), json!({"token": tokens.split(',').next()}));
    std::fs::write(&path, kubeconfig(fixture, &admin).to_string()).expect("the directory is writable");
    path.display().to_string()
}

/// A user's home directory outside the cluster.
struct Laptop(TempDir);

impl Laptop {
    /// Runs a subcommand on the Lease with this value of KUBECONFIG.
    fn run(&self, list: Option<&str>, words: &[&str]) -> Output {
        let mut command = Command::new("env");
        command.args(["-u", "KUBECONFIG", "-u", "KUBERNETES_SERVICE_HOST"]).env("HOME", self.0.path());
        command.args(list.map(|list| format!("KUBECONFIG={list}")));
        command.arg(binary()).args(words).args(["--lease", Account::LEASE]);
        run(words[0], command, LONG)
    }

    fn write(&self, name: &str, content: &Value) -> String {
        self.0.write(name, &content.to_string()).display().to_string()
    }
}

pub fn all(cluster: &Cluster) {
    let (fixture, laptop) = (LeaseFixture::new(cluster, "lease-kubeconfig"), Laptop(TempDir::new()));
    fixture.create_released();
    assert_output(&laptop.run(None, &["status"]), 64, &["kubeconfig"]);
    let token = std::fs::read_to_string(fixture.account_file("token")).expect("the token");
    let with_plugin = laptop.write("plugin", &kubeconfig(&fixture, &plugin(&laptop, &token)));
    let options = ReplicaOptions::new(Account::LEASE, "laptop", &[""; 0]).env("KUBECONFIG", &with_plugin);
    let leader = options.args(["--lease", Account::LEASE]).start();
    leader.wait_elected(1, LONG);
    let runs = || std::fs::read_to_string(laptop.0.join("runs")).expect("the plugin has run").len();
    let before = runs();
    leader.wait_for_extend(LONG);
    assert_eq!(runs(), before, "the plugin's token is used until it expires");
    for user in
        [json!({"token": token}), json!({"tokenFile": fixture.account_file("token")}), certificate(&fixture, &laptop)]
    {
        let file = laptop.write("user", &kubeconfig(&fixture, &user));
        assert_output(&laptop.run(Some(&file), &["status"]), 0, LEADS);
    }
    for subcommand in ["wait", "doctor"] {
        assert_output(&laptop.run(Some(&with_plugin), &[subcommand]), 0, &["laptop"]);
    }
    precedence(&fixture, &laptop);
    errors(&fixture, &laptop);
}

/// Returns a user with an exec plugin, which appends a line to the file `runs` each time.
fn plugin(laptop: &Laptop, token: &str) -> Value {
    const VERSION: &str = "client.authentication.k8s.io/v1";
    let status = json!({"token": token, "expirationTimestamp": "2100-01-01T00:00:00Z"});
    let credential =
        laptop.write("credential", &json!({"apiVersion": VERSION, "kind": "ExecCredential", "status": status}));
    let script = format!("echo >>{}; cat {credential}", laptop.0.join("runs").display());
    json!({"exec": {"apiVersion": VERSION, "command": "sh", "args": ["-c", script], "interactiveMode": "Never"}})
}

/// Returns a user with a client certificate, whose paths are relative to the kubeconfig.
fn certificate(fixture: &LeaseFixture<'_>, laptop: &Laptop) -> Value {
    let pki = |name| fixture.cluster.root().join("pki").join(name);
    let mut openssl = Command::new("openssl");
    openssl.args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]);
    openssl.args(["-subj", "/CN=developer", "-keyout", "client.key", "-out", "client.crt"]);
    openssl.arg("-CA").arg(pki("ca.crt")).arg("-CAkey").arg(pki("ca.key")).current_dir(laptop.0.path());
    must_succeed("openssl", openssl.output().expect("openssl is installed"));
    fixture.account.kubectl(&["create", "rolebinding", "developer", "--role", Account::LEASE, "--user=developer"]);
    json!({"client-certificate": "client.crt", "client-key": "client.key"})
}

/// Checks the order: `--kubeconfig`, the service account, KUBECONFIG, the default file.
fn precedence(fixture: &LeaseFixture<'_>, laptop: &Laptop) {
    let here = admin_kubeconfig(fixture);
    let mut config: Value = serde_json::from_slice(&std::fs::read(&here).expect("just written")).expect("JSON");
    config["current-context"] = json!("elsewhere");
    std::fs::create_dir(laptop.0.join(".kube")).expect("the directory is writable");
    let elsewhere = laptop.write(".kube/config", &config);
    assert_output(&laptop.run(None, &["status"]), 1, ELSEWHERE);
    assert_output(&laptop.run(Some(""), &["status"]), 1, ELSEWHERE);
    assert_output(&laptop.run(None, &["status", "--context", "here"]), 0, LEADS);
    assert_output(&laptop.run(Some(&here), &["status"]), 0, LEADS);
    assert_output(&laptop.run(Some(&here), &["status", "--kubeconfig", &elsewhere]), 1, ELSEWHERE);
    // In a list, a missing file is skipped, and the first file that sets a value wins.
    let choice = laptop.write("choice", &json!({"apiVersion": "v1", "kind": "Config", "current-context": "here"}));
    let missing = laptop.0.join("missing").display().to_string();
    assert_output(&laptop.run(Some(&format!("{missing}:{choice}:{elsewhere}")), &["status"]), 0, LEADS);

    let mut in_pod = fixture.in_pod(&["status"]);
    in_pod.env("KUBECONFIG", &elsewhere).env("HOME", laptop.0.path());
    assert_output(&run("status", in_pod, LONG), 0, LEADS);
    assert_output(&fixture.command(&["status", "--kubeconfig", &elsewhere]), 1, ELSEWHERE);
    assert_output(&fixture.command(&["status", "--context", "here"]), 64, &["--kubeconfig"]);
}

fn errors(fixture: &LeaseFixture<'_>, laptop: &Laptop) {
    assert_output(&laptop.run(None, &["status", "--context", "typo"]), 64, &["typo"]);
    let missing = laptop.0.join("missing").display().to_string();
    assert_output(&laptop.run(None, &["status", "--kubeconfig", &missing]), 64, &[&missing]);
    // Falling back to the default file would select another cluster.
    assert_output(&laptop.run(Some(&missing), &["status"]), 64, &["kubeconfig"]);
    let mut failing = plugin(laptop, "");
    failing["exec"]["args"][1] = json!("echo please log in >&2; exit 1");
    let output = laptop.run(Some(&laptop.write("failing", &kubeconfig(fixture, &failing))), &["status"]);
    assert!(output.code != 0 && output.stderr.contains("please log in"), "{output:?}");
}
