//! Checks the Service over all replicas and the peer Service. These tests need Helm, but no cluster.

use serde_json::json;

use crate::compatibility::{MAIN, OWN, render, render_with};

const PROXY: &str = "mode=label,proxy.enabled=true,app.image=web,app.port=8080";

/// Returns the document of the Service whose name has this ending.
fn service<'a>(manifest: &'a str, ending: &str) -> &'a str {
    let is_wanted = |text: &&str| text.contains("kind: Service ") && text.contains(&format!("{ending}\" namespace:"));
    manifest.split(" --- ").find(is_wanted).unwrap_or_else(|| panic!("no Service {ending} in {manifest}"))
}

fn own_chart_with(selector: &serde_json::Value) -> Result<String, String> {
    let redleader = json!({"mode": "label", "proxy": {"enabled": true}, "app": {"image": "web", "port": 8080}});
    render_with(OWN, &[format!("--set-json=selectorLabels={selector}"), format!("--set-json=redleader={redleader}")])
}

#[test]
#[ignore = "needs helm"]
fn the_services_select_by_the_selector_of_an_existing_workload() {
    let labels = "app.kubernetes.io/component: controller app.kubernetes.io/name: ci";
    let as_map = json!({"app.kubernetes.io/component": "controller", "app.kubernetes.io/name": "ci"});
    let manifest = own_chart_with(&as_map).unwrap();
    assert!(manifest.contains(&format!(r#"metadata: labels: {labels} redleader.dev/proxy: "true""#)), "{manifest}");
    let as_text = json!("\napp.kubernetes.io/component: controller\napp.kubernetes.io/name: ci\n");
    for manifest in [manifest, own_chart_with(&as_text).unwrap()] {
        let replicas = service(&manifest, "-replicas");
        assert!(replicas.contains(&format!(r#"selector: {labels} redleader.dev/proxy: "true" ports:"#)), "{replicas}");
        let peers = service(&manifest, "-peers");
        assert!(peers.contains(&format!("selector: {labels} ports:")), "{peers}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_selector_must_be_a_map_of_labels() {
    for selector in [json!(" "), json!("app=ci"), json!({"matchLabels": {"app": "ci"}})] {
        let err = own_chart_with(&selector).unwrap_err();
        assert!(err.contains("spec.selector.matchLabels"), "{selector}: {err}");
    }
}

/// With any other selector, the Services would have no endpoint until an upgrade has replaced a pod.
#[test]
#[ignore = "needs helm"]
fn the_default_selector_matches_the_running_pods() {
    for (chart, name) in [(MAIN, "redleader"), (OWN, "own-chart")] {
        let manifest = render(chart, &[PROXY]).unwrap();
        let labels = format!(
            r#"selector: app.kubernetes.io/name: "{name}" app.kubernetes.io/instance: "r" {}"#,
            "app.kubernetes.io/component: replica"
        );
        assert!(service(&manifest, "-replicas").contains(&format!(r#"{labels} redleader.dev/proxy: "true" ports:"#)));
        assert!(service(&manifest, "-peers").contains(&format!("{labels} ports:")));
    }
}

#[test]
#[ignore = "needs helm"]
fn the_service_over_all_replicas_has_its_own_type_and_spec() {
    const NODE_PORT: &str = "replicasService.type=NodePort,replicasService.spec.externalTrafficPolicy=Local";
    for chart in [MAIN, OWN] {
        for (values, expected) in [
            ("replicasService.type=null", "spec: type: ClusterIP selector:"),
            (NODE_PORT, "spec: type: NodePort externalTrafficPolicy: Local selector:"),
        ] {
            let manifest = render(chart, &[PROXY, values]).unwrap();
            assert!(service(&manifest, "-replicas").contains(expected), "{chart} {values}: {manifest}");
        }
        for (values, expected) in [
            ("replicasService.type=ExternalName", "must be one of ClusterIP, NodePort, LoadBalancer"),
            ("replicasService.spec.clusterIP=None", "also on standbys"),
            ("replicasService.spec.clusterIPs={None}", "also on standbys"),
            ("replicasService.spec.selector.app=a", "managed by the chart"),
        ] {
            let err = render(chart, &[PROXY, values]).unwrap_err();
            assert!(err.contains(expected), "{chart} {values}: {err}");
        }
    }
    let families = "service.spec.ipFamilyPolicy=PreferDualStack,service.spec.ipFamilies={IPv6},\
                    replicasService.spec.ipFamilyPolicy=SingleStack";
    let manifest = render(MAIN, &[PROXY, families]).unwrap();
    assert!(service(&manifest, "-replicas").contains("ipFamilies: - IPv6 ipFamilyPolicy: SingleStack"), "{manifest}");
}
