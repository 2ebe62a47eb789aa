//! The three ways to one app: directly, through the leader, and through a standby.

use std::path::PathBuf;

use test_support::{LogLine, Port, ProxyPorts, Replica, ReplicaOptions, SOON, Servers, leader_and_standby, setting};

/// Timers with which the leader stays on a busy host. A longer TTL would delay each test's first election.
const TIMERS: [&str; 4] = ["--ttl", "6s", "--node-timeout", "1s"];

/// A change to the options of the leader `a` or the standby `b`.
type Adapt<'a> = dyn Fn(&str, ReplicaOptions) -> ReplicaOptions + 'a;

/// A way to the app.
#[derive(Clone, Debug)]
pub struct Route {
    pub name: &'static str,
    pub address: String,
}

/// A replica with a proxy.
pub struct Sidecar {
    pub replica: Replica,
    ports: ProxyPorts,
}

impl AsRef<Replica> for Sidecar {
    fn as_ref(&self) -> &Replica {
        &self.replica
    }
}

impl Sidecar {
    fn start(name: &str, nodes: &Servers, protocol: &str, app: &str, adapt: &Adapt<'_>) -> Self {
        let ports = ProxyPorts::claim();
        // Equal identities in parallel tests would contend for the instance lock.
        let identity = format!("{name}-{}", ports.address().replace(':', "-"));
        let options = ReplicaOptions::new("differential", &identity, &nodes.urls()).args(TIMERS);
        Self { replica: ports.start(adapt(name, options), protocol, app), ports }
    }
}

/// A leader in front of an app that the test has started, and a standby.
pub struct Routes {
    pub leader: Sidecar,
    pub standby: Sidecar,
    app: String,
    _missing_app: Option<Port>,
    _nodes: Servers,
}

impl Routes {
    /// Starts a standby without an app, so that every response on its route comes through the leader.
    pub fn start(protocol: &str, app: &str) -> Self {
        let missing_app = Port::claim();
        let (host, _) = app.rsplit_once(':').unwrap();
        let routes =
            Self::start_with(protocol, app, &format!("{host}:{}", missing_app.number()), &|_, options| options);
        Self { _missing_app: Some(missing_app), ..routes }
    }

    /// Starts a standby that can take over the same app.
    pub fn with_successor(protocol: &str, app: &str, drain_timeout: &str) -> Self {
        Self::with_options(protocol, app, |_, options| options.args(["--proxy-drain-timeout", drain_timeout]))
    }

    /// Like [`Routes::with_successor`], with any change to the replicas' options.
    pub fn with_options(protocol: &str, app: &str, adapt: impl Fn(&str, ReplicaOptions) -> ReplicaOptions) -> Self {
        Self::start_with(protocol, app, app, &adapt)
    }

    /// Runs the newest release as the replica with this name.
    pub fn with_last_release(protocol: &str, app: &str, released: &str) -> Self {
        let binary =
            PathBuf::from(setting("REDLEADER_LAST_BIN").expect("REDLEADER_LAST_BIN is unset: use make test-all"));
        let adapt = |name: &str, options: ReplicaOptions| {
            if name == released { options.binary(binary.clone()) } else { options }
        };
        Self::with_options(protocol, app, adapt)
    }

    fn start_with(protocol: &str, app: &str, standby_app: &str, adapt: &Adapt<'_>) -> Self {
        let nodes = Servers::start(1);
        let app_of = |name| if name == "a" { app } else { standby_app };
        let [leader, standby] = leader_and_standby(|name| Sidecar::start(name, &nodes, protocol, app_of(name), adapt));
        Self { leader, standby, app: app.to_owned(), _missing_app: None, _nodes: nodes }
    }

    /// Makes the leader resign, and waits until the standby leads. The routes keep their names.
    pub fn hand_over(&self) {
        let _resign = self.leader.replica.begin(&["resign", "--for", "1h"]);
        self.standby.replica.wait_elected(1, SOON);
    }

    /// Returns the log lines of both replicas.
    pub fn log(&self) -> Vec<LogLine> {
        [&self.leader, &self.standby].into_iter().flat_map(|sidecar| sidecar.replica.log()).collect()
    }

    pub fn direct(&self) -> Route {
        Route { name: "directly", address: self.app.clone() }
    }

    pub fn through_leader(&self) -> Route {
        Route { name: "through the leader", address: self.leader.ports.address() }
    }

    pub fn through_standby(&self) -> Route {
        Route { name: "through a standby", address: self.standby.ports.address() }
    }

    pub fn proxied(&self) -> [Route; 2] {
        [self.through_leader(), self.through_standby()]
    }

    /// Returns all routes. The direct one is first, so that a wrong expectation fails there.
    pub fn all(&self) -> [Route; 3] {
        [self.direct(), self.through_leader(), self.through_standby()]
    }
}
