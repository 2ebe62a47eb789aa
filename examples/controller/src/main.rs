//! A kube-rs controller that reconciles only while it leads: `leader-controller LEASE [IDENTITY]`.
//!
//! It annotates each ConfigMap that has the label `example.com/managed` with the leader's fencing token.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, ResourceExt as _};
use redleader::Elector;
use redleader::election::{Token, default_identity};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

const TOKEN: &str = "example.com/fencing-token";

struct Context {
    config_maps: Api<ConfigMap>,
    token: Token,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let lease = arguments.next().ok_or("usage: leader-controller LEASE [IDENTITY]")?;
    let identity = arguments.next().unwrap_or_else(default_identity);
    let config_maps = Api::default_namespaced(Client::try_default().await?);
    let mut sigterm = signal(SignalKind::terminate())?;

    let elector = Elector::on_lease(&lease).identity(&identity).start()?;
    tokio::select! {
        ended = elector.lead(|token| control(Context { config_maps: config_maps.clone(), token })) => ended?,
        _ = sigterm.recv() => {}
    }
    // Release the Lease, so that the next replica does not have to wait for the TTL.
    Ok(elector.shutdown().await?)
}

/// Runs the controller for one leadership. Dropping this future also cancels the reconciliations in progress.
async fn control(context: Context) {
    println!("leading with token {}", context.token);
    Controller::new(context.config_maps.clone(), watcher::Config::default().labels("example.com/managed"))
        .run(reconcile, |_, _, _| Action::requeue(Duration::from_secs(1)), Arc::new(context))
        .for_each(async |result| {
            if let Err(error) = result {
                eprintln!("{error}");
            }
        })
        .await;
}

async fn reconcile(config_map: Arc<ConfigMap>, context: Arc<Context>) -> Result<Action, kube::Error> {
    let written = config_map.annotations().get(TOKEN).and_then(|token| token.parse::<Token>().ok());
    if written < Some(context.token) {
        // With the version as a precondition, a former leader's late write cannot overwrite its successor's.
        let patch = json!({"metadata": {
            "resourceVersion": config_map.resource_version(),
            "annotations": {TOKEN: context.token.to_string()},
        }});
        context.config_maps.patch(&config_map.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
        println!("reconciled {} with token {}", config_map.name_any(), context.token);
    }
    Ok(Action::await_change())
}
