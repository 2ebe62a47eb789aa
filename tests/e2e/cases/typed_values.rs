//! Hand-written values, including typos. Each file must either work or be rejected with the key and a reason.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::case::Case;
use crate::cluster::{Cluster, must_succeed, package};
use crate::release::chart;
use crate::values_checker::ValuesChecker;
use test_support::figures::{figure, setting};
use test_support::typed::{self, Key, folded};
use test_support::{Rng, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "typed-generated",
        generated_files,
        "generated values either work or are rejected with key and reason; SEED=7,9 replays two",
    ),
    Case::new("typed-examples", examples, "unambiguous values are rendered, and invalid ones are rejected"),
    Case::new(
        "typed-empty",
        empty_is_default,
        "empty sections and values mean their defaults, and `enabled` and `x-…` change nothing, in each chart",
    ),
    Case::new(
        "typed-autoscaled",
        autoscaled,
        "an upgrade that hands the replica count to an autoscaler keeps the current count",
    ),
];

type Entries = &'static [(&'static str, &'static str)];

const APP: Entries = &[("app.image", "example/app:1"), ("app.port", "8080"), ("proxy.enabled", "false")];
const NODES: Entries = &[("redis.addresses", "[a, b, c]")];
const INJECTED: Entries = &[("mode", "label"), NODES[0]];
const WRAP: Entries =
    &[APP[0], ("app.command", "[/app]"), ("wrap.enabled", "true"), ("admissionPolicy.enabled", "true"), NODES[0]];
const MANY_FEATURES: Entries = &[
    APP[0],
    APP[1],
    ("proxy.enabled", "true"),
    ("nodes.persistence.enabled", "true"),
    ("admissionPolicy.enabled", "true"),
    ("networkPolicy.enabled", "true"),
    ("networkPolicy.appFrom", "all"),
    ("monitoring.podMonitor.enabled", "true"),
];

const MAIN: &str = "charts/redleader";
const INJECTOR: &str = "charts/redleader-injector";
const MONITORING: &str = "charts/redleader-monitoring";
const OWN: &str = "tests/fixtures/own-chart";

/// Charts with valid base values, which a generated file modifies.
const BASES: &[(&str, Entries)] = &[
    (MAIN, APP),
    (MAIN, WRAP),
    (MAIN, MANY_FEATURES),
    (MAIN, WRAP),
    (OWN, APP),
    (INJECTOR, INJECTED),
    (MONITORING, &[]),
];

/// Returns a chart, a values file with one or two changes, and the changed keys.
fn generate(seed: u64) -> (PathBuf, String, Vec<String>) {
    let rng = &mut Rng::new(seed);
    let (chart, start) = *rng.pick(BASES);
    let mut keys = typed::keys(&package().join(if chart == OWN { MAIN } else { chart }));
    if chart == OWN {
        let known = include_str!("../../../charts/redleader-lib/values.yaml");
        keys.retain(|key| key.path.split('.').all(|part| known.contains(&format!("{part}:"))));
    }
    let mut entries: Vec<(String, String)> = start.iter().map(|&(path, text)| (path.into(), text.into())).collect();
    let mut names = Vec::new();
    for _ in 0..=rng.index(2) {
        if chart != MONITORING && rng.one_in(5) {
            let name = typed::variable(rng);
            let text = typed::text(rng, name, "text");
            names.push(name.replace("REDLEADER_", ""));
            entries.push(match chart {
                INJECTOR => (format!("settings.{name}"), text.to_owned()),
                _ => ("extraEnv".to_owned(), format!("¶- name: {name}¶  value: {}", text.replace('¶', "¶    "))),
            });
            names.push("extraEnv".to_owned());
        } else {
            let Key { path, kind, .. } = rng.pick(&keys);
            names.push(path.trim_end_matches(".enabled").to_owned());
            entries.push((path.clone(), typed::text(rng, path, kind).to_owned()));
        }
    }
    if chart == OWN {
        entries.iter_mut().for_each(|(path, _)| path.insert_str(0, "redleader."));
    }
    (package().join(chart), typed::file(&entries), names)
}

