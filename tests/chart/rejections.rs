//! Checks which values the chart rejects at render time. These tests need Helm, but no cluster.

use crate::compatibility::{INJECTOR, MAIN, render_lines};

pub(crate) const APP: &str = "app.image=example/app:1,app.port=8080,proxy.enabled=false";
pub(crate) const WRAP: &str = "wrap.enabled=true,app.image=example/app:1,app.command={/bin/worker}";
const PROXY: &str =
    "app.image=example/app:1,app.port=8080,proxy.enabled=true,proxy.forwardedFor=keep,redis.addresses={a}";
const INGRESS: &str = "ingress.enabled=true,ingress.hosts[0].host=app.example.com";
const ROUTE: &str = "httpRoute.enabled=true,httpRoute.parentRefs[0].name=gateway";

/// Passes each list of values to Helm whole, because a comma can be inside braces.
fn render(values: &[&str]) -> Result<String, String> {
    render_lines(MAIN, &Vec::from_iter(values.iter().flat_map(|list| ["--set", list])))
}

// Reported against another project: https://github.com/zalando/postgres-operator/issues/1663
#[test]
#[ignore = "needs helm"]
fn invalid_values_are_rejected_with_a_remedy() {
    let cases: &[(&[&str], &str)] = &[
        (&["mode=readiness", "pdb.enabled=true", APP], "use mode label"),
        (&["mode=gate", "pdb.enabled=true", APP], "use mode label"),
        (&["mode=readiness", "strategy.type=RollingUpdate", APP], "use Recreate"),
        (&["mode=readiness", "ttl=5s", APP], "raise ttl above 5.5s"),
        (&["mode=gate", "ttl=5s", APP], "raise ttl above 5.5s"),
        (&["stopTimeout=25s,terminationGracePeriodSeconds=30", APP], "raise it to 41"),
        (&["ttl=30s,terminationGracePeriodSeconds=30", APP], "raise it to 50"),
        (&["wrap.enabled=true", "app.image=a"], "needs app.command"),
        (&["app.port=80"], "app.image is missing"),
        (&["redis.addresses={a:1,b:1,A:1}"], "names a node twice"),
        (&["redis.addresses={redis://:secret@a:1}"], "have a password in it"),
        (&["redis.addresses={REDIS://:secret@a:1}"], "have a password in it"),
        (&["redis.addresses={default:secret@a:1}"], "have a password in it"),
        (&["redis.addresses={a:1}", "nodes.enabled=true"], "set nodes.enabled to false"),
        (&["nodes.enabled=false"], "list them in redis.addresses"),
        (&["monitoring.podMonitor.enabled=true", "monitoring.serviceMonitor.enabled=true"], "enable one of them"),
        (&["ttl=8"], "with units"),
        (&["ttl=8x"], "ttl must be a duration"),
        (&["mod=label"], "'mod' not allowed"),
        (&["nodes.cuont=5"], "'cuont' not allowed"),
        (&["mode=auto"], "must be one of"),
        (&["listen=127.0.0.1:9797", APP], "use :9797"),
        (&["listen=[::1]:80", APP], "use :80"),
        (&["listen=:0", APP], "a port from 1 to 65535"),
        (&["app.image=a,app.port=9797"], "set listen to another one, such as :9798"),
        (&["app.image=a,app.port=80,app.ports[0].name=app,app.ports[0].port=81"], "choose another one"),
        (&["app.image=a,app.port=80,app.ports[0].name=more,app.ports[0].port=80"], "twice"),
        (&["grace=5s", APP], "lower grace"),
        (&["quarantine=8s", APP], "raise it, or leave it out"),
        (&["renewEvery=100ms", APP], "less than nodeTimeout"),
        (&["ttl=50ms", APP], "from 100ms to 24h"),
        (&["clockMargin=60%", APP], "up to 50%"),
        (&["redis.tls.enabled=true", APP], "the bundled Redis nodes have one user and no TLS"),
        (&["redis.tls.clientCertificate=true", "redis.addresses={rediss://a}"], "needs redis.tls.existingSecret"),
        (&[WRAP, "app.lifecycle.preStop.sleep.seconds=1"], "app.lifecycle cannot be used with wrap.enabled"),
        (&["appReady.check=exec:true", APP], "use http://127.0.0.1:PORT/PATH"),
        (&["wrap.onLost=exit", APP], "it needs wrap.enabled"),
        (&["podSpec.volumes[0].name=a", APP], "use the value volumes"),
        (&["service.spec.type=NodePort", APP], "use service.type"),
        (&["podLabels.redleader\\.dev/role=leader", APP], "leave it out"),
    ];
    for (values, expected) in cases {
        let err = render(values).expect_err(&values.join(","));
        assert!(err.contains(expected), "{values:?}: {err}");
        assert!(!err.contains("secret@"), "{values:?} shows a password: {err}");
    }
    // Values that are similar to the rejected ones, but valid.
    for values in [
        &["pdb.enabled=true", APP][..],
        &["mode=readiness", "strategy.type=Recreate", APP],
        &["ttl=5s", APP],
        &["mode=readiness", "ttl=5s", "grace=500ms", APP],
        &["mode=readiness", "ttl=6s", APP],
        &["stopTimeout=25s", "terminationGracePeriodSeconds=41", APP],
        &[WRAP, "pdb.enabled=true", "ttl=5s"],
        &["redis.addresses={a:1}"],
    ] {
        render(values).unwrap_or_else(|err| panic!("{values:?}: {err}"));
    }
}

