//! The gated manifest of the sidecar guide, applied as it is written.

use super::app::App;
use crate::caller::call;
use crate::clients::Clients;
use crate::cluster::{Cluster, IMAGE, WEB, feed, must_succeed, script};
use crate::endpoint_watch::EndpointWatch;
use crate::pod;
use crate::release::LONG;
use test_support::wait::eventually;

/// Returns the guide's manifest.
pub fn documented() -> String {
    include_str!("../../../../examples/sidecar/gated.yaml").to_owned()
}

pub fn manifest(cluster: &Cluster) {
    script("cluster", &["tag", IMAGE, concat!("registry.example/redleader:", env!("CARGO_PKG_VERSION"))]);
    script("cluster", &["tag", WEB, "registry.example/my-app:1"]);
    // The release has the name of the guide's Service, and the Redis nodes of the guide's release `locks`.
    let nodes = "fullnameOverride=locks-redleader,replicas=0,nodes.count=3,app.image=,app.port=null";
    let app = App::new(cluster, "my-app", &[nodes]);
    app.release.install();

    must_succeed("apply", feed(cluster.command("kubectl").args(["apply", "-n", "my-app", "-f", "-"]), &documented()));
    let endpoints = EndpointWatch::start(&app.release);
    let service = app.release.service();
    let pods = || cluster.list("/api/v1/namespaces/my-app/pods?labelSelector=app%3Dmy-app");
    let successor_of = |former: &str| {
        eventually("another leader serves, and is the only Ready pod", LONG, || {
            let leader = call(&service).filter(|leader| leader != former)?;
            (pods().len() == 3 && pod::ready(&pods()) == [leader.as_str()]).then_some(leader)
        })
    };

    let first = successor_of("");
    let clients = Clients::start(&service);
    app.kubectl("exec svc/my-app -c redleader -- /redleader resign");
    let second = successor_of(&first);
    clients.wait_for(&second);
    app.kubectl("rollout restart deployment/my-app");
    let third = successor_of(&second);
    app.kubectl(&format!("label pod {third} app-"));
    clients.wait_for(&successor_of(&third));
    let requests = clients.finish();

    assert!(app.release.pod(&first).is_none() && app.release.pod(&second).is_none(), "an old pod remains");
    assert_eq!(endpoints.most_ready(), 1, "the pods that were Ready together");
    let report = app.finish();
    requests.assert_only_leaders_answered("the guide's manifest", &report);
    assert_eq!(report.terms.len(), 4, "the install, the resign, the rollout and the removed label");
}
