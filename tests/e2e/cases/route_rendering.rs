//! Checks the Service over all replicas, the Ingress and the HTTPRoute that the charts render. No case starts a pod.

use serde_json::{Value, json};

use super::proxy_rendering::{OWN, PROXY, accepted, find};
use super::rendering::drift::{assert_no_drift, drift};
use super::rendering::served;
use crate::case::Case;
use crate::cluster::Cluster;
use crate::release::{chart, render};
use crate::traefik::install_gateway_api;

pub const CASES: &[Case] = &[
    Case::new("chart-replicas-service", replicas_service, "the Service over all replicas reaches only proxy ports"),
    Case::new("chart-routes", routes, "the Ingress and the HTTPRoute point to the Service that suits the values"),
];

const MAIN: &str = "charts/redleader";
const OWN_CHART: &str = "tests/fixtures/own-chart";
const INGRESS: &str = "ingress.enabled=true,ingress.hosts[0].host=app.example.com";
const ROUTE: &str = "httpRoute.enabled=true,httpRoute.parentRefs[0].name=gateway";
const KEEP: &str = "proxy.forwardedFor=keep";

fn replicas_service(cluster: &Cluster) {
    const NAMESPACE: &str = "chart-replicas-service";
    const MORE: &str = "service.type=NodePort,service.port=80,service.annotations.a=b,replicasService.annotations.c=d,\
                        app.ports[0].name=metrics,app.ports[0].port=81,app.ports[0].proxy=none";
    cluster.namespace(NAMESPACE);
    let template = |objects: &[Value], name: &str| find(objects, "Deployment", name)["spec"]["template"].clone();
    let on = accepted(cluster, NAMESPACE, MAIN, &[PROXY, MORE]);
    let service = find(&on, "Service", "r-redleader-replicas");
    assert_eq!(service["metadata"]["annotations"], json!({"c": "d"}));
    assert_eq!(service["spec"]["type"], "ClusterIP");
    assert_eq!(service["spec"]["ports"], json!([{"name": "app", "port": 80, "targetPort": "app", "protocol": "TCP"}]));
    let pod = template(&on, "r-redleader");
    assert_eq!(service["spec"]["selector"], pod["metadata"]["labels"]);
    let unproxied = json!({"name": "metrics", "containerPort": 81, "protocol": "TCP"});
    assert_eq!(pod["spec"]["containers"][0]["ports"][2], unproxied);

    let off = accepted(cluster, NAMESPACE, MAIN, &[PROXY, MORE, "proxy.enabled=false"]);
    assert!(off.iter().all(|object| object["metadata"]["name"] != "r-redleader-replicas"));
    assert_ne!(service["spec"]["selector"], template(&off, "r-redleader")["metadata"]["labels"]);

    let own = accepted(cluster, NAMESPACE, OWN_CHART, &[OWN]);
    let selector = &find(&own, "Service", "r-own-chart-replicas")["spec"]["selector"];
    assert_eq!(*selector, template(&own, "r-own-chart")["metadata"]["labels"]);
}

fn routes(cluster: &Cluster) {
    const NAMESPACE: &str = "chart-routes";
    const MORE: &str = "ingress.className=traefik,ingress.tls[0].secretName=tls,ingress.tls[0].hosts={app.example.com},\
                        ingress.hosts[0].paths[0].path=/a,ingress.hosts[0].paths[0].pathType=Exact,service.port=80,\
                        httpRoute.hostnames={app.example.com},httpRoute.rules[0].matches[0].path.value=/a,\
                        httpRoute.rules[1].filters[0].type=RequestRedirect,\
                        httpRoute.rules[1].filters[0].requestRedirect.scheme=https";
    cluster.namespace(NAMESPACE);
    install_gateway_api(cluster);
    let both = [INGRESS, ROUTE, KEEP].join(",");
    let in_own_chart = format!("redleader.{}", both.replace(',', ",redleader."));
    let variants: [(&str, &[&str], &str, u16); 4] = [
        (MAIN, &[PROXY, &both, MORE], "r-redleader-replicas", 80),
        (MAIN, &[PROXY, &both, "proxy.enabled=false"], "r-redleader", 8080),
        (MAIN, &[PROXY, &both, "ingress.backend=leader,httpRoute.backend=leader"], "r-redleader", 8080),
        (OWN_CHART, &[OWN, &in_own_chart], "r-own-chart-replicas", 8080),
    ];
    for (chart, values, service, port) in variants {
        let objects = accepted(cluster, NAMESPACE, chart, values);
        let first_rule = |kind| &find(&objects, kind, service.trim_end_matches("-replicas"))["spec"]["rules"][0];
        let of_ingress = &first_rule("Ingress")["http"]["paths"][0]["backend"]["service"];
        assert_eq!(*of_ingress, json!({"name": service, "port": {"number": port}}), "{values:?}");
        let of_route = &first_rule("HTTPRoute")["backendRefs"][0];
        assert_eq!([&of_route["name"], &of_route["port"]], [&json!(service), &json!(port)], "{values:?}");
        assert_eq!(find(&objects, "Service", service)["spec"]["ports"][0]["port"], port, "{values:?}");
    }
    route_does_not_drift(cluster, NAMESPACE);
}

fn route_does_not_drift(cluster: &Cluster, namespace: &str) {
    let mirror = json!({"backendRef": {"name": "copy", "port": 80}, "fraction": {"numerator": 1}});
    let pair = json!([{"name": "a", "value": "b"}]);
    let route = json!({"enabled": true, "parentRefs": [{"name": "a"}, {"name": "b", "group": "", "kind": "Service"}],
        "rules": [
            {"timeouts": {"request": "2m"}, "filters": [{"type": "RequestMirror", "requestMirror": mirror}]},
            {"matches": [{"headers": pair, "queryParams": pair}, {"path": {"value": "/a"}}]},
            {"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]}]});
    let values = format!("--set-json=httpRoute={route}");
    let words = ["r", "-n", namespace, "-s", "templates/httproute.yaml", "--set", PROXY, "--set", KEEP, &values];
    let manifest = render(cluster, &chart(), &words).expect("the chart renders");
    let objects = served(cluster, namespace, &manifest, &[]).expect("the API server accepts the route");
    assert_no_drift(cluster, &manifest, &objects);
    assert_eq!(objects[0]["spec"]["parentRefs"][1]["group"], "");
    // Control: the comparison reports a default that the manifest lacks.
    assert_eq!(drift(cluster, &manifest.replacen("weight: 1", "", 1), &objects).len(), 1);
}
