//! Uses a distributed lock, so that the replicas of this program do their work one at a time.
//!
//! Start here for locks. `basic_lock.rs` uses a `Mutex` as in go-redsync, and `election.rs` elects a leader.
//!
//!     cargo run --example lock -- redis://127.0.0.1:7001 redis://127.0.0.1:7002 redis://127.0.0.1:7003
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use redleader::Nodes;
use redleader::redsync::{Options, Redsync};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let nodes = Nodes::new(std::env::args().skip(1))?;
    let redsync = Redsync::on(&nodes)?;

    // This waits for the lock, extends it while the work runs, and then releases it.
    let holder = redsync.lock("nightly-report", Options::new().tries(100)).await?;
    holder.run(async { println!("writing the report") }).await?;
    Ok(())
}
