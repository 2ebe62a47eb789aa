//! Checks that unusual passwords from a Secret work, and that they leak into no readable output.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::bench::{Bench, line_with};
use crate::case::{Case, sample};
use crate::cluster::Cluster;
use crate::node::send_command;
use crate::pod::{self, get, name, report};
use crate::release::{LONG, chart, render};
use test_support::figures::figure;
use test_support::wait::{eventually, stays_true, wait_until};

pub const CASES: &[Case] = &[Case::new(
    "secret-handling",
    secrets,
    "every password from a Secret works, and appears in no log, object, endpoint, command line or environment",
)];

/// Returns passwords of the kinds that have broken other projects.
fn passwords() -> Vec<String> {
    let short = ["xxx#", "p@ss/w:rd", "abc%de", "abcde%", "%2F", "RanDoMStRIng=", "a+b c", "pä$$"];
    let mut all: Vec<String> = vec![
        format!("S3cr3tT0ken-{}", "0123456789abcdef".repeat(12)).chars().take(200).collect(),
        r##"S3cr3t#@/%=: "'$ü€\`+&?T0ken"##.to_owned(),
    ];
    all.extend(short.map(str::to_owned));
    all
}

/// A password that the Redis nodes reject.
const WRONG: &str = "N0t/the#One%20";

/// Values that enable all publishers and the most verbose logging.
const VERBOSE: [&str; 8] = [
    "replicas=1",
    "app.port=8080",
    "mode=label",
    "logLevel=trace",
    "publish.condition=true",
    "publish.events=true",
    "publish.deletionCost=true",
    "redis.existingSecretKey=secret",
];

/// Values for the wrapper, which runs the app as redleader's child.
const WRAPPED: [&str; 2] = ["wrap.enabled=true", "app.command={/web}"];

fn secrets(cluster: &Cluster) {
    let bench = Bench::new(cluster, "no-leaks", &[]);
    let own = bench.release.password();
    // The two long passwords have the special characters of the short ones.
    let passwords = sample("secret-handling with eight short passwords", passwords(), |password| password.len() > 20);
    wait_until("the node is Ready", LONG, || bench.release.nodes_ready() == 1);
    send_command(&bench.release.node_addresses()[0], &own, &users(&passwords));
    for (number, password) in passwords.iter().chain([&WRONG.to_owned()]).enumerate() {
        let instance = format!("p{number}");
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": instance, "namespace": "no-leaks"},
            "stringData": {"secret": password},
        });
        cluster.apply(&secret.to_string());
        bench.instance(&instance, &strings(&values(&instance, number)));
    }
    // Also cover the chart's generated password, the wait Job, and everything else that `helm install` creates.
    bench.instance("own", &[&VERBOSE[..7], &["publish.lease=own", "redis.existingSecret=no-leaks-nodes"]].concat());
    for number in 0..passwords.len() {
        leads(&bench, &format!("p{number}"));
    }
    leads(&bench, "own");
    figure("passwords of a Secret", &format!("{} of {} authenticate and lead", passwords.len(), passwords.len()));
    let with_wrong_password = format!("p{}", passwords.len());
    rejected(&bench, &with_wrong_password);
    let mut all = passwords;
    all.extend([WRONG.to_owned(), own]);
    nothing_leaks(&bench, &all, &with_wrong_password);
    bench.remove();
}

fn strings(values: &[String]) -> Vec<&str> {
    values.iter().map(String::as_str).collect()
}

fn values(instance: &str, number: usize) -> Vec<String> {
    let mut values: Vec<String> = VERBOSE.map(str::to_owned).into();
    values.extend([
        format!("redis.existingSecret={instance}"),
        format!("redis.username=user{}", number),
        format!("publish.lease={instance}"),
    ]);
    // Every second instance uses the wrapper.
    values.extend(WRAPPED.iter().filter(|_| number % 2 == 1).map(|value| (*value).to_owned()));
    values
}

