//! Compares the public interfaces with the binary, in both directions. Any change here is breaking.
//!
//! The expected flags and metrics come from the reference pages, and `tests/docs.rs` checks that those are complete.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::contract::version_skew::last_release;
use test_support::markdown::table;
use test_support::{
    BRIEF, Output, Port, Replica, ReplicaOptions, Servers, binary, figure, redleader, redleader_at, run, wait_until,
};

/// Runs a replica whose limit on open files is too low for it to start.
pub fn run_with_file_limit(binary: &Path, files: &str) -> Output {
    // With port 0, the control address would contain the PID, which can equal another replica's port.
    let port = Port::claim();
    let script = "ulimit -n \"$1\"; exec \"$0\" run --lock job --redis redis://127.0.0.1:1 --listen \"$2\"";

    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(binary).arg(files).arg(port.address());
    run("redleader with a low open file limit", command, BRIEF)
}

pub fn help(binary: &Path, words: &[&str]) -> String {
    let output = redleader_at(binary, &[words, &["--help"]].concat(), &[]);
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout
}

/// Returns the subcommands that the help lists.
pub fn commands(binary: &Path) -> BTreeSet<String> {
    let help = help(binary, &[]);
    let (_, commands) = help.split_once("Commands:\n").unwrap();
    let (commands, _) = commands.split_once("\n\n").unwrap();
    let names = commands.lines().filter(|line| line.starts_with("  ") && !line.starts_with("   "));
    set(names.map(|line| line.split_whitespace().next().unwrap()))
}

/// Returns the exit codes that the help of a subcommand lists.
pub fn documented_codes(binary: &Path, command: &str) -> Vec<i32> {
    let help = help(binary, &[command]);
    let (_, codes) = help.split_once("Exit codes:\n").unwrap();
    codes.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect()
}

/// Returns the environment variable and the default of each flag, as the long help shows them.
pub fn flags(binary: &Path, command: &str) -> BTreeMap<String, (String, String)> {
    let help = help(binary, &[command]);
    let mut flags: BTreeMap<String, (String, String)> = BTreeMap::new();
    let mut texts: BTreeMap<String, String> = BTreeMap::new();
    let mut current = None;
    for line in help.lines() {
        let line = line.replace("  -o, --", "      --");
        let word = line.trim_start().split([' ', '[']).next().unwrap_or_default();
        if line.starts_with("      --") {
            current = Some(word.to_owned());
        }
        if let Some(flag) = &current {
            let text = texts.entry(flag.clone()).or_default();
            text.push(' ');
            text.push_str(line.trim());
        }
    }
    for (flag, text) in texts {
        let between = |open: &str, close: char| {
            let (_, rest) = text.split_once(open)?;
            rest.split(close).next().map(str::to_owned)
        };
        let default = between("[default: ", ']').or_else(|| between("(default: ", ')')).unwrap_or_default();
        flags.insert(flag, (between("[env: ", ']').unwrap_or_default(), default));
    }
    flags
}

fn set<'a>(words: impl IntoIterator<Item = &'a str>) -> BTreeSet<String> {
    words.into_iter().map(str::to_owned).collect()
}

#[test]
fn subcommands_match_the_contract() {
    let names = "run status replicas doctor wait label-leader resign drain release-lock fence inject demo install \
                 completions";
    assert_eq!(commands(&binary()), set(names.split(' ')));
    assert_eq!(redleader(&["--version"], &[]).stdout, format!("redleader {}\n", env!("CARGO_PKG_VERSION")));
}

/// Returns the flags of `run` that the help of another subcommand lists. No reference page has this in a table.
fn shared_flags(command: &str) -> BTreeSet<String> {
    const NODES: &str = "--redis --redis-file --redis-username --redis-password-file --redis-ca-file --redis-cert-file \
                         --redis-key-file --allow-unseen-failover --allow-replicated-node";
    const LOCK: &str = "--lock --app-name --lease --ttl --clock-margin --node-timeout --quarantine --connect-timeout";
    const CLUSTER: &str = "--kubeconfig --context --kube-proxy";
    const POD: &str = "--pod-name --pod-namespace --pod-uid";
    const ENDPOINTS: &str = "--listen --control";
    const CHECKED: &str = "--renew-every --grace --kube-label --kube-condition --kube-events --kube-deletion-cost \
                           --kube-stay-ready --kube-lease --priority --prefer-zone --zone --proxy --peer-address";
    const SERVICE: &str = "--kube-service-selector";
    let groups: &[&str] = match command {
        "status" => &[NODES, LOCK, CLUSTER, ENDPOINTS, SERVICE],
        "replicas" | "wait" => &[NODES, LOCK, CLUSTER],
        "doctor" => &[NODES, LOCK, CLUSTER, POD, CHECKED, ENDPOINTS, SERVICE],
        "release-lock" => &[NODES, LOCK, CLUSTER, POD, "--identity --log-level --log-format"],
        "label-leader" => &[CLUSTER],
        "resign" | "drain" => &[ENDPOINTS],
        "demo" => &[NODES],
        _ => &[],
    };
    set(groups.iter().flat_map(|group| group.split(' ')))
}

