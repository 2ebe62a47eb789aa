//! Holds a lock for longer than its TTL, by extending it until the work is done.
//!
//!     cargo run --example held_task -- redis://127.0.0.1:7001,redis://127.0.0.1:7002,redis://127.0.0.1:7003 [SECONDS]
//!
//! Two tasks of 10 s each acquire the same lock, whose TTL is 8 s. The second starts when the first has finished.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::time::Duration;

use redleader::Nodes;
use redleader::clock;
use redleader::redsync::{Options, Redsync};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let nodes = args.next().unwrap_or_else(|| "redis://127.0.0.1:6379".to_owned());
    let seconds = args.next().map_or(Ok(10.0), |seconds| seconds.parse())?;

    let nodes = Nodes::new(nodes.split(','))?;
    let redsync = Redsync::on(&nodes)?;
    let time = Duration::from_secs_f64(seconds);
    tokio::try_join!(task("first", &redsync, time), task("second", &redsync, time))?;
    Ok(())
}

async fn task(name: &str, redsync: &Redsync, time: Duration) -> Result<(), Box<dyn Error>> {
    let holder = redsync.lock("held-task", Options::new().tries(100)).await?;
    println!("{name} starts at {} ms", clock::now().as_millis());
    // `run` releases the lock afterwards, and cancels the work if the lock is lost.
    holder
        .run(async {
            work(time).await;
            println!("{name} ends at {} ms", clock::now().as_millis());
        })
        .await?;
    Ok(())
}

/// Simulates the work that needs the lock.
async fn work(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}
