//! Checks the value `gated`.

use serde_json::{Value, json};

use crate::compatibility::{MAIN, OWN};
use crate::probes::render;

/// The traces of `--kube-stay-ready` in a manifest.
const STAYS_READY: [&str; 3] = ["REDLEADER_KUBE_STAY_READY", "/readyz?stayReady", "resources: [services]"];

fn sidecar(chart: &str, more: &[&Value]) -> Result<String, String> {
    let base = json!({"mode": null, "wrap": {"enabled": false}, "proxy": {"enabled": true}});
    let output = render(chart, &[&[&base], more].concat())?;

    // Helm's header has the time.
    Ok(output.split_once("\nHOOKS:\n").unwrap().1.to_owned())
}

fn gated(chart: &str, more: &Value) -> Result<String, String> {
    sidecar(chart, &[&json!({"gated": true}), more])
}

fn separate_values() -> Value {
    json!({"mode": "readiness", "publish": {"label": true, "condition": true}, "rolloutHandover": true})
}

#[test]
#[ignore = "needs helm"]
fn without_the_proxy_it_equals_the_four_separate_values() {
    let no_proxy = json!({"proxy": {"enabled": false}});
    for chart in [MAIN, OWN] {
        assert_eq!(gated(chart, &no_proxy).unwrap(), sidecar(chart, &[&separate_values(), &no_proxy]).unwrap());
    }
}

#[test]
#[ignore = "needs helm"]
fn a_former_leader_stays_ready_only_with_this_value_and_if_the_proxy_has_every_port() {
    let unproxied = json!({"app": {"ports": [{"name": "dns", "port": 5353, "protocol": "UDP", "proxy": "none"}]}});
    for chart in [MAIN, OWN] {
        for (manifest, stays_ready) in [
            (gated(chart, &json!({})), true),
            (gated(chart, &separate_values()), true),
            (gated(chart, &json!({"publish": {"condition": false}})), true),
            (gated(chart, &unproxied), false),
            (sidecar(chart, &[&separate_values()]), false),
        ] {
            let manifest = manifest.unwrap();
            assert_eq!(STAYS_READY.map(|trace| manifest.contains(trace)), [stays_ready; 3], "{manifest}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_condition_can_be_turned_off() {
    assert!(gated(MAIN, &json!({})).unwrap().contains("REDLEADER_KUBE_CONDITION"));
    assert!(!gated(MAIN, &json!({"publish": {"condition": false}})).unwrap().contains("REDLEADER_KUBE_CONDITION"));
}

#[test]
#[ignore = "needs helm"]
fn a_value_that_contradicts_it_is_rejected_with_the_remedy() {
    for (values, remedy) in [
        (json!({"mode": "label"}), "remove mode=label"),
        (json!({"mode": "all"}), "remove mode=all"),
        (json!({"mode": "gate"}), "remove mode=gate"),
        (json!({"publish": {"label": false}}), "remove publish.label=false"),
        (json!({"rolloutHandover": false}), "remove rolloutHandover=false"),
        (json!({"lease": {"enabled": true}, "redis": {"addresses": []}}), "use mode label, or Redis nodes"),
        (json!({"wrap": {"enabled": true}}), "wrap.enabled"),
        (json!({"strategy": {"type": "Recreate"}}), "remove the value strategy"),
    ] {
        let error = gated(MAIN, &values).unwrap_err();
        assert!(error.contains("gated") && error.contains(remedy), "{values}: {error}");
    }
}