/// Returns the documented flags of a subcommand, in the form of [`flags`].
fn documented_flags(command: &str) -> BTreeMap<String, (String, String)> {
    let default = |cell: &str| match cell {
        "none" | "required" => String::new(),
        // `flags` reads a default up to the first closing parenthesis.
        text => text.trim_end_matches(')').to_owned(),
    };
    let mut documented = BTreeMap::new();
    for row in table("docs/reference/flags.md", "| flag | environment | default | meaning |") {
        assert_eq!(row[1], row[0].replace("--", "REDLEADER_").replace('-', "_").to_uppercase());
        if command == "run" || shared_flags(command).contains(&row[0]) {
            documented.insert(row[0].clone(), (row[1].clone(), default(&row[2])));
        }
    }
    // A flag that `run` lacks has no environment variable.
    let rows = table("docs/reference/commands.md", "| command | flag | default | meaning |");
    for row in rows.iter().filter(|row| row[0].split("`, `").any(|name| name == command)) {
        documented.insert(row[1].clone(), (String::new(), default(&row[2])));
    }
    if command == "demo" {
        documented.insert("--ttl".to_owned(), (String::new(), "2s".to_owned()));
    }
    documented
}

#[test]
fn flags_env_vars_and_defaults_match_the_reference() {
    for command in commands(&binary()) {
        assert_eq!(flags(&binary(), &command), documented_flags(&command), "{command}");
    }
}

/// Detects a breaking change that the reference pages have followed. `compatibility` covers the other properties of
/// flags and metrics.
#[test]
#[ignore = "needs release"]
fn defaults_histograms_and_process_metrics_of_the_last_release_are_kept() {
    let (last, _) = last_release();
    for command in commands(&last) {
        let current = flags(&binary(), &command);
        for (flag, (_, released)) in flags(&last, &command) {
            let (_, default) = &current[&flag];
            assert_eq!(*default, released, "the default of {command} {flag}");
        }
    }

    let servers = Servers::start(3);
    let replicas = [("last", last), ("this", binary())].map(|(lock, binary)| start(lock, &binary, &servers));
    let [released, current] = replicas.each_ref().map(|replica| {
        replica.wait_elected(1, BRIEF);
        let text = replica.get("/metrics").unwrap().body;
        let mut series = BTreeSet::new();
        for (name, mut labels) in text.lines().filter(|line| !line.starts_with('#')).map(sample) {
            labels.remove("lock");
            if name.ends_with("_bucket") || name.ends_with("_count") || name.starts_with("process_") {
                series.insert((name, labels));
            }
        }
        series
    });
    assert!(released.len() > 50, "{released:?}");
    let removed: Vec<_> = released.difference(&current).collect();
    assert!(removed.is_empty(), "removed series: {removed:?}");
    let added: Vec<_> = current.difference(&released).filter(|(name, _)| name.starts_with("process_")).collect();
    assert!(added.is_empty(), "new metrics of the client library: {added:?}");
}

/// Starts a replica with `--app-ready`, so that the app's health gauge exists.
fn start(lock: &str, binary: &Path, servers: &Servers) -> Replica {
    let options = ReplicaOptions::new(lock, "a", &servers.urls()).binary(binary.to_owned());
    options.args(["--ttl", "1s", "--node-timeout", "200ms", "--app-ready", "file:/"]).start()
}

pub const METRICS: &str = "docs/reference/metrics.md";
pub const ALL_METRICS: &str = "| name | type | labels | meaning |";

