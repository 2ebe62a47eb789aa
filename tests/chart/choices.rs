//! Checks when the charts make the user choose, because no default is safe. These tests need Helm, but no cluster.

use crate::compatibility::{MAIN, OWN, render, render_with};
use test_support::example_chart;
use test_support::typed::assert_rejected;

const APP: &str = "mode=label,app.image=web,app.port=8080";
const PROXY: &str = "proxy.enabled=true";
const ONLY_DB: &str = "app.port=null,app.ports[0].name=db,app.ports[0].port=5432";
const INGRESS: &str = "ingress.enabled=true,ingress.hosts[0].host=app.example.com";
const ROUTE: &str = "httpRoute.enabled=true,httpRoute.parentRefs[0].name=gateway";

#[track_caller]
fn accepted(chart: &str, values: &[&str]) -> String {
    render(chart, &[&[APP], values].concat()).unwrap_or_else(|err| panic!("{chart} {values:?}: {err}"))
}

#[test]
#[ignore = "needs helm"]
fn an_app_that_could_keep_its_clients_needs_an_answer_about_the_proxy() {
    let words = ["proxy.enabled must be set", "proxy.enabled=true", "proxy.enabled=false", "proxy.protocol=tcp"];
    let with_udp = "app.ports[0].name=dns,app.ports[0].port=53,app.ports[0].protocol=UDP";

    for chart in [MAIN, OWN] {
        for values in ["mode=label", "mode=readiness", "mode=gate", "proxy.enabled=", ONLY_DB, with_udp] {
            assert_rejected(render(chart, &[APP, values]), &words);
        }

        assert!(accepted(chart, &[PROXY]).contains(r#"name: REDLEADER_PROXY value: "http:9080=8080""#));
        assert!(!accepted(chart, &["proxy.enabled=false"]).contains("REDLEADER_PROXY"));
    }
}

#[test]
#[ignore = "needs helm"]
fn other_apps_need_no_answer_and_get_no_proxy() {
    for chart in [MAIN, OWN] {
        for values in [
            &["mode=all"][..],
            &["app.port=null"],
            &["wrap.enabled=true,app.command={a}"],
            &[ONLY_DB, "app.ports[0].protocol=UDP"],
            &[ONLY_DB, "app.ports[0].proxy=none"],
            &["service.spec.clusterIP=None"],
            &["service.spec.clusterIPs={None}"],
        ] {
            assert!(!accepted(chart, values).contains("REDLEADER_PROXY"), "{chart} {values:?}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn only_the_main_chart_has_a_default_mode() {
    assert!(render(MAIN, &["mode="]).unwrap().contains("redleader.dev/mode: label"));

    // A null value also stands for the library's defaults that Helm loses without the alias.
    for values in ["mode=", "mode=null"] {
        assert_rejected(render(OWN, &[values]), &["mode is required", "label", "readiness", "all"]);
    }
}

#[test]
#[ignore = "needs helm"]
fn a_port_is_tcp_only_if_the_user_says_so() {
    for chart in [MAIN, OWN] {
        for values in ["app.ports[0].appProtocol=null", "app.ports[0].appProtocol=grpc", "proxy.protocol=tcp"] {
            let words = ["needs a protocol for the port db", "proxy: tcp", "sees its own pod as every client"];
            assert_rejected(render(chart, &[APP, PROXY, ONLY_DB, values]), &words);
        }

        for (values, route) in [
            ("app.ports[0].proxy=tcp", "tcp:9080=5432"),
            ("app.ports[0].proxy=http", "http:9080=5432"),
            ("app.ports[0].appProtocol=http", "http:9080=5432"),
        ] {
            assert!(accepted(chart, &[PROXY, ONLY_DB, values]).contains(route), "{chart} {values}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn a_route_to_an_http_port_needs_a_choice_of_the_forwarded_header() {
    const VARIABLE: &str = "REDLEADER_PROXY_FORWARDED_FOR";
    let in_env = format!("extraEnv[0].name={VARIABLE},extraEnv[0].value=keep");

    for chart in [MAIN, OWN] {
        for route in [INGRESS, ROUTE] {
            let words = ["proxy.forwardedFor=keep", "proxy.forwardedFor=append"];
            assert_rejected(render(chart, &[APP, PROXY, route]), &words);
        }

        for (values, text) in
            [("proxy.forwardedFor=keep", "keep"), ("proxy.forwardedFor=append", "append"), (&in_env, "keep")]
        {
            let manifest = accepted(chart, &[PROXY, INGRESS, values]);
            assert!(manifest.contains(&format!("name: {VARIABLE} value: \"{text}\"")), "{chart} {values}");
        }

        // The proxy reads no header on a tcp port, and the binary rejects the variable without the proxy.
        for values in ["proxy.protocol=tcp", "proxy.enabled=false", "proxy.enabled=false,proxy.forwardedFor=keep"] {
            assert!(!accepted(chart, &[PROXY, INGRESS, values]).contains(VARIABLE), "{chart} {values}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_example_chart_has_the_proxy_and_its_service_uses_the_ports_name() {
    let chart = example_chart();
    let render = |value: &str| render_with(chart.path().to_str().unwrap(), &[format!("--set={value}")]).unwrap();

    let manifest = render("replicaCount=2");
    for expected in ["http:9080=8080", "{name: http, containerPort: 9080,", "targetPort: http", "path: /drained"] {
        assert!(manifest.contains(expected), "no {expected} in {manifest}");
    }
    assert!(render("redleader.proxy.protocol=tcp,redleader.proxy.port=8000").contains("tcp:8000=8080"));
}
