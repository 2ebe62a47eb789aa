//! Puts the wrapper into the app's container, as the chart does with `wrap.enabled`.

use std::time::Duration;

use k8s_openapi::api::core::v1::Capabilities;
use serde_json::{Value, json};

use super::access::TOKEN_VOLUME;
use super::edit::{push, remove};
use super::object::items;
use super::redis_secret::{SECRET_DIRECTORY, SECRET_VOLUME};
use super::report::Report;
use super::workload::{INSTALLER, Workload};
use crate::program::config::{Config, InjectConfig, ShutdownTimes};

/// The volume to which the installer copies the binary.
pub(super) const VOLUME: &str = "redleader-bin";
const DIRECTORY: &str = "/run/redleader/bin";
const BINARY: &str = "/run/redleader/bin/redleader";

/// The parts of the wrapped container.
pub(super) struct Wrapper<'a> {
    pub(super) inject: &'a InjectConfig,
    /// The app's command and arguments.
    pub(super) arguments: Vec<String>,
    pub(super) env: Vec<Value>,
    pub(super) config: &'a Config,
}

impl Wrapper<'_> {
    /// Changes the new pod.
    pub(super) fn add_to(self, workload: &Workload<'_>, pod: &mut Value, report: &mut Report) {
        check_volume_names(workload, self.inject, report);
        push(&mut pod["initContainers"], installer(workload, &self.inject.image));
        push(&mut pod["volumes"], json!({"name": VOLUME, "emptyDir": {"sizeLimit": "32Mi"}}));
        pod["terminationGracePeriodSeconds"] = grace_period(self.config).into();

        let has_proxy = self.config.proxy.is_some();
        let app = &mut pod["containers"][workload.app_position];
        app["command"] = json!([BINARY, "run", "--"]);
        app["args"] = self.arguments.into();
        app["env"] = self.env.into();
        push(&mut app["volumeMounts"], json!({"name": VOLUME, "mountPath": DIRECTORY, "readOnly": true}));

        app["startupProbe"] = probe("/livez", 1, 1, 60);
        app["livenessProbe"] = probe("/livez", 5, 2, 3);
        remove(app, "readinessProbe");

        let mut drain = vec![BINARY, "drain"];
        if has_proxy {
            app["readinessProbe"] = probe("/routez", 1, 1, 1);
            drain.push("--handover");
        }
        app["lifecycle"] = json!({"preStop": {"exec": {"command": drain}}});

        // The app may change its user, and the wrapper must still be able to kill it.
        let capabilities = workload.app().security_context.as_ref().and_then(|it| it.capabilities.as_ref());
        if let Some(capabilities) =
            capabilities.filter(|it| has_capability(it, "SETUID") && !has_capability(it, "KILL"))
        {
            app["securityContext"]["capabilities"] = json!(with_kill(capabilities));
            report.mention("the app's container gets the capability KILL");
        }
    }
}

fn check_volume_names(workload: &Workload<'_>, inject: &InjectConfig, report: &mut Report) {
    let mut names = vec![VOLUME, TOKEN_VOLUME];
    let mut directories = vec![DIRECTORY];
    if inject.redis_secret.is_some() {
        names.push(SECRET_VOLUME);
        directories.push(SECRET_DIRECTORY);
    }
    for volume in items(&workload.pod.volumes).iter().filter(|volume| names.contains(&volume.name.as_str())) {
        let problem = format!("volumes has the name {}, which redleader needs", volume.name);
        report.reject(workload.object, format!("{problem}: rename that volume"));
    }
    for directory in directories {
        if items(&workload.app().volume_mounts).iter().any(|mount| mount.mount_path.starts_with(directory)) {
            let problem = format!("volumeMounts has the path {directory}, which redleader needs");
            report.reject(workload.object, format!("{problem}: move that mount"));
        }
    }
}

fn probe(path: &str, period: u32, timeout: u32, threshold: u32) -> Value {
    let get = json!({"path": path, "port": "redleader"});
    json!({"httpGet": get, "periodSeconds": period, "timeoutSeconds": timeout, "failureThreshold": threshold})
}

/// Returns the seconds that the `preStop` hook and the wrapper's shutdown can take together.
fn grace_period(config: &Config) -> u64 {
    let times = ShutdownTimes::new(config, true);
    let handover = if config.proxy.is_some() { times.step_down } else { Duration::ZERO };
    let total = handover.max(config.routing_delay) + times.stops_within;
    total.as_secs() + u64::from(total.subsec_nanos() > 0)
}

/// Returns the init container that copies the binary. It passes Pod Security `restricted` whatever the pod sets.
fn installer(workload: &Workload<'_>, image: &str) -> Value {
    let mut installer = json!({
        "name": INSTALLER,
        "image": image,
        "args": ["install", DIRECTORY],
        "volumeMounts": [{"name": VOLUME, "mountPath": DIRECTORY}],
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    });

    let context = workload.pod.security_context.clone().unwrap_or_default();
    if context.run_as_user != Some(0) {
        installer["securityContext"]["runAsNonRoot"] = true.into();
    } else if context.run_as_non_root == Some(true) {
        // The pod's other containers override one of the two settings.
        installer["securityContext"]["runAsNonRoot"] = false.into();
    }

    // The app's CPU and memory pass every LimitRange and quota that the app passes, and keep its QoS class. An init
    // container runs before the app, so they add nothing to the pod's request.
    let resources = workload.app().resources.clone().unwrap_or_default();
    for (field, amounts) in [("requests", resources.requests), ("limits", resources.limits)] {
        for (resource, amount) in amounts.into_iter().flatten().filter(|(it, _)| it == "cpu" || it == "memory") {
            installer["resources"][field][resource] = amount.0.into();
        }
    }
    installer
}

/// Returns true if a container has one of the runtime's default capabilities. Runtimes apply `ALL` first, then the
/// added names, and then the dropped ones.
fn has_capability(capabilities: &Capabilities, name: &str) -> bool {
    let lists = |list: &Option<Vec<String>>, name: &str| items(list).iter().any(|item| is_capability(item, name));
    !lists(&capabilities.drop, name) && (lists(&capabilities.add, name) || !lists(&capabilities.drop, "ALL"))
}

fn is_capability(item: &str, name: &str) -> bool {
    let given = item.to_uppercase();
    given.trim_prefix("CAP_") == name
}

fn with_kill(capabilities: &Capabilities) -> Capabilities {
    let mut capabilities = capabilities.clone();
    if let Some(dropped) = &mut capabilities.drop {
        dropped.retain(|item| !is_capability(item, "KILL"));
    }
    let added = capabilities.add.get_or_insert_default();
    if !added.iter().any(|item| item == "KILL") {
        added.push("KILL".to_owned());
    }
    capabilities
}
