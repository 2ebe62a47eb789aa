//! Fences the writes to a PostgreSQL row, so that late writes from a former leader are rejected.
//!
//!     cargo run --example fencing_postgres -- NODES IDENTITY "host=localhost user=postgres" [THINK]
//!
//! The row stores the largest fencing token, and every update has the condition `token <= $1`. THINK is the delay
//! before each write. To see a rejection, pause the leader with SIGSTOP during that delay, wait until its successor has
//! written, and send SIGCONT.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use redleader::Nodes;
use redleader::election::Elector;
use redleader::election::timing::TimingConfig;
use tokio_postgres::{Client, NoTls};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [nodes, identity, database, rest @ ..] = args.as_slice() else {
        return Err("usage: fencing_postgres NODES IDENTITY DATABASE [THINK]".into());
    };
    let think = rest.first().map_or(Ok(0.5), |seconds| seconds.parse())?;
    let account = Arc::new(Account::open(database).await?);

    let nodes = Nodes::new(nodes.split(','))?;
    let timing = TimingConfig::with_ttl(Duration::from_secs(1));
    let elector = Elector::on("fencing-postgres", &nodes).identity(identity).timing(timing).start()?;
    tokio::select! {
        never = elector.lead(|token| work(Arc::clone(&account), token, Duration::from_secs_f64(think))) => never?,
        stopped = tokio::signal::ctrl_c() => stopped?,
    }
    elector.shutdown().await?;
    Ok(())
}

/// Writes in a loop, with a delay before each write.
async fn work(account: Arc<Account>, token: u64, think: Duration) {
    loop {
        println!("thinking under token {token}");
        let account = Arc::clone(&account);
        // A spawned task outlives the leadership, like a request that is already in flight.
        let write = tokio::spawn(async move {
            pause(think).await;
            match account.add(token, 1).await {
                Ok(true) => println!("written under token {token}"),
                Ok(false) => println!("refused: a later leader than {token} has written"),
                Err(error) => println!("failed: {error}"),
            }
        });
        // The loop continues whatever the result of this write.
        let _ = write.await;
    }
}

/// The data store that the leader writes to.
struct Account(Client);

impl Account {
    async fn open(database: &str) -> Result<Self, tokio_postgres::Error> {
        let (client, connection) = tokio_postgres::connect(database, NoTls).await?;
        tokio::spawn(connection);
        client
            .batch_execute(
                "CREATE TABLE IF NOT EXISTS account (name text PRIMARY KEY, balance bigint NOT NULL, token bigint NOT NULL);
                 INSERT INTO account VALUES ('main', 0, 0) ON CONFLICT DO NOTHING;",
            )
            .await?;
        Ok(Self(client))
    }

    /// Returns false, and changes nothing, if a leader with a larger token has already written.
    async fn add(&self, token: u64, amount: i64) -> Result<bool, tokio_postgres::Error> {
        // A token is below 2^53, so it fits a bigint.
        let token = token.cast_signed();
        let statement = "UPDATE account SET balance = balance + $2, token = $1 WHERE name = 'main' AND token <= $1";
        Ok(self.0.execute(statement, &[&token, &amount]).await? == 1)
    }
}

/// Simulates slow work.
async fn pause(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}
