//! The clients that the chart's NetworkPolicy admits. The cluster case `chart-network` enforces it.

use serde_json::{Value, json};

use crate::compatibility::{MAIN, render_lines};

const APP: &str = "app.image=web,app.port=8080,proxy.enabled=true";
const GATEWAY: &str = "networkPolicy.appFrom[0].podSelector.matchLabels.app=gateway";
const PROMETHEUS: &str = "networkPolicy.from[0].podSelector.matchLabels.app=prometheus";

fn policies(values: &[&str]) -> Result<Vec<Value>, String> {
    let manifest = render_lines(MAIN, &["--set=networkPolicy.enabled=true", "--set", &values.join(",")])?;
    let objects = redleader::internals::inject::objects(&manifest).unwrap();
    Ok(objects.into_iter().filter(|object| object["kind"] == "NetworkPolicy").collect())
}

/// Returns the `from` of each rule for a port of the replicas, which is null for every client.
fn clients(values: &[&str], port: u16) -> Vec<Value> {
    let policies = policies(values).unwrap();
    let policy = policies.iter().find(|policy| policy["metadata"]["name"] == "r-redleader").unwrap();
    let has_port = |rule: &&Value| rule["ports"].as_array().unwrap().iter().any(|entry| entry["port"] == port);
    policy["spec"]["ingress"].as_array().unwrap().iter().filter(has_port).map(|rule| rule["from"].clone()).collect()
}

fn pods_of(app: &str) -> Value {
    json!([{"podSelector": {"matchLabels": {"app": app}}}])
}

#[test]
#[ignore = "needs helm"]
fn the_chart_asks_for_the_clients() {
    for answer in ["replicas=3", "networkPolicy.appFrom=", "networkPolicy.appFrom=everyone", PROMETHEUS] {
        let err = policies(&[APP, answer]).unwrap_err();
        assert!(["needs networkPolicy.appFrom", "none", "all"].iter().all(|words| err.contains(words)), "{err}");
    }

    // These releases have no port whose clients are unknown.
    assert_eq!(policies(&["app.image=worker", PROMETHEUS]).unwrap().len(), 2);
    assert_eq!(policies(&["replicas=0"]).unwrap().len(), 1);
}

#[test]
#[ignore = "needs helm"]
fn each_port_is_open_only_to_the_named_clients() {
    for (answer, admitted) in [
        (GATEWAY, vec![pods_of("gateway")]),
        ("networkPolicy.appFrom=all", vec![Value::Null]),
        ("networkPolicy.appFrom=none", vec![]),
    ] {
        for port in [8080, 9080, 9797] {
            assert_eq!(clients(&[APP, answer], port), admitted, "{answer} {port}");
        }
        assert_eq!(clients(&[APP, answer, PROMETHEUS], 9797), [pods_of("prometheus")], "{answer}");

        let [peers] = &clients(&[APP, answer], 9798)[..] else { panic!("one rule has the peer port") };
        assert_eq!(peers[0]["podSelector"]["matchLabels"]["app.kubernetes.io/instance"], "r");
    }
}
