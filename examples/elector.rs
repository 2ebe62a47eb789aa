//! Shows a handover and a failover between the replicas of this program.
//!
//! Read `election.rs` first. This example adds an identity, a TTL and a graceful shutdown.
//!
//!     cargo run --example elector -- redis://127.0.0.1:7001,redis://127.0.0.1:7002,redis://127.0.0.1:7003 \
//!         [IDENTITY] [TTL]
//!
//! Start it twice. If you stop the leader with Ctrl-C, the standby takes over within milliseconds. After `kill -9`, it
//! takes over when the lock expires.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::time::Duration;

use redleader::Nodes;
use redleader::clock;
use redleader::election::Elector;
use redleader::election::timing::TimingConfig;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let nodes = args.next().unwrap_or_else(|| "redis://127.0.0.1:6379".to_owned());
    let identity = args.next().unwrap_or_else(|| format!("example-{}", std::process::id()));
    let ttl = args.next().map_or(Ok(8.0), |seconds| seconds.parse())?;

    let nodes = Nodes::new(nodes.split(','))?;
    let timing = TimingConfig::with_ttl(Duration::from_secs_f64(ttl));
    let elector = Elector::on("example", &nodes).identity(&identity).timing(timing).start()?;
    println!("{identity} takes part");
    tokio::select! {
        // This never returns, because the replica campaigns again after each leadership.
        never = elector.lead(work) => never?,
        stopped = tokio::signal::ctrl_c() => stopped?,
    }
    elector.shutdown().await?;
    println!("{identity} has left");
    Ok(())
}

/// Does the singleton work. The future is dropped at an `.await` when the leadership ends.
async fn work(token: u64) {
    println!("leading under token {token} at {} ms", clock::now().as_millis());
    let _stopped = Stopped(token);
    loop {
        pause(Duration::from_millis(100)).await;
        println!("working under token {token}");
    }
}

/// A guard that prints the time at which the work is dropped.
struct Stopped(u64);

impl Drop for Stopped {
    fn drop(&mut self) {
        println!("stopped under token {} at {} ms", self.0, clock::now().as_millis());
    }
}

/// Simulates slow work.
async fn pause(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}
