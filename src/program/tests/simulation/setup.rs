//! The installs that are simulated, with the flags that the chart gives each.

use std::time::Duration;

use crate::program::cli::{Command, parse_from};
use crate::program::config::Config;

pub(super) const APP_PORT: u16 = 8080;
pub(super) const SIDECAR_PORT: u16 = 9797;
pub(super) const USUAL_GRACE: Duration = Duration::from_mins(1);
pub(super) const SHORT_GRACE: Duration = Duration::from_secs(10);
pub(super) const USUAL_START: Duration = Duration::from_secs(4);
pub(super) const SLOW_START: Duration = Duration::from_secs(30);

/// The way in which the Service selects the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Label,
    /// Mode `readiness` with `publish.label`.
    Readiness,
    /// Mode `readiness` without it, in which detection does not read the pod's status.
    PlainReadiness,
    Gate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backend {
    Redis,
    Lease,
}

/// The Services of a pod with `--kube-stay-ready`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Services {
    Proxied,
    /// One of them bypasses the proxy.
    Bypassing,
}

/// The subject of `--app-ready`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    Off,
    /// It keeps passing whatever happens to the pod's containers.
    Dependency,
    /// It sends a request to the app.
    App,
    /// The app creates a file when it has started, and removes it when it begins to stop.
    File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Setup {
    pub(super) mode: Mode,
    pub(super) backend: Backend,
    pub(super) check: Check,
    /// True if the app and the second container have readiness probes.
    pub(super) has_probes: bool,
    pub(super) has_selector: bool,
    /// The value `publish.condition`. Mode `gate` always publishes the condition, and `PlainReadiness` never does.
    pub(super) adds_condition: bool,
    /// The value `rolloutHandover`, which has an effect only in a gated mode on Redis nodes.
    pub(super) adds_revision: bool,
    /// The Services that the leader lists, if it has `--kube-stay-ready`.
    pub(super) stay_ready: Option<Services>,
    /// The last replica has a Kubernetes node of its own, and the others share one.
    pub(super) replicas: usize,
    /// True if each replica has a lower priority than the one before it.
    pub(super) has_priorities: bool,
    pub(super) app_grace: Duration,
    /// The time from each start of the app's container until the app opens its port.
    pub(super) app_start: Duration,
}

impl Setup {
    /// The chart's defaults, with two replicas.
    pub(super) const USUAL: Self = Self {
        mode: Mode::Label,
        backend: Backend::Redis,
        check: Check::Off,
        has_probes: true,
        has_selector: true,
        adds_condition: false,
        adds_revision: false,
        stay_ready: None,
        replicas: 2,
        has_priorities: false,
        app_grace: USUAL_GRACE,
        app_start: USUAL_START,
    };

    /// The value `gated`.
    pub(super) const GATED: Self =
        Self { mode: Mode::Readiness, adds_condition: true, stay_ready: Some(Services::Proxied), ..Self::USUAL };

    /// Returns every combination of mode, backend, check, probes and selector, and the variants of `gated`. Mode
    /// `readiness` publishes the condition.
    pub(super) fn all() -> Vec<Self> {
        let mut all = vec![Self::USUAL];
        let modes = [Mode::Label, Mode::Readiness, Mode::PlainReadiness, Mode::Gate];
        all = vary(&all, modes, |setup, mode| Self { mode, adds_condition: mode == Mode::Readiness, ..setup });
        all = vary(&all, [Backend::Redis, Backend::Lease], |setup, backend| Self { backend, ..setup });
        all = vary(&all, [Check::Off, Check::Dependency, Check::App, Check::File], |setup, check| Self {
            check,
            ..setup
        });
        all = vary(&all, [true, false], |setup, has_probes| Self { has_probes, ..setup });
        all = vary(&all, [true, false], |setup, has_selector| Self { has_selector, ..setup });

        all.extend([Check::Off, Check::App].map(|check| Self { check, ..Self::GATED }));
        all.push(Self { adds_condition: false, ..Self::GATED });
        all.push(Self { stay_ready: Some(Services::Bypassing), ..Self::GATED });
        all
    }

    /// Returns true if detection reads the pod's status.
    pub(super) fn reads_status(self) -> bool {
        self.mode != Mode::PlainReadiness
    }

    pub(super) const fn publishes_label(self) -> bool {
        matches!(self.mode, Mode::Label | Mode::Readiness)
    }

    pub(super) fn publishes_condition(self) -> bool {
        self.mode == Mode::Gate || self.adds_condition && self.publishes_label()
    }

    /// Returns true if the chart would accept `rolloutHandover`.
    pub(super) fn allows_revision(self) -> bool {
        self.mode != Mode::Label && self.backend == Backend::Redis
    }

    /// Returns true if the leader hands over in a rollout.
    pub(super) fn has_revision(self) -> bool {
        self.adds_revision && self.allows_revision()
    }

    /// Returns true if a leader enters the Service only after a patch of its pod.
    pub(super) const fn needs_patch(self) -> bool {
        matches!(self.mode, Mode::Label | Mode::Gate)
    }

    /// Parses the flags of a sidecar. Each replica replaces the identity, the priority and the revision.
    pub(super) fn config(self) -> Config {
        let mut flags = vec![
            "redleader run --pod-name=pod --pod-namespace=shop --pod-uid=1 --grace=3s".to_owned(),
            format!("--app-detect={APP_PORT} --app-grace={}s", self.usable_grace().as_secs()),
        ];
        let mut add = |words: &str| flags.push(words.to_owned());

        add(match self.backend {
            Backend::Redis => "--lock=job --redis=redis://a,redis://b,redis://c",
            Backend::Lease => "--lease=shop/job",
        });
        add(match self.mode {
            Mode::Label => "--handover-delay=1500ms",
            Mode::Readiness | Mode::PlainReadiness | Mode::Gate => "--handover-delay=3s",
        });
        if self.publishes_label() {
            add("--kube-label=on");
        }
        if self.publishes_condition() {
            add("--kube-condition=on");
        }
        add(match self.check {
            Check::Off => "",
            Check::Dependency => "--app-ready=exec:true",
            Check::App => "--app-ready=http://127.0.0.1:8080/ready",
            Check::File => "--app-ready=file:/run/ready",
        });

        if self.has_probes && !self.reads_status() {
            add(r#"--app-readiness-probe={"httpGet":{"port":8080},"periodSeconds":2}"#);
        }
        if self.has_selector {
            let role = if self.mode == Mode::Label { ",redleader.dev/role=leader" } else { "" };
            add(&format!("--kube-service-selector=app=web{role}"));
        }

        let line = flags.join(" ");
        let cli = parse_from(line.split_whitespace().map(Into::into)).unwrap_or_else(|stop| panic!("{}", stop.text));
        let Command::Run(args) = cli.command else { unreachable!("the subcommand is run") };
        Config::from_args(&args).unwrap_or_else(|err| panic!("{line}: {err}"))
    }

    /// Returns the app grace, which cannot be shorter than the TTL.
    pub(super) fn usable_grace(self) -> Duration {
        self.app_grace.max(self.ttl())
    }

    pub(super) const fn ttl(self) -> Duration {
        match self.backend {
            Backend::Redis => Duration::from_secs(8),
            Backend::Lease => Duration::from_secs(15),
        }
    }
}

fn vary<T: Copy, const N: usize>(setups: &[Setup], values: [T; N], set: impl Fn(Setup, T) -> Setup) -> Vec<Setup> {
    setups.iter().flat_map(|setup| values.map(|value| set(*setup, value))).collect()
}