/// Creates one ACL user per password. The bytes are sent as numbers, so that no quoting layer can alter them.
fn users(passwords: &[String]) -> String {
    let user = |(number, password): (usize, &String)| {
        let bytes: String = format!(">{password}").bytes().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("ACL SETUSER user{number} reset on \"{bytes}\" ~* &* +@all\n")
    };
    passwords.iter().enumerate().map(user).collect()
}

fn leads(bench: &Bench<'_>, instance: &str) {
    eventually(&format!("{instance} leads"), LONG, || report(&bench.pod_of(instance)?).filter(pod::leads));
}

/// Checks that a replica with a wrong password reports it and never leads.
fn rejected(bench: &Bench<'_>, instance: &str) {
    let pod = eventually("the pod answers", LONG, || bench.pod_of(instance).filter(|pod| report(pod).is_some()));
    let ready = |pod: &Value| get(pod, "/readyz").map(|(status, text)| (status, text.contains("auth")));
    wait_until("/readyz reports the reason", LONG, || ready(&pod) == Some((503, true)));
    stays_true("the pod does not lead", Duration::from_secs(3), || {
        report(&pod).is_none_or(|report| report["leading"] == false)
    });
}

/// A readable output: its description and its text.
type Captured = (String, String);

fn nothing_leaks(bench: &Bench<'_>, secrets: &[String], with_wrong_password: &str) {
    let mut captured = Vec::new();
    let pods = bench.release.pods();
    for pod in &pods {
        captured.extend(logs(bench, pod));
        captured.extend(endpoints(pod));
    }
    captured.extend(processes(&pods));
    captured.extend(command_outputs(bench, with_wrong_password));
    captured.extend(objects(bench));
    captured.extend(rendered(bench));
    captured.extend(files(bench));
    let searched: Vec<&String> = secrets.iter().filter(|secret| secret.as_str() != "%2F").collect();
    let hits = find(&captured, &searched);
    assert!(hits.is_empty(), "{}", hits.join("\n"));
    let mut kinds: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (what, text) in &captured {
        let count = kinds.entry(what.split(' ').next().unwrap_or_default()).or_default();
        *count = (count.0 + 1, count.1 + text.len());
    }
    let kinds: Vec<String> =
        kinds.iter().map(|(kind, (count, bytes))| format!("{count} {kind} ({} kB)", bytes / 1000)).collect();
    for kind in ["log", "endpoint", "cmdline", "environ", "object", "chart", "page", "file"] {
        assert!(kinds.iter().any(|line| line.contains(kind)), "nothing of {kind} was read: {kinds:?}");
    }
    let text = format!(
        "0 hits of {} passwords, each plain, quoted, percent-encoded and base64, in {}",
        searched.len(),
        kinds.join(", ")
    );
    figure("secrets", &text);
    search_finds_known_copies(bench, &searched);
}

/// Control: the same search must find each password in its Secret, and the Redis nodes' own password in their replies
/// to an authenticated client.
fn search_finds_known_copies(bench: &Bench<'_>, secrets: &[&String]) {
    let cluster = bench.release.cluster;
    let all = cluster.kubectl(&["get", "secrets", "-n", "no-leaks", "-o", "json"]);
    let kept = [("secrets".to_owned(), all)];
    for secret in secrets {
        assert!(!find(&kept, &[secret]).is_empty(), "the search does not find {secret} in its Secret");
    }
    let own = bench.release.password();
    let words = ["exec", "-n", "no-leaks", "no-leaks-nodes-0", "--", "redis-cli", "--no-auth-warning", "-a", &own];
    let report = cluster.kubectl(&[&words[..], &["CONFIG", "GET", "requirepass"]].concat());
    assert!(!find(&[("node".to_owned(), report)], &[&own]).is_empty(), "the node has its password");
    let hits = find(&processes(&bench.release.pods_of("node")), secrets);
    assert!(hits.is_empty(), "{}", hits.join("\n"));
    let text = "found in the Secrets and in the bundled nodes' requirepass, but not in their /proc";
    figure("password search, control", text);
}

