//! The differences that clients and their policies can notice.

use serde_json::{Value, json};

use crate::app::App;

const OWN_ADDRESS: &str = "has the pod's own address";
const NAMES_PORT: &str = "names the app's port";

#[test]
fn each_port_whose_clients_have_the_address_of_the_pod_gets_a_warning() {
    let mail = App::new().with_service_ports(json!({"1": {"port": 25}, "2": {"port": 587}}));
    let mail = mail.inject(&["--port=tcp:25,tcp:587"]);
    mail.warns(&["every client of ports 25, 587", OWN_ADDRESS]);
    for spec in [json!({"type": "LoadBalancer"}), json!({"type": "NodePort"}), json!({"externalIPs": ["192.0.2.1"]})] {
        let output = App::new().patch("Service", json!({"spec": spec})).inject(&[]);
        output.warns(&["every client of port 8080", OWN_ADDRESS, "REDLEADER_PROXY_FORWARDED_FOR=keep"]);
        assert_eq!(output.setting("PROXY_FORWARDED_FOR"), &Value::Null);
    }
    App::new().inject(&[]).does_not_say(OWN_ADDRESS);
}

#[test]
fn the_entries_name_the_ip_of_the_pod_only_with_app_address() {
    let app = App::new().with_service_ports(json!({"1": {"port": 25}}));

    let default = app.inject(&["--port=tcp:25"]);
    assert_eq!(default.setting("PROXY"), "tcp:9080=25,http:9081=8080");
    default.does_not_say("looks local");

    let output = app.inject(&["--port=tcp:25", "--app-address=pod"]);
    assert_eq!(output.setting("PROXY"), "tcp:9080=[$(POD_PEER_IP)]:25,http:9081=[$(POD_PEER_IP)]:8080");
    output.warns(&["every client of port 8080 looks local"]);

    // The kubelet expands only references to earlier variables.
    let variables = output.container()["env"].as_array().unwrap();
    let position = |name: &str| variables.iter().position(|variable| variable["name"] == name).unwrap();
    assert!(position("POD_PEER_IP") < position("REDLEADER_PROXY"));

    App::new().is_rejected(&["--app-address=10.0.0.7"], &["--app-address", "pod"]);
}

#[test]
fn the_header_of_an_ingress_controller_is_kept_if_all_http_ports_are_internal() {
    let external =
        |port: u16| json!({"spec": {"type": "LoadBalancer", "selector": {"app": "wiki"}, "ports": [{"port": port}]}});
    for (app, flags, expected) in [
        (App::new(), &[][..], json!("keep")),
        (App::new().add("v1", "Service", external(22)), &["--port=tcp:22"], json!("keep")),
        (App::new().add("v1", "Service", external(8080)), &[], Value::Null),
        (App::new(), &["--env=REDLEADER_PROXY_FORWARDED_FOR=append"], json!("append")),
        (App::new(), &["--port=tcp:8080"], Value::Null),
    ] {
        assert_eq!(app.inject(flags).setting("PROXY_FORWARDED_FOR"), &expected, "{flags:?}");
    }
}