/// Classifies an error. Fails unless the message is readable and mentions one of `names`.
fn reason(error: &str, names: &[String]) -> Result<&'static str, String> {
    let sentence = error.strip_prefix("Error: execution error at (").and_then(|rest| rest.split_once("): "));
    let of_schema = error.split_once("schema(s) in the following chart(s):");
    let (_, text) = sentence.or(of_schema).ok_or_else(|| format!("unrecognized error format: {error}"))?;
    let is_named = names.iter().any(|name| folded(text).replace('/', ".").contains(&folded(name)));
    if !is_named || text.contains("pattern") || text.contains("%!") {
        return Err(format!("no key or no reason: {error}"));
    }
    let reasons = [
        (", want ", "rejected: type or range, by the schema"),
        ("- at '", "rejected: unknown, missing or repeated entry, by the schema"),
        (" must be in quotes", "rejected: needs quotes"),
        (" must be a duration", "rejected: duration"),
        (" must be one of", "rejected: choice"),
        (" must ", "rejected: form of a name, image, address or other value"),
    ];
    Ok(reasons.iter().find(|(words, _)| text.contains(words)).map_or("rejected: values that conflict", |found| found.1))
}

/// Accepts the binary's error if it only says that a changed environment variable has turned off what another one
/// needs. The charts validate each environment variable separately: see docs/reference/chart.md.
fn conflict_at_startup(error: String, names: &[String]) -> Result<&'static str, String> {
    // The names of values have lower-case letters, and those of environment variables have none.
    let variables = names.iter().filter(|name| **name == name.to_uppercase());
    let mut flags = variables.map(|variable| variable.to_lowercase().replace('_', "-"));
    let is_needed = flags.any(|flag| error.contains(&format!(": needs --{flag},")));

    if is_needed && error.lines().count() == 1 {
        Ok("rejected at startup: environment variables that conflict")
    } else {
        Err(error)
    }
}

fn generated_files(cluster: &Cluster) {
    let mut checker = ValuesChecker::new(cluster, "typed-generated");
    let seeds: Vec<u64> = match setting("SEED") {
        Some(seeds) => seeds.split(',').map(|seed| seed.parse().expect("a number")).collect(),
        None => (0..scale().pick(12, 2000)).collect(),
    };
    let mut outcomes: BTreeMap<&str, u32> = BTreeMap::new();
    for seed in seeds {
        let (chart, file, names) = generate(seed);
        let outcome = match checker.render(&chart, &file) {
            Ok(manifest) if manifest.contains("${NAME}") => Ok("have a placeholder for another tool"),
            Ok(manifest) => {
                checker.works(&manifest).map(|()| "work").or_else(|error| conflict_at_startup(error, &names))
            }
            Err(error) => reason(&error, &names),
        };
        let outcome = outcome.inspect_err(|err| eprintln!("SEED={seed} {}{file}{err}", chart.display()));
        *outcomes.entry(outcome.unwrap_or("wrong")).or_default() += 1;
    }
    let shares: Vec<String> = outcomes.iter().map(|(outcome, count)| format!("{count} {outcome}")).collect();
    figure("generated values files", &shares.join("; "));
    assert!(!outcomes.contains_key("wrong"), "{shares:?}");

    controls(&mut checker);
}