/// Returns the outputs that contain any of these secrets, in any encoding.
fn find(captured: &[Captured], secrets: &[&String]) -> Vec<String> {
    let forms: Vec<(String, String)> =
        secrets.iter().flat_map(|secret| forms(secret).into_iter().map(|form| ((*secret).clone(), form))).collect();
    let mut hits = Vec::new();
    for (what, text) in captured {
        let found = forms.iter().filter(|(_, form)| text.contains(form.as_str()));
        hits.extend(found.map(|(secret, form)| format!("{what} has {secret} as {form}")));
    }
    hits
}

/// The characters that are percent-encoded in a URL: all but the unreserved ones.
const UNRESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

fn forms(secret: &str) -> Vec<String> {
    let quoted = json!(secret).to_string();
    let encoded = utf8_percent_encode(secret, UNRESERVED).to_string();
    let whole = utf8_percent_encode(secret, NON_ALPHANUMERIC).to_string();
    let escape = |c: char| if c.is_ascii() { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) };
    let ascii: String = quoted.trim_matches('"').chars().map(escape).collect();
    let mut forms = vec![secret.to_owned(), quoted.trim_matches('"').to_owned(), ascii];
    forms.extend([encoded.replace("%20", "+"), lower(&encoded), encoded, lower(&whole), whole]);
    forms.extend([STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD].map(|engine| engine.encode(secret)));
    forms.sort();
    forms.dedup();
    forms
}

/// Lowercases only the hex digits of percent-encoded bytes.
fn lower(encoded: &str) -> String {
    let mut parts = encoded.split('%');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, part| format!("{all}%{}{}", part[..2].to_lowercase(), &part[2..]))
}

fn logs(bench: &Bench<'_>, pod: &Value) -> Vec<Captured> {
    let pod = name(pod);
    let arguments = ["logs", "-n", "no-leaks", &pod, "--all-containers", "--prefix"];
    let text = bench.release.cluster.kubectl(&arguments);
    assert!(line_with(&text, &["\"DEBUG\""]).is_some(), "{pod} has no debug logs: {text}");
    vec![(format!("log of {pod}"), text)]
}

fn endpoints(pod: &Value) -> Vec<Captured> {
    let paths = [
        "/",
        "/leader",
        "/readyz",
        "/healthz",
        "/livez",
        "/startupz",
        "/routez",
        "/metrics",
        "/nothing",
        "/leader/stream",
    ];
    let mut captured: Vec<Captured> = Vec::new();
    for path in paths {
        for accept in ["*/*", "text/html"] {
            let text = raw_get(&pod::endpoints(pod), path, accept);
            assert!(text.starts_with("HTTP/1."), "{path} of {}: {text:?}", name(pod));
            captured.push((format!("endpoint {path} of {}", name(pod)), text));
        }
    }
    captured
}

/// Returns a whole response with its headers, or the start of a streaming response.
fn raw_get(address: &str, path: &str, accept: &str) -> String {
    let mut stream = eventually("the pod accepts a connection", LONG, || TcpStream::connect(address).ok());
    stream.set_read_timeout(Some(Duration::from_millis(500))).expect("a time limit");
    write!(stream, "GET {path} HTTP/1.0\r\nAccept: {accept}\r\n\r\n").expect("the request is sent");
    let mut answer = Vec::new();
    let mut part = [0; 16_384];
    while let Ok(count @ 1..) = stream.read(&mut part) {
        answer.extend_from_slice(&part[..count]);
    }
    String::from_utf8_lossy(&answer).into_owned()
}

