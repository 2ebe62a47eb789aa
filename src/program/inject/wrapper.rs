//! Puts the wrapper into the app's container, as the chart does with `wrap.enabled`.

use std::time::Duration;

use serde_json::{Value, json};

use super::access::TOKEN_VOLUME;
use super::fields::{has, items, push, remove, text};
use super::report::Report;
use super::workload::{INSTALLER, Workload};
use crate::program::config::{Config, ShutdownTimes};

/// The volume to which the installer copies the binary.
pub(super) const VOLUME: &str = "redleader-bin";
const DIRECTORY: &str = "/run/redleader/bin";
const BINARY: &str = "/run/redleader/bin/redleader";

/// The parts of the wrapped container.
pub(super) struct Wrapper<'a> {
    /// The image of redleader.
    pub(super) image: &'a str,
    /// The app's command and arguments.
    pub(super) arguments: Vec<Value>,
    pub(super) env: Vec<Value>,
    pub(super) config: &'a Config,
}

impl Wrapper<'_> {
    /// Changes the new pod.
    pub(super) fn add_to(self, workload: &Workload<'_>, pod: &mut Value, report: &mut Report) {
        check_volume_names(workload, report);
        push(&mut pod["initContainers"], installer(workload, self.image));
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
        let capabilities = &app["securityContext"]["capabilities"];
        if has_capability(capabilities, "SETUID") && !has_capability(capabilities, "KILL") {
            allow_kill(&mut app["securityContext"]["capabilities"]);
        }
    }
}

fn check_volume_names(workload: &Workload<'_>, report: &mut Report) {
    let is_ours = |volume: &&Value| [VOLUME, TOKEN_VOLUME].contains(&text(&volume["name"]));
    for volume in items(&workload.pod["volumes"]).iter().filter(is_ours) {
        report.reject(
            workload.object,
            format!("volumes has the name {}, which redleader needs: rename that volume", text(&volume["name"])),
        );
    }
    if items(&workload.app["volumeMounts"]).iter().any(|mount| text(&mount["mountPath"]).starts_with(DIRECTORY)) {
        report.reject(
            workload.object,
            format!("volumeMounts has the path {DIRECTORY}, which redleader needs: move that mount"),
        );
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
    if workload.pod["securityContext"]["runAsUser"] != 0 {
        installer["securityContext"]["runAsNonRoot"] = true.into();
    } else if workload.pod["securityContext"]["runAsNonRoot"] == true {
        // The pod's other containers override one of the two settings.
        installer["securityContext"]["runAsNonRoot"] = false.into();
    }
    // A CPU limit keeps the QoS class Guaranteed, and satisfies a quota on limits. Pod-level resources cover both.
    let fixed = json!({"cpu": "100m", "memory": "32Mi"});
    let resources = if workload.app["resources"]["limits"]["cpu"].is_null() {
        json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "32Mi"}})
    } else {
        json!({"requests": fixed, "limits": fixed})
    };
    if workload.pod["resources"].as_object().is_none_or(serde_json::Map::is_empty) {
        installer["resources"] = resources;
    }
    installer
}

/// Returns true if a container has one of the runtime's default capabilities. Runtimes apply `ALL` first, then the
/// added names, and then the dropped ones.
fn has_capability(capabilities: &Value, name: &str) -> bool {
    let lists = |list: &str, name: &str| items(&capabilities[list]).iter().any(|item| is_capability(item, name));
    !lists("drop", name) && (lists("add", name) || !lists("drop", "ALL"))
}

fn is_capability(item: &Value, name: &str) -> bool {
    let given = text(item).to_uppercase();
    given.strip_prefix("CAP_").unwrap_or(&given) == name
}

fn allow_kill(capabilities: &mut Value) {
    if let Some(dropped) = capabilities["drop"].as_array_mut() {
        dropped.retain(|item| !is_capability(item, "KILL"));
    }
    if !has(&capabilities["add"], "KILL") {
        push(&mut capabilities["add"], "KILL".into());
    }
}
