//! Fences the writes to a Redis server, so that late writes from a former leader are rejected.
//!
//!     cargo run --example fencing_redis -- NODES IDENTITY redis://localhost:6379 [THINK]
//!
//! DATA is a separate server from the lock's Redis nodes. It stores the fencing token alongside the data, and a script
//! compares the token and writes atomically. THINK is the delay before each write. To see a rejection, pause the leader
//! with SIGSTOP during that delay, wait until its successor has written, and send SIGCONT.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redleader::Nodes;
use redleader::election::Elector;
use redleader::election::timing::TimingConfig;

/// The fenced write. Both keys are declared and share a hash slot, so it also works in Redis Cluster. A token is below
/// 2^53, so Lua compares it exactly. It is stored as the original string, because Lua prints numbers with fewer digits.
const WRITE: &str = "
    local seen = tonumber(redis.call('GET', KEYS[2]) or '0')
    if tonumber(ARGV[1]) < seen then return 0 end
    redis.call('SET', KEYS[2], ARGV[1])
    redis.call('INCRBY', KEYS[1], ARGV[2])
    return 1";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [nodes, identity, data, rest @ ..] = args.as_slice() else {
        return Err("usage: fencing_redis NODES IDENTITY DATA [THINK]".into());
    };
    let think = rest.first().map_or(Ok(0.5), |seconds| seconds.parse())?;
    let data = redis::Client::open(data.as_str())?.get_multiplexed_async_connection().await?;

    let nodes = Nodes::new(nodes.split(','))?;
    let timing = TimingConfig::with_ttl(Duration::from_secs(1));
    let elector = Elector::on("fencing-redis", &nodes).identity(identity).timing(timing).start()?;
    tokio::select! {
        never = elector.lead(|token| work(data.clone(), token, Duration::from_secs_f64(think))) => never?,
        stopped = tokio::signal::ctrl_c() => stopped?,
    }
    elector.shutdown().await?;
    Ok(())
}

/// Writes in a loop, with a delay before each write.
async fn work(data: MultiplexedConnection, token: u64, think: Duration) {
    loop {
        println!("thinking under token {token}");
        let data = data.clone();
        // A spawned task outlives the leadership, like a request that is already in flight.
        let write = tokio::spawn(async move {
            pause(think).await;
            match add(data, token, 1).await {
                Ok(true) => println!("written under token {token}"),
                Ok(false) => println!("refused: a later leader than {token} has written"),
                Err(error) => println!("failed: {error}"),
            }
        });
        // The loop continues whatever the result of this write.
        let _ = write.await;
    }
}

/// Returns false, and changes nothing, if a leader with a larger token has already written.
async fn add(mut data: MultiplexedConnection, token: u64, amount: i64) -> redis::RedisResult<bool> {
    let script = redis::Script::new(WRITE);
    script.key("{account}").key("{account}:token").arg(token).arg(amount).invoke_async(&mut data).await
}

/// Simulates slow work.
async fn pause(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}