/// Values in addition to `PROXY`, and the expected part of the error.
const REJECTED_WITH_PROXY: &[(&str, &str)] = &[
    ("app.port=null", "set app.port or app.ports"),
    ("proxy.startupCheck=ready", "must be a path such as /healthz"),
    ("proxy.startupCheck=exec:true", "cannot be exec:… in a sidecar"),
    ("proxy.enabled=false,extraEnv[0].name=REDLEADER_PROXY_STARTUP_CHECK,extraEnv[0].value=/", "needs proxy.enabled"),
    ("proxy.routingDelay=30", "proxy.routingDelay must be a duration"),
    ("proxy.routingDelay=30s,terminationGracePeriodSeconds=46", "raise it to 71"),
    ("app.port=http", "app.port must be a port number"),
    ("proxy.protocol=grpc", "must be one of http, tcp"),
    ("listen=:9798", "such as :9799"),
    ("app.port=9797", "such as :9799"),
    ("app.port=9798", "is the peer port"),
    ("extraContainers[0].ports[0].containerPort=9798", "is the peer port"),
    ("app.ports[0].name=app-direct,app.ports[0].port=81", "choose another one"),
    ("app.ports[0].name=a,app.ports[0].port=53,app.ports[0].protocol=UDP", "supports only TCP"),
    ("app.ports[0].name=a,app.ports[0].port=81,app.ports[0].proxy=http,app.ports[0].appProtocol=grpc", "proxy: tcp"),
    ("proxy.port=8080", "proxy.port 8080 is already a port"),
    ("proxy.port=8080,app.port=8081,app.readinessProbe.httpGet.port=8080", "proxy.port 8080 is already a port"),
    ("proxy.port=9797", "proxy.port 9797 is already a port"),
    ("proxy.port=9798", "proxy.port 9798 is already a port"),
    ("proxy.port=app", "proxy.port must be a port number"),
    ("proxy.appAddress=127.0.0.1", "proxy.appAddress must be one of pod"),
    ("service.spec.clusterIP=None", "headless Service"),
    ("terminationGracePeriodSeconds=45", "raise it to 46"),
    ("extraEnv[0].name=REDLEADER_PROXY,extraEnv[0].value=tcp:1=2", "use proxy.enabled"),
    ("extraEnv[0].name=REDLEADER_PROXY_MAX_CONNECTIONS,extraEnv[0].value=0", "must be a whole number"),
];

#[test]
#[ignore = "needs helm"]
fn values_that_cannot_work_with_the_proxy_are_rejected() {
    for &(values, expected) in REJECTED_WITH_PROXY {
        let err = render(&[PROXY, values]).expect_err(values);
        assert!(err.contains(expected), "{values}: {err}");
    }

    for values in ["proxy.enabled=true", "settings.REDLEADER_PEER_ADDRESS=10.0.0.1"] {
        let err = render_lines(INJECTOR, &["--set=lease.enabled=true,mode=all", "--set", values]).expect_err(values);
        assert!(err.contains("the redleader chart or the library chart"), "{values}: {err}");
    }
}

/// Values in addition to `PROXY`, and the expected part of the error.
const REJECTED_ROUTES: &[(&[&str], &str)] = &[
    (&["ingress.enabled=true"], "needs ingress.hosts"),
    (&["httpRoute.enabled=true"], "needs httpRoute.parentRefs"),
    (&[INGRESS, "proxy.enabled=false,app.port=null"], "ingress.enabled needs a port"),
    (&[INGRESS, "proxy.enabled=false,ingress.backend=replicas"], "set ingress.backend=leader"),
    (&[INGRESS, "ingress.hosts[0].host=https://app.example.com"], "without a scheme"),
    (&[INGRESS, "ingress.hosts[0].paths[0].path=api"], "begins with /"),
    (&[ROUTE, "httpRoute.rules[0].backendRefs[0].name=a"], "use httpRoute.backend"),
];

#[test]
#[ignore = "needs helm"]
fn routes_that_cannot_work_are_rejected() {
    for &(values, expected) in REJECTED_ROUTES {
        let values = values.join(",");
        let err = render(&[PROXY, &values]).expect_err(&values);
        assert!(err.contains(expected), "{values}: {err}");
    }
}
