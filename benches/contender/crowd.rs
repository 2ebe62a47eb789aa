//! Several candidates that take turns holding one lock. `tests/programs/go-redsync/crowd.go` does the same with
//! go-redsync. Both print `released` and `won`, each with the boot time in microseconds.

use std::future::pending;
use std::time::Duration;

use redleader::clock::{BootTimer, now};
use redleader::election::timing::TimingConfig;
use redleader::{Elector, Nodes};
use tokio::sync::mpsc::{Sender, channel};

use crate::election::newer;
use crate::protocol::{rest, say};

/// Starts `count` candidates, and one more after the first win to replace the previous leader. Each leader holds the
/// lock for `hold`, or forever if that is zero.
pub(crate) async fn run(count: usize, hold: Duration, ttl: Duration, lock: &str, urls: &[&str]) {
    let nodes = Nodes::new(urls).unwrap();
    let (won, mut first) = channel(1);
    let start = |number: usize| {
        let identity = format!("{}-{number}", std::process::id());
        let timing = TimingConfig::with_ttl(ttl);
        let elector = Elector::on(lock, &nodes).identity(&identity).timing(timing).start().unwrap();
        tokio::spawn(campaign(elector, hold, won.clone()));
    };
    (0..count).for_each(start);
    first.recv().await;
    start(count);
    pending().await
}

async fn campaign(elector: Elector, hold: Duration, first: Sender<()>) {
    let (timer, mut token) = (BootTimer::new().unwrap(), 0);
    loop {
        token = newer(&elector, token).await;
        report("won");
        if hold.is_zero() {
            return pending().await;
        }
        // Only the first message is received.
        let _ = first.try_send(());
        rest(&timer, hold).await;
        report("released");
        elector.resign(hold / 2).await.unwrap();
    }
}

fn report(what: &str) {
    say(&format!("{what} {}", now().as_micros()));
}
