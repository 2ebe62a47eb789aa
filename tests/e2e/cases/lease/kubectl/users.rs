//! Forms that differ in the user's credentials.

use serde_json::{Value, json};

use super::form::Expected::{Fails, Tolerated, Unsupported, Works, WorksWithWarning};
use super::form::{Expected, Form};
use crate::cases::lease::kubeconfig::admin;
use crate::cases::lease::laptop::{EXEC_V1, Laptop, with_exec};
use crate::cluster::Cluster;

const REJECTED: Expected = Fails("rejects the kubeconfig's credentials");
const FORBIDDEN: Expected = Fails("the kubeconfig's user lacks");

fn forms<const N: usize>(laptop: &Laptop, users: [(&'static str, Value, Expected); N]) -> Vec<Form> {
    users.into_iter().map(|(name, user, expected)| Form::new(name, &laptop.kubeconfig(&user), expected)).collect()
}

pub fn tokens(cluster: &Cluster, laptop: &Laptop) -> Vec<Form> {
    let token = laptop.read("token");
    laptop.write("newline", &format!("{token}\r\n"));
    laptop.write("stale", &"stale");
    let admin = &admin(cluster)["token"];
    let provider = |name, config| json!({"auth-provider": {"name": name, "config": config}});
    laptop.write("gcloud.json", &json!({"credential": {"token": token, "expiry": "2100-01-01T00:00:00Z"}}));
    let gcloud = json!({
        "cmd-path": "cat", "cmd-args": laptop.path("gcloud.json"),
        "token-key": "{.credential.token}", "expiry-key": "{.credential.expiry}",
    });
    let oidc = json!({"id-token": token, "client-id": "a", "idp-issuer-url": "https://issuer.invalid"});
    let empty = json!({
        "token": token, "tokenFile": "", "username": "", "password": "", "client-certificate": "",
        "client-key-data": "", "as": "", "as-groups": [], "exec": null,
    });
    forms(
        laptop,
        [
            ("a token", json!({"token": token}), Works),
            ("a token with a line break", json!({"token": format!("{token}\n")}), Tolerated("line break")),
            ("a token of two lines", json!({"token": "a\nb"}), Fails("single line")),
            ("a wrong token", json!({"token": "wrong"}), REJECTED),
            ("a token file with a line break", json!({"tokenFile": "newline"}), Works),
            ("a missing token file", json!({"tokenFile": "./missing"}), Fails("./missing")),
            ("an empty token and a file", json!({"token": "", "tokenFile": "token"}), Works),
            ("a stale token and a file", json!({"token": "stale", "tokenFile": "token"}), WorksWithWarning("prefers")),
            (
                "a token and a missing file",
                json!({"token": token, "tokenFile": "missing"}),
                WorksWithWarning("prefers"),
            ),
            ("a token and a stale file", json!({"token": token, "tokenFile": "stale"}), Tolerated("prefers")),
            ("a token and a username", json!({"token": token, "username": "a"}), Tolerated("alongside `username`")),
            ("empty fields in the user", empty, Works),
            ("a password", json!({"username": "a", "password": "b"}), FORBIDDEN),
            ("impersonation", json!({"token": admin, "as": "developer", "as-groups": ["a"], "as-uid": "1"}), Works),
            (
                "impersonation with text that is not ASCII",
                json!({"token": admin, "as": "developer", "as-groups": ["é"], "as-user-extra": {"a.example/b": ["é"]}}),
                Works,
            ),
            ("impersonation of a user without access", json!({"token": admin, "as": "nobody"}), FORBIDDEN),
            ("impersonation of only a group", json!({"token": admin, "as-groups": ["a"]}), Fails("need `as`")),
            ("impersonation of only a key", json!({"token": admin, "as-user-extra": {"a": []}}), Fails("need `as`")),
            ("the oidc provider", provider("oidc", oidc), WorksWithWarning("never refreshed")),
            ("the gcp provider", provider("gcp", gcloud), Tolerated("gke-gcloud-auth-plugin")),
            ("the azure provider", provider("azure", json!({})), Fails("use an `exec` plugin")),
        ],
    )
}

pub fn certificates(laptop: &Laptop) -> Vec<Form> {
    laptop.shell(
        "./issue rsa 3600 -newkey rsa:2048; openssl rsa -traditional -in rsa.key -out pkcs1.key 2>rsa.log
        ./issue ed25519 3600 -newkey ed25519; ./issue expired -60
        ./issue p521 3600 -newkey ec -pkeyopt ec_paramgen_curve:P-521
        (openssl ecparam -name prime256v1; openssl ec -in client.key 2>ec.log) >sec1.key
        cat client.crt client.key >both.pem",
    );
    // Newer versions of OpenSSL need an option to issue X.509 v1, which older ones reject.
    laptop.shell(
        "v1() { openssl req -new -x509 -config /dev/null -subj /CN=developer -key client.key -CA ca.crt -CAkey ca.key \
            -out v1.crt \"$@\" 2>v1.log; }; v1 -x509v1 || v1",
    );
    let files = |certificate, key| json!({"client-certificate": certificate, "client-key": key});
    let [certificate, key] = ["crt", "key"].map(|kind| laptop.shell(&format!("base64 client.{kind}")));
    let mut twice = files("client.crt", "client.key");
    twice["client-key-data"] = json!(key);
    forms(
        laptop,
        [
            ("certificate files", files("client.crt", "client.key"), Works),
            ("certificate data", json!({"client-certificate-data": certificate, "client-key-data": key}), Works),
            ("a key as data and as a file", twice, Tolerated("alongside `client-key-data`")),
            ("a certificate and its key in one file", files("both.pem", "both.pem"), Works),
            ("an RSA key in PKCS #1", files("rsa.crt", "pkcs1.key"), Works),
            ("an EC key with parameters", files("client.crt", "sec1.key"), Works),
            ("an Ed25519 key", files("ed25519.crt", "ed25519.key"), Works),
            ("a P-521 key", files("p521.crt", "p521.key"), Unsupported("P-521")),
            ("an X.509 v1 certificate", files("v1.crt", "client.key"), Unsupported("X.509 v1")),
            ("an expired certificate", files("expired.crt", "expired.key"), REJECTED),
            ("another certificate's key", files("client.crt", "expired.key"), Fails("another certificate")),
            ("a certificate without a key", files("client.crt", ""), Fails("needs `client-key`")),
            ("a key without a certificate", json!({"client-key": "missing", "tokenFile": "token"}), Works),
        ],
    )
}

pub fn plugins(laptop: &Laptop) -> Vec<Form> {
    let plugin = laptop.plugin("plugin", "token");
    let exec = |fields: Value| with_exec(plugin.clone(), &fields);
    let of_version = |version: &str| {
        let version = EXEC_V1.replace("v1", version);
        exec(json!({"apiVersion": version, "interactiveMode": null, "env": [{"name": "VERSION", "value": version}]}))
    };
    let strict = laptop.plugin("strict", r#"[ "$#:$1:$2:${A-unset}:$B" = "2::a b::b" ]; token"#);
    let inputs = json!({"args": ["", "a b"], "env": [{"name": "A", "value": ""}, {"name": "B", "value": "b"}]});
    let alongside = |mut user: Value, other: Value| {
        user.as_object_mut().expect("an object").extend(other.as_object().expect("an object").clone());
        user
    };
    let failing = laptop.plugin("failing", "echo please log in >&2; exit 3");
    let certificate = |name| json!({"client-certificate": format!("{name}.crt"), "client-key": format!("{name}.key")});
    let script = format!("PATH=/usr/bin:/bin {}", laptop.path("plugin"));
    let own_path = json!({"command": "sh", "args": ["-c", script], "env": [{"name": "PATH", "value": "/missing"}]});
    forms(
        laptop,
        [
            ("a plugin with its own PATH", exec(own_path), Works),
            ("a plugin", exec(json!({"args": null, "env": null, "provideClusterInfo": null})), Works),
            ("a plugin in PATH", exec(json!({"command": "sh", "args": [laptop.path("plugin")]})), Works),
            ("a relative plugin", exec(json!({"command": "./plugin"})), Works),
            ("arguments and environment", with_exec(strict, &inputs), Works),
            ("v1beta1", of_version("v1beta1"), Works),
            ("v1alpha1", of_version("v1alpha1"), Tolerated("exec.apiVersion")),
            ("v1 without interactiveMode", of_version("v1"), Tolerated("exec.interactiveMode")),
            ("Always without a terminal", exec(json!({"interactiveMode": "Always"})), Tolerated("without a terminal")),
            ("an unknown interactiveMode", exec(json!({"interactiveMode": "Maybe"})), Fails("must be Never")),
            ("an entry of env without a name", exec(json!({"env": [{"value": "a"}]})), Tolerated("without a name")),
            ("no command", exec(json!({"command": ""})), Fails("no `command`")),
            (
                "a missing plugin",
                exec(json!({"command": "absent", "installHint": "Ask\nAnn."})),
                Fails("`absent` is not found: Ask Ann."),
            ),
            ("a plugin that is not executable", exec(json!({"command": "./token"})), Fails("cannot be started")),
            ("a failing plugin", failing.clone(), Fails("please log in")),
            ("a token overrides a plugin", alongside(failing.clone(), json!({"tokenFile": "token"})), Works),
            (
                "a certificate overrides a plugin",
                alongside(failing, certificate("client")),
                WorksWithWarning("after a 401"),
            ),
            (
                "an expired certificate and a plugin",
                alongside(plugin.clone(), certificate("expired")),
                Tolerated("after a 401"),
            ),
        ],
    )
}

/// Returns the forms that depend on how the plugin's process is found and started.
pub fn plugin_processes(laptop: &Laptop) -> Vec<Form> {
    let prompting = laptop.plugin("prompting", r#"read -r line </dev/tty; [ "$line" = typed ]; token"#);
    let on_terminal = r#"printf -v script %q "$0"; echo typed | script -qec "bash -c 'RUN' $script" /dev/null"#;
    let relative = with_exec(laptop.plugin("above", "token"), &json!({"command": "../above"}));
    laptop.shell("mkdir -p store/plugins; ln -s store/plugins plugins");
    laptop.write("plugins/config", &laptop.kubeconfig(&relative));
    vec![
        Form::new("a prompt on /dev/tty", &laptop.kubeconfig(&prompting), Works).run_as(on_terminal),
        Form::new("../plugin in a symlinked directory", &"", Works).run_as("KUBECONFIG=plugins/config RUN"),
    ]
}

pub fn plugin_output(laptop: &Laptop) -> Vec<Form> {
    let of = |name, body| laptop.plugin(name, body);
    let yaml =
        format!("printf 'apiVersion: {EXEC_V1}\\nkind: ExecCredential\\nstatus:\\n  token: %s\\n' \"$(cat token)\"");
    let until = |name, time: &str| {
        laptop.plugin(name, &format!(r#"status "\"token\": \"$(cat token)\", \"expirationTimestamp\": \"{time}\"""#))
    };
    forms(
        laptop,
        [
            ("the latest expiry", until("eternal", "9999-12-31T23:59:59Z"), Works),
            ("an expiry with twelve decimals", until("precise", "2999-01-01T00:00:00.123456789012Z"), Works),
            ("a token that expires", of("expiring", "token 600"), Works),
            ("a token that has expired", of("stale-plugin", "token -600"), Works),
            ("a certificate", of("issuing", "certificate client 600"), Works),
            ("a plugin that reads stdin", of("reading", "cat >/dev/null; token"), Works),
            ("a plugin that takes a while", of("slow", "sleep 2.5; token"), Works),
            ("YAML output", of("yaml", &yaml), Works),
            (
                "another apiVersion in the output",
                of("beta", "VERSION=client.authentication.k8s.io/v1beta1 token"),
                Tolerated("apiVersion"),
            ),
            ("no output", of("silent", ""), Fails("printed no JSON")),
            ("a banner before the output", of("banner", "echo Hello; token"), Fails("printed no JSON")),
            ("an empty status", of("blank", "status ''"), Fails("neither `status.token`")),
            (
                "an invalid expiry",
                of("soon", r#"status '"token": "a", "expirationTimestamp": "soon"'"#),
                Fails("RFC 3339"),
            ),
            ("a rejected token", of("revoked", r#"status '"token": "revoked"'"#), REJECTED),
        ],
    )
}
