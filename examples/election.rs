//! Elects a leader among the replicas of this program. Only the leader does the work.
//!
//! Start here for leader election. `elector.rs` adds a graceful shutdown, and `lock.rs` takes a plain lock.
//!
//!     cargo run --example election -- redis://127.0.0.1:7001 redis://127.0.0.1:7002 redis://127.0.0.1:7003
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::time::Duration;

use redleader::{Elector, Nodes};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // redleader reports its errors, such as a wrong password, through `tracing`.
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();

    let nodes = Nodes::new(std::env::args().skip(1))?;
    let elector = Elector::on("nightly-report", &nodes).start()?;

    // The closure runs only on the leader, once per leadership. Its future is dropped when the leadership ends.
    elector.lead(report).await?;
    Ok(())
}

/// Does the singleton work. Send the fencing token with every write, so that the data store can reject a late one.
async fn report(token: u64) {
    let mut minutes = tokio::time::interval(Duration::from_secs(60));
    loop {
        minutes.tick().await;
        println!("reporting under token {token}");
    }
}