/// Checks that each check can pass and fail, also with the features that few seeds turn on.
fn controls(checker: &mut ValuesChecker<'_>) {
    for feature in [("lease.enabled", "false"), ("lease.enabled", "true"), ("proxy.enabled", "true")] {
        let file = typed::file(&[APP[0], APP[1], APP[2], ("ttl", "17s"), feature]);
        let manifest = checker.render(&chart(), &file).expect("the values are accepted");
        checker.works(&manifest).unwrap();

        for (wrong, check) in [("\"25h\"", "the program rejects"), ("17", "the API server rejects")] {
            let error = checker.works(&manifest.replace("\"17s\"", wrong)).expect_err(wrong);
            assert!(error.starts_with(check), "{error}");
            conflict_at_startup(error, &["TTL".to_owned()]).expect_err("a wrong value is no conflict");
        }
    }

    let file = typed::file(&[APP[0], APP[1], APP[2], ("extraEnv", "[{name: REDLEADER_KUBE_LABEL, value: 'off'}]")]);
    let manifest = checker.render(&chart(), &file).expect("the chart validates each environment variable separately");
    let error = checker.works(&manifest).expect_err("the Service's selector needs the label");
    conflict_at_startup(error, &["KUBE_LABEL".to_owned()]).unwrap();
}

/// A key, its YAML text, and the expected part of the manifest.
const ACCEPTED: &[(&str, &str, &str)] = &[
    ("lock", "|¶shop", "value: \"shop\""),
    ("ttl", "8.5 S", "value: \"8500ms\""),
    (
        "extraEnv",
        "[{name: REDLEADER_LOG_LEVEL, value: DEBUG}, {name: REDLEADER_ON_LOST, value: Signal=hup}]",
        "value: \"debug\"",
    ),
    ("app.env", "[{name: A, value: 10000000}, {name: B, value: true}]", "value: \"10000000\""),
    ("tolerations", "[{key: tier, value: 17}]", "value: \"17\""),
    ("image.repository", "null", "image: \"redleader:"),
    ("global.imagePullSecrets", "[mirror]", "- name: mirror"),
    ("openshift", "true", "securityContext:\n        runAsNonRoot: true\n        seccompProfile"),
];

/// A key, its YAML text, and the expected part of the error.
const REJECTED: &[(&str, &str, &str)] = &[
    ("lock", "$(POD_NAME)", "write the name itself"),
    ("redis.addresses", "['::1:6379']", "[IPV6]:PORT"),
    ("clockMargin", "12.55%", "at most one decimal"),
    ("stopTimeout", "10.000ms", "10000ms or 10ms"),
    ("connectTimeout", "25h", "from 1ms to 24h"),
    ("resources.limits.memory", "32MB", "such as 100m or 32Mi"),
    ("image.tag", "0.4", "in quotes"),
    ("image.tag", "sha256:0123", "belongs in image.digest"),
    ("image.repository", "redleader:1", "belongs in image.tag"),
    ("nodes.persistence.size", "'1Gi}, limits: {storage: 2Gi'", "such as 100Mi"),
    ("serviceAccount.name", "a' || 'b", "name of a Kubernetes object"),
];

fn examples(cluster: &Cluster) {
    let mut checker = ValuesChecker::new(cluster, "typed-examples");
    let all: Vec<_> = APP.iter().copied().chain(ACCEPTED.iter().map(|&(key, text, _)| (key, text))).collect();
    let manifest = checker.render(&chart(), &typed::file(&all)).expect("the values are accepted");
    checker.works(&manifest).unwrap();
    for (key, _, expected) in ACCEPTED {
        assert!(manifest.contains(expected), "{key}: {manifest}");
    }
    assert!(["runAsUser", "runAsGroup", "fsGroup"].iter().all(|id| !manifest.contains(id)), "OpenShift: {manifest}");

    // Control: the defaults fail these checks, except for the two parts that have to stay as they are.
    let defaults = checker.render(&chart(), &typed::file(APP)).expect("the defaults are accepted");
    let unchanged = ACCEPTED.iter().filter(|(_, _, expected)| defaults.contains(expected));
    assert_eq!(Vec::from_iter(unchanged.map(|(key, _, _)| *key)), ["image.repository", "openshift"]);
    assert!(defaults.contains("runAsUser"), "{defaults}");

    for &(key, text, expected) in REJECTED {
        let err = checker.render(&chart(), &typed::file(&[APP[0], (key, text)])).expect_err(key);
        assert!(err.contains(key) && err.contains(expected), "{key}: {err}");
    }
}