#[test]
fn each_object_that_names_a_proxied_port_and_is_not_adapted_gets_a_warning() {
    let objects = |port: u16| {
        let text = port.to_string();
        [
            ("cilium.io/v2", "CiliumNetworkPolicy", json!({"ingress": [{"toPorts": [{"ports": [{"port": text}]}]}]})),
            ("security.istio.io/v1", "AuthorizationPolicy", json!({"rules": [{"when": [{"values": [text]}]}]})),
            ("security.istio.io/v1", "PeerAuthentication", json!({"portLevelMtls": {&text: {"mode": "DISABLE"}}})),
            ("cloud.google.com/v1", "BackendConfig", json!({"healthCheck": {"port": port}})),
            ("policy.networking.k8s.io/v1alpha1", "AdminNetworkPolicy", json!({"ports": [{"port": port}]})),
            ("networking.k8s.io/v1", "NetworkPolicy", json!({"egress": [{"ports": [{"port": port}]}]})),
        ]
    };
    for (version, kind, spec) in objects(8080) {
        let output = App::new().add(version, kind, json!({"spec": spec})).inject(&[]);
        output.warns(&[&format!("{kind} other {NAMES_PORT}"), "9080 alongside 8080"]);
    }
    for (version, kind, spec) in objects(18_080) {
        App::new().add(version, kind, json!({"spec": spec})).inject(&[]).does_not_say(NAMES_PORT);
    }

    let egress = json!([{"to": [{"podSelector": {"matchLabels": {"app": "wiki"}}}], "ports": [{"port": 8080}]}]);
    let in_shop = App::new().patch("Deployment", json!({"metadata": {"namespace": "shop"}}));
    let client_in = |namespace: &str| {
        let policy = json!({"metadata": {"namespace": namespace}, "spec": {"egress": egress}});
        in_shop.clone().add("networking.k8s.io/v1", "NetworkPolicy", policy).inject(&[])
    };
    client_in("office").warns(&["NetworkPolicy other", NAMES_PORT]);
    client_in("shop").does_not_say(NAMES_PORT);
    let own_config = App::new().add("v1", "ConfigMap", json!({"data": {"PORT": "8080"}}));
    own_config.inject(&[]).does_not_say(NAMES_PORT);
}

#[test]
fn each_annotation_that_names_a_proxied_port_gets_a_warning() {
    let key = "traffic.sidecar.istio.io/excludeInboundPorts";
    let on_pods = |value: &str| App::new().with_pod_annotations(json!({key: value})).inject(&[]);
    on_pods("22,8080").warns(&[&format!("the annotation {key} of the pods"), "9080 alongside 8080"]);
    on_pods("a8080, 1.8080").does_not_say(NAMES_PORT);
    let on_service = json!({"metadata": {"annotations": {"config.linkerd.io/opaque-ports": "8080"}}});
    App::new().patch("Service", on_service).inject(&[]).warns(&["opaque-ports of Service wiki", NAMES_PORT]);
}

#[test]
fn prometheus_scrapes_the_proxy_port_or_gets_a_warning() {
    let annotations = |port: &str| json!({"prometheus.io/port": port});
    let app = App::new().with_pod_annotations(annotations("8080"));
    let output = app.patch("Service", json!({"metadata": {"annotations": annotations("8080")}})).inject(&[]);
    assert_eq!(output.added("Deployment")["spec"]["template"]["metadata"]["annotations"]["prometheus.io/port"], "9080");
    assert_eq!(output.get("Service", "wiki")["metadata"]["annotations"], annotations("9080"));
    output.warns(&["Prometheus scrapes every replica"]);
    output.does_not_say(NAMES_PORT);

    let without_service = App::new().with_pod_annotations(annotations("9100")).inject(&[]);
    without_service.warns(&["prometheus.io/port of the pods names port 9100", "failing targets"]);
    let monitored = App::new().add("monitoring.coreos.com/v1", "ServiceMonitor", json!({}));
    monitored.inject(&[]).warns(&["Prometheus scrapes every replica"]);
}

#[test]
fn requests_do_not_wait_for_readiness_if_a_service_publishes_unready_pods() {
    let unready = App::new().patch("Service", json!({"spec": {"publishNotReadyAddresses": true}}));
    let output = unready.inject(&[]);
    assert_eq!(output.check("READINESS_CHECK"), Value::Null);
    output.warns(&["Service wiki has publishNotReadyAddresses"]);

    // The clients of a headless Service bypass the proxy.
    let usual = json!({"spec": App::new().get("Service", "wiki")["spec"]});
    let headless = unready.patch("Service", json!({"spec": {"clusterIP": "None"}})).add("v1", "Service", usual);
    assert!(headless.inject(&[]).check("READINESS_CHECK").is_object());
}
