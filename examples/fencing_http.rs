//! Fences the writes to an HTTP service, so that it rejects late writes from a former leader.
//!
//!     cargo run --example fencing_http -- serve 127.0.0.1:8080
//!     cargo run --example fencing_http -- write NODES IDENTITY http://127.0.0.1:8080/account [THINK]
//!
//! The service stores the largest fencing token under the same mutex as the data, and responds with 412 to a smaller
//! one. THINK is the delay before each write. To see a rejection, pause the leader with SIGSTOP during that delay, wait
//! until its successor has written, and send SIGCONT.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use redleader::Nodes;
use redleader::election::Elector;
use redleader::election::timing::TimingConfig;

/// The request header that carries the fencing token.
const TOKEN: &str = "fencing-token";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["serve", address] => serve(address).await,
        ["write", nodes, identity, url] => write(nodes, identity, url, 0.5).await,
        ["write", nodes, identity, url, think] => write(nodes, identity, url, think.parse()?).await,
        _ => Err("usage: fencing_http serve ADDRESS | write NODES IDENTITY URL [THINK]".into()),
    }
}

/// The data, and the largest token that has written to it.
#[derive(Default)]
struct Account {
    balance: i64,
    token: u64,
}

async fn serve(address: &str) -> Result<(), Box<dyn Error>> {
    let account = Arc::new(Mutex::new(Account::default()));
    let routes = Router::new().route("/account", get(show).put(add)).with_state(account);
    let listener = tokio::net::TcpListener::bind(address).await?;
    println!("serving");
    Ok(axum::serve(listener, routes).await?)
}

async fn show(State(account): State<Arc<Mutex<Account>>>) -> String {
    let account = account.lock().expect("nothing panics while it is locked");
    format!("{} {}", account.balance, account.token)
}

async fn add(State(account): State<Arc<Mutex<Account>>>, headers: HeaderMap, body: String) -> StatusCode {
    let token = headers.get(TOKEN).and_then(|token| token.to_str().ok()?.parse::<u64>().ok());
    let (Some(token), Ok(amount)) = (token, body.parse::<i64>()) else { return StatusCode::BAD_REQUEST };
    let mut account = account.lock().expect("nothing panics while it is locked");
    if token < account.token {
        return StatusCode::PRECONDITION_FAILED;
    }
    account.token = token;
    account.balance += amount;
    StatusCode::NO_CONTENT
}

async fn write(nodes: &str, identity: &str, url: &str, think: f64) -> Result<(), Box<dyn Error>> {
    let nodes = Nodes::new(nodes.split(','))?;
    let timing = TimingConfig::with_ttl(Duration::from_secs(1));
    let elector = Elector::on("fencing-http", &nodes).identity(identity).timing(timing).start()?;
    tokio::select! {
        never = elector.lead(|token| work(url.to_owned(), token, Duration::from_secs_f64(think))) => never?,
        stopped = tokio::signal::ctrl_c() => stopped?,
    }
    elector.shutdown().await?;
    Ok(())
}

/// Writes in a loop, with a delay before each write.
async fn work(url: String, token: u64, think: Duration) {
    // The default agent would send even a loopback request to the proxy in `http_proxy`.
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    loop {
        println!("thinking under token {token}");
        let url = url.clone();
        let agent = agent.clone();
        // A spawned task outlives the leadership, like a request that is already in flight.
        let write = tokio::spawn(async move {
            pause(think).await;
            let put = move || agent.put(&url).header(TOKEN, token.to_string()).send("1");
            match tokio::task::spawn_blocking(put).await {
                Ok(Ok(_)) => println!("written under token {token}"),
                Ok(Err(ureq::Error::StatusCode(412))) => println!("refused: a later leader than {token} has written"),
                Ok(Err(error)) => println!("failed: {error}"),
                Err(error) => println!("failed: {error}"),
            }
        });
        // The loop continues whatever the result of this write.
        let _ = write.await;
    }
}

/// Simulates slow work.
async fn pause(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}