/// This also checks that the defaults in the rules match those in values.yaml.
fn empty_is_default(cluster: &Cluster) {
    let checker = ValuesChecker::new(cluster, "typed-empty");
    for (chart, start) in [(MAIN, &[][..]), (MAIN, MANY_FEATURES), (INJECTOR, INJECTED), (MONITORING, &[])] {
        let chart = package().join(chart);
        let keys = typed::keys(&chart);
        let expected = checker.render(&chart, &typed::file(start)).expect("the base values render");
        let sections = keys.iter().filter(|key| key.is_section);
        // For maps and for these keys, null does not mean the default.
        let none = ["replicas", "wait.enabled", "rbac.create", "rules.enabled", "dashboards.enabled"];
        let values = keys.iter().filter(|key| key.kind != "object" && !none.contains(&key.path.as_str()));
        for empty in [sections.collect::<Vec<_>>(), values.collect()] {
            let mut entries: Vec<(&str, &str)> = empty.iter().map(|key| (key.path.as_str(), "# later")).collect();
            entries.extend([("enabled", "true"), ("x-anchor", "&anchor {a: b}")].iter().chain(start));
            let file = typed::file(&entries);
            let manifest = checker.render(&chart, &file).unwrap_or_else(|err| panic!("{file}{err}"));
            let difference = manifest.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
            assert!(manifest == expected, "{file}{difference:?}");
        }
    }
    let with = |text| checker.render(&chart(), &typed::file(&[APP[0], ("wait.enabled", text), ("rbac.create", text)]));
    assert_eq!(with("null").unwrap(), with("false").unwrap());
}

/// Tests both Helm 3's client-side patches and server-side apply. The pods are never scheduled.
fn autoscaled(cluster: &Cluster) {
    const NAMESPACE: &str = "typed-autoscaled";
    cluster.namespace(NAMESPACE);
    for (name, way, value) in
        [("a", "--server-side=false", "replicas=null"), ("b", "--server-side=true", "autoscaled=true")]
    {
        let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{name}");
        let replicas_with = |value: &str| {
            let values = format!("fullnameOverride={name},podSpec.schedulerName=none,redis.addresses={{a}},{value}");
            let mut helm = cluster.command("helm");
            helm.args(["upgrade", "--install", "--no-hooks", "-n", NAMESPACE, way, "--set", &values, name]);
            must_succeed("helm upgrade", helm.arg(chart()).output().expect("helm runs"));
            cluster.get(&path).expect("a Deployment")["spec"]["replicas"].clone()
        };
        assert_eq!(replicas_with("replicas=3"), 3);
        assert_eq!(replicas_with(value), 3, "{way}");
        cluster.kubectl(&["scale", "-n", NAMESPACE, "--replicas=2", "deployment", name]);
        assert_eq!(replicas_with(value), 2, "{way}");

        // Without replicas, the hook would wait for a leader until its timeout.
        let has_wait_hook = || {
            let output = cluster.command("helm").args(["get", "hooks", "-n", NAMESPACE, name]).output();
            must_succeed("helm get hooks", output.expect("helm runs")).contains("templates/wait.yaml")
        };
        assert!(has_wait_hook(), "{way}");
        cluster.kubectl(&["scale", "-n", NAMESPACE, "--replicas=0", "deployment", name]);
        assert_eq!(replicas_with(value), 0, "{way}");
        assert!(!has_wait_hook(), "{way}");

        // A count in the values replaces the autoscaler's, so the hook returns. It would conflict with kubectl's count
        // in a server-side apply.
        if way == "--server-side=false" {
            assert_eq!(replicas_with("replicas=3"), 3);
            assert!(has_wait_hook());
        }
    }
    cluster.kubectl(&["delete", "namespace", NAMESPACE, "--wait=false"]);
}