/// Returns the command line and environment of every process in these pods, read on the host. Each pod has its own
/// hostname.
fn processes(pods: &[Value]) -> Vec<Captured> {
    let mut without: BTreeSet<String> = pods.iter().map(name).collect();
    let names = without.clone();
    let mut captured = Vec::new();
    for entry in std::fs::read_dir("/proc").expect("/proc is there").flatten() {
        let read = |file: &str| {
            let bytes = std::fs::read(entry.path().join(file)).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        };
        let host = read("root/etc/hostname");
        if let Some(pod) = names.get(host.trim()) {
            without.remove(pod);
            let of = |file: &str| format!("{file} of {} in {pod}", read("comm").trim());
            captured.extend(["cmdline", "environ"].map(|file| (of(file), read(file))));
        }
    }
    assert!(without.is_empty(), "no process of {without:?} is found");
    captured
}

/// Returns the output of the other subcommands, in a sidecar and under the wrapper.
fn command_outputs(bench: &Bench<'_>, with_wrong_password: &str) -> Vec<Captured> {
    let places = [
        ("p0", "redleader", "/redleader"),
        ("p1", "app", "/run/redleader/bin/redleader"),
        (with_wrong_password, "redleader", "/redleader"),
    ];
    let mut captured = Vec::new();
    for (instance, container, program) in places {
        let pod = name(&bench.pod_of(instance).expect("the object exists"));
        for words in
            [&["status"][..], &["status", "--output", "json"], &["doctor", "--for", "0s"], &["wait", "--timeout", "2s"]]
        {
            let output = bench.release.exec(&pod, container, &[&[program], words].concat());
            let text =
                [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
            assert!(!text.is_empty(), "{words:?} in {pod} prints nothing");
            captured.push((format!("page of {} in {pod}", words.join(" ")), text));
        }
    }
    captured
}

/// Returns true for kinds that another case installs temporarily.
pub fn is_transient_kind(kind: &str) -> bool {
    kind.ends_with(".monitoring.coreos.com")
}

/// Returns all objects in the namespace except Secrets.
fn objects(bench: &Bench<'_>) -> Vec<Captured> {
    let cluster = bench.release.cluster;
    let kinds = cluster.kubectl(&["api-resources", "--verbs=list", "--namespaced", "-o", "name"]);
    let kinds: Vec<&str> = kinds.lines().filter(|kind| *kind != "secrets" && !is_transient_kind(kind)).collect();
    let list: Value =
        serde_json::from_str(&cluster.kubectl(&["get", &kinds.join(","), "-n", "no-leaks", "-o", "json"]))
            .expect("JSON");
    let items = list["items"].as_array().expect("a list");
    for kind in ["Pod", "Deployment", "StatefulSet", "ConfigMap", "Lease", "Event", "ReplicaSet"] {
        assert!(items.iter().any(|item| item["kind"] == kind), "no {kind} is there");
    }
    items.iter().map(|item| (format!("object {} {}", item["kind"], name(item)), item.to_string())).collect()
}

/// Renders the chart with an existing Secret, including the wait Job and the test hook.
fn rendered(bench: &Bench<'_>) -> Vec<Captured> {
    let words = ["no-leaks", "-n", "no-leaks", "--set", "redis.addresses={a,b,c}", "--set", "redis.existingSecret=p1"];
    let text = render(bench.release.cluster, &chart(), &words).expect("the chart renders");
    assert!(text.contains("kind: Job") && text.contains("kind: Deployment"), "{text}");
    vec![("chart rendered".to_owned(), text), ("chart notes".to_owned(), bench.release.helm(&["get", "notes"]))]
}

/// Returns the cluster's own logs and the audit log.
fn files(bench: &Bench<'_>) -> Vec<Captured> {
    let root = bench.release.cluster.root();
    let logs = std::fs::read_dir(root.join("log")).expect("the cluster logs").flatten().map(|entry| entry.path());
    let read = |path: std::path::PathBuf| {
        let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).into_owned();
        (format!("file {}", path.display()), text)
    };
    logs.chain([root.join("audit.log")]).map(read).collect()
}
