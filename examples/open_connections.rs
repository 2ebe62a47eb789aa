//! A server that closes its open connections when its replica stops leading.
//!
//!     cargo run --example open_connections -- 0.0.0.0:8080 $REDLEADER_URL
//!
//! A Service or load balancer chooses a pod for each connection, and not for each request, so a keep-alive connection
//! would stay with the former leader. This server therefore follows the sidecar's event stream, and shuts down
//! gracefully and restarts at each change. Open connections close after the response in flight (`Connection: close` in
//! HTTP/1.1, GOAWAY in HTTP/2), and a standby rejects the requests that still reach it.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONNECTION;
use tokio::sync::watch;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(address), Some(redleader)) = (args.next(), args.next()) else {
        return Err("usage: open_connections ADDRESS URL".into());
    };
    let leader = Router::new().fallback(async || "done by the leader\n");
    let standby =
        Router::new().fallback(async || (StatusCode::SERVICE_UNAVAILABLE, [(CONNECTION, "close")], "standby\n"));

    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let (sender, mut leading) = watch::channel(false);
    std::thread::spawn(move || follow(&redleader, &sender));
    loop {
        let leads = *leading.borrow_and_update();
        println!("{}", if leads { "leading" } else { "standby" });
        let routes = if leads { leader.clone() } else { standby.clone() };
        let mut end = leading.clone();
        let serve = axum::serve(tokio::net::TcpListener::from_std(listener.try_clone()?)?, routes)
            .with_graceful_shutdown(async move { drop(end.wait_for(|now| *now != leads).await) });
        // Responses in flight can finish while the next server accepts connections.
        tokio::spawn(async move { serve.await });
        leading.wait_for(|now| *now != leads).await?;
    }
}

/// Follows the sidecar's event stream. While the stream is disconnected, this replica counts as a standby.
fn follow(redleader: &str, leading: &watch::Sender<bool>) {
    // The default agent would send even a loopback request to the proxy in `http_proxy`.
    let sidecar = ureq::Agent::config_builder().proxy(None).build().new_agent();
    loop {
        if let Ok(answer) = sidecar.get(format!("{redleader}/leader/stream?for=0s")).call() {
            for line in BufReader::new(answer.into_body().into_reader()).lines().map_while(Result::ok) {
                if let Some(report) = line.strip_prefix("data:") {
                    let report: serde_json::Value = serde_json::from_str(report).unwrap_or_default();
                    leading.send_if_modified(|now| std::mem::replace(now, report["leading"] == true) != *now);
                }
            }
        }
        leading.send_if_modified(std::mem::take);
        std::thread::park_timeout(Duration::from_millis(100));
    }
}
