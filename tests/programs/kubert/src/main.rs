//! Holds a Lease with the real kubert, and releases it at SIGTERM: `kubert-elector LEASE`.

use std::time::Duration;

use kube_client::{Api, Client};
use kubert::lease::{ClaimParams, LeaseManager};
use tokio::signal::unix::{SignalKind, signal};

const IDENTITY: &str = "kubert";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let lease = std::env::args().nth(1).ok_or("usage: kubert-elector LEASE")?;
    let mut sigterm = signal(SignalKind::terminate())?;
    let leases = Api::default_namespaced(Client::try_default().await?);
    let params = ClaimParams { lease_duration: Duration::from_secs(15), renew_grace_period: Duration::from_secs(12) };
    let (mut claims, task) = LeaseManager::init(leases, lease).await?.spawn(IDENTITY, params).await?;
    claims.wait_for(|claim| claim.is_current_for(IDENTITY)).await?;
    println!("leading");
    sigterm.recv().await;
    // kubert releases the Lease when the last receiver is dropped.
    drop(claims);
    Ok(task.await??)
}