/// Returns true for a metric that needs another feature or backend, or appears only after 30 seconds.
fn is_optional(name: &str) -> bool {
    ["publish_", "proxy_", "work_", "foreign_holder_info", "node_clock_rate_ratio"]
        .iter()
        .any(|prefix| name.starts_with(&format!("redleader_{prefix}")))
}

/// Returns the metric, the name and the documented values of labels. All of these series exist from startup.
fn documented_label_values() -> [(&'static str, &'static str, BTreeSet<String>); 9] {
    let cell = |header: &str, key: &str, column: usize| {
        let row = table(METRICS, header).into_iter().find(|row| row[0].replace('`', "") == key);
        row.unwrap_or_else(|| panic!("{METRICS} has no row {key}"))[column].clone()
    };
    let listed = |label: &str| set(cell("| label | values |", label, 1).split("`, `"));
    let first_cells = |header: &str| set(table(METRICS, header).iter().map(|row| row[0].as_str()));
    [
        ("redleader_state", "state", listed("state")),
        ("redleader_stepdowns_total", "reason", first_cells("| reason | meaning |")),
        ("redleader_transitions_total", "event", listed("event")),
        ("redleader_acquire_attempts_total", "outcome", listed("outcome of an acquire")),
        ("redleader_extend_attempts_total", "outcome", listed("outcome of an extend")),
        ("redleader_release_attempts_total", "outcome", listed("outcome of a release")),
        ("redleader_former_locks_total", "outcome", listed("outcome of a lock recovery")),
        ("redleader_node_errors_total", "kind", first_cells("| kind | cause |")),
        ("redleader_node_command_duration_seconds_count", "op", listed("op")),
    ]
}

/// The limit is sized for a fleet of a hundred locks with three replicas each.
#[test]
#[ignore = "needs redis"]
fn a_replica_with_three_nodes_has_at_most_400_series() {
    let servers = Servers::start(3);
    let replica = start("job", &binary(), &servers);
    let extends = |count: f64| {
        let extended = || replica.metric("extend_attempts_total", &[("outcome", "ok")]) >= count;
        wait_until("it extends", BRIEF, extended);
    };
    replica.wait_elected(1, BRIEF);
    extends(3.0);
    figure("series of a leader with three nodes", &replica.metrics().len().to_string());
    assert_eq!(replica.command(&["resign", "--for", "100ms"]).code, 0);
    replica.wait_elected(2, BRIEF);
    extends(6.0);
    let metrics = replica.metrics();
    figure("series after a handover", &metrics.len().to_string());
    assert!((100..=400).contains(&metrics.len()), "{metrics:#?}");
}

/// Parses a sample into its name and labels.
pub fn sample(line: &str) -> (String, BTreeMap<String, String>) {
    let (series, _) = line.rsplit_once(' ').unwrap();
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let labels = labels.trim_end_matches('}').split("\",").filter(|label| !label.is_empty());
    let label = |text: &str| {
        let (name, value) = text.split_once("=\"").unwrap();
        (name.to_owned(), value.trim_end_matches('"').to_owned())
    };
    (name.to_owned(), labels.map(label).collect())
}

