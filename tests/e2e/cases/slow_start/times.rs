//! The outage after the app of a new leader is killed, in three installs without the proxy.

use std::time::Duration;

use crate::cases::gated::app::{AS_IN_README, App};
use crate::cases::unreachable::shared::{GATED, LABEL, LEASE};
use crate::cluster::{Cluster, must_succeed};
use crate::release::{LONG, chart};
use test_support::{figure, wait_until};

const START: Duration = Duration::from_secs(30);
const REPLICAS: usize = 3;

pub fn in_each_install(cluster: &Cluster) {
    let slow_app = format!("app.env[0].name=START_SECONDS,app.env[0].value={}", START.as_secs());

    for (install, values) in [("default", LABEL), ("gated", GATED), ("lease", LEASE)] {
        let mut app = App::new(cluster, &format!("slow-start-{install}"), &[AS_IN_README, &slow_app, values]);
        must_succeed("helm install", app.release.put("install", &chart(), &["--no-hooks"]));
        wait_for_apps(&app);

        // Each successor is a new leader. A second restart of one container would have a back-off.
        elect_anew(&app);
        let outages = [(); REPLICAS - 1].map(|()| kill_app(&mut app));
        figure(&app.release.name, &format!("outages of {outages:.1?}"));
        assert!(outages.iter().all(|outage| *outage < START), "{install}: {outages:?}");
        app.finish();
    }
}

fn wait_for_apps(app: &App<'_>) {
    wait_until("every app is ready", LONG, || {
        let pods = app.release.pods();
        pods.len() == REPLICAS && pods.iter().all(|pod| pod["status"]["containerStatuses"][0]["ready"] == true)
    });
}

fn elect_anew(app: &App<'_>) {
    app.release.hand_over(&app.serving());
}

fn kill_app(app: &mut App<'_>) -> Duration {
    let leader = app.serving();
    let calls = app.record_calls(|app| {
        app.release.kill(&leader, "web");
    });
    Duration::from_millis(calls.gap())
}
