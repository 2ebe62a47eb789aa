//! Ports, Services and NetworkPolicies.

use serde_json::{Value, json};

use crate::app::{App, named};

const NETWORKING: &str = "networking.k8s.io/v1";

fn without_probes() -> App {
    App::new().with_container(json!({"readinessProbe": null, "livenessProbe": null}))
}

/// Returns the pod's port to which the Service's first port leads.
fn reached_port(output: &App) -> &Value {
    let target = output.get("Service", "wiki")["spec"]["ports"][0]["targetPort"].as_str().unwrap();
    &named(&output.container()["ports"], target)["containerPort"]
}

#[test]
fn every_form_of_target_port_leads_to_the_proxy() {
    let undeclared = without_probes().with_container(json!({"ports": null}));
    for app in [
        App::new(),
        App::new().with_service_ports(json!([{"port": 80, "targetPort": 8080}])),
        App::new().with_service_ports(json!([{"port": 8080}])),
        undeclared.with_service_ports(json!([{"port": 8080, "name": "http"}])),
    ] {
        let output = app.inject(&[]);
        assert_eq!((reached_port(&output), output.setting("PROXY")), (&json!(9080), &json!("http:9080=8080")));
        assert_eq!(output.get("Service", "wiki")["spec"]["selector"], json!({"app": "wiki"}));
    }
}

#[test]
fn the_proxy_and_peer_ports_avoid_each_range_that_is_open_to_other_clients() {
    let range = |first: u16, last: u16| json!({"ports": [{"port": first, "endPort": last}]});
    let own = json!({"from": [{"podSelector": {"matchLabels": {"app": "client"}}}], "ports": [{"port": 8080}]});
    let with = |spec: Value| App::new().add(NETWORKING, "NetworkPolicy", json!({"spec": spec}));
    let mut to_app = range(9000, 9999);
    to_app["to"] = json!([{"podSelector": {"matchLabels": {"app": "wiki"}}}]);
    for (spec, proxy, peer) in [
        (json!({"ingress": [range(9000, 9999), own]}), 10_002, 10_000),
        (json!({"ingress": [range(9500, 10_500), range(9000, 9600), own]}), 10_503, 10_501),
        (json!({"ingress": [range(9000, 65_535), own]}), 1026, 1024),
        (json!({"podSelector": {"matchLabels": {"app": "client"}}, "egress": [to_app]}), 10_002, 10_000),
        // This range admits the app's port anyway, and the next one is for other pods.
        (json!({"ingress": [range(8000, 9999)]}), 9080, 9798),
        (json!({"podSelector": {"matchLabels": {"app": "db"}}, "ingress": [range(9000, 9999)]}), 9080, 9798),
    ] {
        let output = with(spec.clone()).inject(&[]);
        assert_eq!(reached_port(&output), proxy, "{spec}");
        assert_eq!(output.setting("PEER_ADDRESS"), &format!("[$(POD_PEER_IP)]:{peer}"), "{spec}");
    }

    // The range admits one of two ports, and the peer port leads to both.
    let two_ports = with(json!({"ingress": [range(8000, 9999)]})).with_service_ports(json!({"1": {"port": 5432}}));
    let output = two_ports.inject(&["--port", "tcp:5432"]);
    assert_eq!(output.setting("PROXY"), "tcp:10002=5432,http:9080=8080");
    assert_eq!(output.setting("PEER_ADDRESS"), "[$(POD_PEER_IP)]:10000");
    let low = with(json!({"ingress": [range(1000, 65_535)]})).with_service_ports(json!([{"port": 80}]));
    low.is_rejected(&[], &["NetworkPolicy's range", "endPort"]);
}

#[test]
fn redleader_avoids_the_ports_that_the_pod_names_anywhere() {
    let ports = json!([{"name": "app", "containerPort": 9080}, {"containerPort": 9797}]);
    let output = App::new().with_container(json!({"ports": ports, "args": ["--debug=:9081", "9798"]})).inject(&[]);
    assert_eq!((reached_port(&output), output.setting("PROXY")), (&json!(9082), &json!("http:9082=9080")));
    assert_eq!(output.setting("PEER_ADDRESS"), "[$(POD_PEER_IP)]:9799");
    assert_eq!(output.setting("LISTEN"), ":9800");
    assert_eq!(named(&output.container()["ports"], "redleader")["containerPort"], 9800);
}