#[test]
#[ignore = "needs redis"]
fn metrics_labels_and_label_values_match_the_reference() {
    let servers = Servers::start(3);
    let replica = start("job", &binary(), &servers);
    replica.wait_elected(1, BRIEF);
    let text = replica.get("/metrics").unwrap().body;
    let kinds: BTreeMap<&str, &str> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).map(sample).collect();
    let of = |name: &str| -> Vec<&BTreeMap<String, String>> {
        samples.iter().filter(|(found, _)| found == name).map(|(_, labels)| labels).collect()
    };
    let values = |name: &str, label: &str| set(of(name).into_iter().map(|labels| labels[label].as_str()));

    let documented = table(METRICS, ALL_METRICS);
    let buckets = table(METRICS, "| histogram | upper bounds |");
    for row in documented.iter().filter(|row| !is_optional(&row[0])) {
        let name = row[0].as_str();
        let kind = row[1].as_str();
        assert_eq!(kinds.get(name), Some(&kind), "{name}");
        let base = if kind == "histogram" { format!("{name}_count") } else { name.to_owned() };
        let series = of(&base).into_iter().next().unwrap_or_else(|| panic!("{name} has no series"));
        assert_eq!(set(series.keys().map(String::as_str)), set(row[2].split_terminator(", ")), "{name}");
        assert!(text.contains(&format!("# HELP {name} ")), "{name}");
        if kind == "histogram" {
            let bounds = &buckets.iter().find(|row| row[0] == name).unwrap_or_else(|| panic!("buckets of {name}"))[1];
            assert_eq!(values(&format!("{name}_bucket"), "le"), set(bounds.split(", ").chain(["+Inf"])), "{name}");
        }
    }
    for name in kinds.keys().filter(|name| !name.starts_with("process_")) {
        assert!(documented.iter().any(|row| row[0] == *name), "{name} is not in {METRICS}");
        assert!(!is_optional(name) || name.ends_with("_rate_ratio"), "{name} is exported although its feature is off");
    }

    for (name, label, documented) in documented_label_values() {
        assert_eq!(values(name, label), documented, "{label} of {name}");
    }
    assert_eq!(values("redleader_holder_info", "holder"), set(["a"]));
    let addresses = servers.addresses().into_iter().collect();
    assert_eq!(values("redleader_node_up", "node"), addresses, "node labels are the configured addresses");
    for (name, labels) in &samples {
        for label in labels.keys() {
            // Prometheus would rename these labels, because they collide with target labels.
            assert!(!["namespace", "pod", "instance", "job"].contains(&label.as_str()), "{name} has {label}");
        }
    }
    // Counters of events that have not happened exist, and are 0.
    assert_eq!(replica.metric("stepdowns_total", &[]).to_string(), "0");
}

const REPORT: &str = "schema lock identity state leading reason holder holderKind foreignHolder token since \
                      handoverPlanned validForMs validUntilBootMs bootId quarantineMs quorum nodes workError";
const REPORT_NODE: &str = "node up vote leaseMs quarantineMs latencyMs error";
const STATUS: &str = "schema lock holder holderKind token since appFault quorum nodes replica";

#[test]
#[ignore = "needs redis"]
fn json_fields_match_the_contract() {
    let servers = Servers::start(3);
    let replica =
        ReplicaOptions::new("job", "a", &servers.urls()).args(["--ttl", "1s", "--node-timeout", "200ms"]).start();
    let fields = |json: &serde_json::Value| json.as_object().unwrap().keys().cloned().collect::<BTreeSet<_>>();
    let check = |report: &serde_json::Value| {
        assert_eq!(fields(report), set(REPORT.split_whitespace()));
        assert_eq!(fields(&report["quorum"]), set(["required", "reachable"]));
        for node in report["nodes"].as_array().unwrap() {
            assert_eq!(fields(node), set(REPORT_NODE.split_whitespace()));
        }
    };
    test_support::eventually("it answers", BRIEF, || replica.connect().ok());
    check(&replica.leader_json());
    replica.wait_elected(1, BRIEF);
    let report = replica.leader_json();
    check(&report);
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    assert_eq!(report["bootId"].as_str(), Some(boot.trim()));
    let urls = servers.urls().join(",");
    let control = replica.control();
    let status = redleader(
        &["status", "--lock", "job", "--redis", &urls, "--ttl", "1s", "--output", "json", "--control", &control],
        &[],
    );
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(fields(&status), set(STATUS.split_whitespace()));
    check(&status["replica"]);
    for node in status["nodes"].as_array().unwrap() {
        assert_eq!(fields(node), set(REPORT_NODE.split_whitespace()));
    }
    // The owner value contains a nonce that only the nodes and its replica may know.
    let owner = servers.values("job").into_iter().flatten().next().expect("a quorum of the nodes has the key");
    let nonce = owner.split_once(':').unwrap().1;
    assert_eq!(nonce.len(), 22);
    assert!(!report.to_string().contains(nonce) && !status.to_string().contains(nonce));
}

#[test]
fn exit_codes_match_the_contract() {
    for (command, expected) in [("run", &[0, 64, 70, 75, 126, 127, 129][..]), ("status", &[0, 1, 64, 70])] {
        assert_eq!(documented_codes(&binary(), command), expected, "{command}");
    }

    // Other tests cover 0, 1 and 64, and a panic. 70 means an internal failure, such as a lack of file descriptors.
    for files in ["6", "10"] {
        let broken = run_with_file_limit(&binary(), files);
        assert_eq!(broken.code, 70, "{broken:?}");
        assert!(broken.stderr.contains("redleader: cannot set up"), "{broken:?}");
    }
}
