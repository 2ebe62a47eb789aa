//! Rules that apply to many chart values at once: booleans, placeholders and the Lease. These tests need only Helm.

use std::path::Path;

use crate::compatibility::{INJECTOR, MAIN, OWN, render_lines};
use test_support::TempDir;
use test_support::typed::{self, assert_rejected};

const MONITORING: &str = "charts/redleader-monitoring";

/// Renders a chart with the values that it requires, followed by `entries`, and without its generated password.
fn render(chart: &str, entries: &[(&str, &str)]) -> Result<String, String> {
    let directory = TempDir::new();
    let file = directory.write("values.yaml", &typed::file_for(chart, entries));

    let manifest = render_lines(chart, &[format!("--values={}", file.display())])?;
    Ok(manifest.split_inclusive('\n').filter(|line| !line.starts_with("  password: ")).collect())
}

#[test]
#[ignore = "needs helm"]
fn every_boolean_value_of_every_chart_follows_one_rule() {
    for chart in [MAIN, INJECTOR, MONITORING] {
        let keys = typed::keys(Path::new(chart));
        let keys: Vec<&str> = keys.iter().filter(|key| key.kind == "boolean").map(|key| key.path.as_str()).collect();
        assert!(keys.len() > 3, "{chart}: {keys:?}");
        // Only a boolean rule rejects the text, so each key is known to have the rule that the comparisons test.
        for key in &keys {
            assert_rejected(render(chart, &[(key, "'1'")]), &[&format!("{key} must be true or false")]);
        }
        let all_off = |text| {
            let mut entries: Vec<_> = keys.iter().filter(|key| **key != "enabled").map(|key| (*key, text)).collect();
            entries.extend((chart == MAIN).then_some(("redis.addresses", "[a]")));
            render(chart, &entries).unwrap()
        };
        assert_eq!(all_off("'Off'"), all_off("false"), "{chart}");
        assert_rejected(render(chart, &[("enabled", "'false'")]), &["without quotes"]);
    }
    let with = |text| {
        let keys = ["enabled", "autoscaled", "openshift", "appReady.detect", "lease.enabled", "networkPolicy.enabled"];
        render(MAIN, &[&keys.map(|key| (key, text))[..], &[("networkPolicy.appFrom", "all")]].concat()).unwrap()
    };
    assert_eq!(with("'true'"), with("true"));
    let empty = render(MAIN, &[("nodes.enabled", "''"), ("pdb.enabled", "''"), ("autoscaled", "''")]);
    assert_eq!(empty.unwrap(), render(MAIN, &[]).unwrap());
}

#[test]
#[ignore = "needs helm"]
fn lease_settings_that_would_be_ignored_are_rejected() {
    for (chart, key, expected) in [
        (MAIN, "lease.name", "set lease.enabled=true"),
        (OWN, "redleader.lease.name", "set lease.enabled=true"),
        (OWN, "redleader.lease.namespace", "lease.namespace is not a known value"),
        (OWN, "redleader.lease.enable", "lease.enable is not a known value"),
    ] {
        assert_rejected(render(chart, &[(key, "shop")]), &[expected]);
    }
    let manifest = render(MAIN, &[("lease.enabled", "true"), ("lease.name", "shop")]).unwrap();
    assert!(manifest.contains("resourceNames: [\"shop\"]"), "{manifest}");
}

/// A chart, a key, its YAML, and the expected part of the manifest.
const KEPT: &[(&str, &str, &str, &str)] = &[
    (MAIN, "app.image", "ko://example.com/cmd/App", "\"ko://example.com/cmd/App\""),
    (MAIN, "app.image", "${IMAGE}", "\"${IMAGE}\""),
    (MAIN, "app.image", "APP_IMAGE", "\"APP_IMAGE\""),
    (MAIN, "image.tag", "$TAG", "\"redleader:$TAG\""),
    (MAIN, "podLabels", "{version: '${VERSION}', '${TEAM}/a': b}", "version: ${VERSION}"),
    (MAIN, "nodes.existingSecret", "<secret>", "\"<secret>\""),
    (MAIN, "resources.limits.memory", "__MEMORY__", "memory: __MEMORY__"),
    (MAIN, "redis.addresses", "['$(HOST):$(PORT)']", "\"redis://$(HOST):$(PORT)\""),
    (MAIN, "lock", "$(POD_NAMESPACE)/shop", "\"$(POD_NAMESPACE)/shop\""),
    (MAIN, "extraEnv", "[{name: REDLEADER_TTL, value: '${TTL}'}]", "\"${TTL}\""),
    (MAIN, "appReady.check", "http://127.0.0.1:8080/état", "8080/état\""),
    (MAIN, "appReady.check", "file:/run/app#1", "\"file:/run/app#1\""),
    (MAIN, "wait.timeout", "48h", "\"48h\""),
    (MAIN, "global.imagePullSecrets", "[{secretName: a}, b]", "imagePullSecrets:\n      - name: b\n"),
    (MAIN, "global.imagePullSecrets", "{registry: a}", "kind: Deployment"),
    (INJECTOR, "settings.REDLEADER_LOG_LEVEL", "${LEVEL}", "REDLEADER_LOG_LEVEL: ${LEVEL}"),
    (MONITORING, "global.imageRegistry", "{host: a}", "kind: PrometheusRule"),
];

#[test]
#[ignore = "needs helm"]
fn placeholders_and_unusual_spellings_are_rendered() {
    for &(chart, key, text, expected) in KEPT {
        let manifest = render(chart, &[(key, text)]).unwrap_or_else(|error| panic!("{key}: {error}"));
        assert!(manifest.contains(expected), "{key}: {manifest}");
    }
    // An invalid value is rejected even if it contains a placeholder.
    for (key, text, expected) in [
        ("redis.addresses", "['redis://:${PASSWORD}@a']", "have a password in it"),
        ("redis.addresses", "['$(POD_NAME).redis']", "differs between pods"),
        ("lock", "${APP}-$(POD_UID)", "differs between pods"),
        ("appReady.check", "file:$HOME/ready", "with a full path"),
        ("ttl", "${TTL}", "must be a duration"),
    ] {
        assert_rejected(render(MAIN, &[(key, text)]), &[key, expected]);
    }
}