#[test]
fn a_port_of_another_container_is_proxied_and_its_probe_is_not() {
    let probe = json!({"tcpSocket": {"port": "login"}});
    let login = json!({"name": "login", "ports": [{"name": "login", "containerPort": 4180}], "readinessProbe": probe});
    let app = App::new().with_pod(json!({"containers": {"1": login}}));
    let app = app.with_service_ports(json!([{"port": 80, "targetPort": "login"}, {"port": 8080}]));
    let output = app.inject(&["--container", "app", "--allow-on-standbys", "login", "--port", "tcp:4180"]);
    assert_eq!(
        (reached_port(&output), output.setting("PROXY")),
        (&json!(9081), &json!("http:9080=8080,tcp:9081=4180"))
    );
    assert_eq!(output.pod()["containers"][1]["readinessProbe"]["tcpSocket"]["port"], 4180);
    assert_eq!(output.pod()["containers"][1]["ports"][0]["name"], "direct-4180");
}

#[test]
fn a_port_is_http_only_without_a_sign_of_anything_else_and_tcp_only_if_named() {
    let service_port = |app: App, patch| app.with_service_ports(json!({"0": patch}));
    let ingress = |annotations: Value| {
        let backend = json!({"service": {"name": "wiki", "port": {"number": 80}}});
        let spec = json!({"rules": [{"http": {"paths": [{"backend": backend}]}}]});
        without_probes().add(NETWORKING, "Ingress", json!({"metadata": {"annotations": annotations}, "spec": spec}))
    };
    let route = json!({"spec": {"rules": [{"backendRefs": [{"name": "wiki", "port": 80}]}]}});
    let scheme = json!({"metadata": {"annotations": {"traefik.ingress.kubernetes.io/service.serversscheme": "h2c"}}});
    let balancer = |key: &str, value: &str| {
        service_port(App::new(), json!({"name": "http"})).patch(
            "Service",
            json!({"metadata": {"annotations": {format!("service.beta.kubernetes.io/{key}"): value}}}),
        )
    };
    for (app, protocol, reason) in [
        (without_probes(), "tcp", "unknown"),
        (App::new(), "http", "readinessProbe; if clients also use HTTP/2, add --port tcp:8080"),
        (balancer("aws-load-balancer-proxy-protocol", "*"), "tcp", "annotation"),
        (balancer("aws-load-balancer-target-group-attributes", "proxy_protocol_v2.enabled=true"), "tcp", "annotation"),
        (balancer("do-loadbalancer-enable-proxy-protocol", "true"), "tcp", "annotation"),
        (balancer("do-loadbalancer-enable-proxy-protocol", "false"), "http", "name http"),
        (service_port(without_probes(), json!({"name": "http-web"})), "http", "name http-web"),
        (service_port(without_probes(), json!({"appProtocol": "HTTP"})), "http", "appProtocol"),
        (ingress(json!({})), "http", "Ingress other"),
        (without_probes().add("gateway.networking.k8s.io/v1", "HTTPRoute", route.clone()), "http", "HTTPRoute"),
        (App::new().add("gateway.networking.k8s.io/v1", "GRPCRoute", route), "tcp", "GRPCRoute"),
        (ingress(json!({"nginx.ingress.kubernetes.io/backend-protocol": "GRPC"})), "tcp", "Ingress other"),
        (ingress(json!({"nginx.ingress.kubernetes.io/ssl-passthrough": "true"})), "tcp", "Ingress other"),
        (App::new().patch("Service", scheme), "tcp", "annotation"),
        (service_port(App::new(), json!({"name": "http-grpc"})), "tcp", "name http-grpc"),
        (service_port(App::new(), json!({"appProtocol": "kubernetes.io/h2c"})), "tcp", "appProtocol"),
        (App::new().with_container(json!({"livenessProbe": {"httpGet": {"scheme": "HTTPS"}}})), "tcp", "liveness"),
    ] {
        if protocol == "tcp" {
            app.is_rejected(&[], &[reason, "--port http:8080", "--port tcp:8080", "its own pod as every client"]);
        } else {
            let output = app.inject(&[]);
            assert_eq!(output.setting("PROXY"), "http:9080=8080", "{reason}");
            let choice = output.summary.lines().find(|line| line.starts_with("port 8080")).unwrap();
            assert!(choice.contains(reason), "{reason} in {choice}");
        }

        for named in ["http", "tcp"] {
            let output = app.inject(&["--port", &format!("{named}:8080")]);
            assert_eq!(output.setting("PROXY"), &format!("{named}:9080=8080"), "{reason}");
        }
    }
}

#[test]
fn objects_of_other_namespaces_other_groups_and_hooks_are_not_changed() {
    let spec = json!({"selector": {"app": "wiki"}, "ports": [{"port": 1, "protocol": "UDP"}]});
    let input = App::new()
        .patch("Deployment", json!({"metadata": {"namespace": "a"}}))
        .add("v1", "Service", json!({"metadata": {"namespace": "b"}, "spec": spec}))
        .add("serving.knative.dev/v1", "Service", json!({"spec": spec}))
        .add("v1", "Service", json!({"metadata": {"annotations": {"helm.sh/hook": "test"}}, "spec": spec}))
        .add("apps/v1", "Deployment", json!({"metadata": {"annotations": {"helm.sh/hook": "test"}}}));
    assert!(input.inject(&[]).objects.ends_with(&input.objects[4..]));
}

#[test]
fn a_policy_that_admits_the_app_admits_its_proxy_and_its_peers() {
    let tcp = |port: u16| json!({"port": port, "protocol": "TCP"});
    let rules = json!([
        {"ports": [{"port": 8080}]},
        {"ports": [{"port": 8000, "endPort": 8100}]},
        {"ports": [{"port": "app"}]},
        {"ports": [{"port": 8080, "protocol": "UDP"}, {"port": 22}]},
        {},
    ]);
    let policy = json!({"spec": {"podSelector": {}, "ingress": rules}});
    let output = App::new().add(NETWORKING, "NetworkPolicy", policy).inject(&[]);
    let mut expected = rules;
    (0..2).for_each(|at| expected[at]["ports"].as_array_mut().unwrap().push(tcp(9080)));
    assert_eq!(output.get("NetworkPolicy", "other")["spec"]["ingress"], expected);
    let replicas = json!({"matchLabels": {"redleader.dev/workload": "wiki-ha"}});
    let peers = json!([{"from": [{"podSelector": replicas}], "ports": [tcp(9798)]}]);
    let spec = &output.added("NetworkPolicy")["spec"];
    assert_eq!((&spec["podSelector"], &spec["policyTypes"]), (&replicas, &json!(["Ingress"])));
    assert_eq!(spec["ingress"][0], peers[0]);
}

#[test]
fn isolated_pods_admit_only_prometheus_to_the_metrics() {
    let isolated = App::new().add(NETWORKING, "NetworkPolicy", json!({"spec": {"podSelector": {}}}));
    let name = json!({"key": "app.kubernetes.io/name", "operator": "In", "values": ["prometheus", "prometheus-agent"]});
    let from = json!([{"namespaceSelector": {}, "podSelector": {"matchExpressions": [name]}}]);
    for app in [isolated.clone(), isolated.without("Service")] {
        let output = app.inject(&[]);
        let rule = output.added("NetworkPolicy")["spec"]["ingress"].as_array().unwrap().last();
        assert_eq!(rule, Some(&json!({"from": from, "ports": [{"port": 9797, "protocol": "TCP"}]})));
        output.says("Prometheus pods in any namespace may read redleader's port 9797");
    }
    assert_eq!(App::new().inject(&[]).added("NetworkPolicy"), &Value::Null);
}

#[test]
fn egress_policies_reach_the_proxy_and_isolate_nothing_more() {
    let rules = json!([{"to": [{"podSelector": {"matchLabels": {"app": "wiki"}}}], "ports": [{"port": 8080}]}]);
    let policy = |app: &str| {
        let pods = json!({"matchLabels": {"app": app}});
        json!({"spec": {"podSelector": pods, "policyTypes": ["Egress"], "egress": rules}})
    };
    let of_client = App::new().add(NETWORKING, "NetworkPolicy", policy("client")).inject(&[]);
    assert_eq!(of_client.get("NetworkPolicy", "other")["spec"]["egress"][0]["ports"][1]["port"], 9080);
    assert_eq!(of_client.added("NetworkPolicy"), &Value::Null);
    let own = App::new().add(NETWORKING, "NetworkPolicy", policy("wiki")).inject(&[]);
    assert_eq!(own.added("NetworkPolicy")["spec"]["policyTypes"], json!(["Egress"]));
    own.says("NetworkPolicy other limits egress");
}
