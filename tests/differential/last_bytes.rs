//! The end of a message arrives through the leader and through a standby as it does directly, also if its receiver is
//! slow and the leader changes. Many transfers run at a time, because their pauses take seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::scope;

use test_support::{Rng, figure, scale};

use crate::generator::generate_transfer;
use crate::routes::Routes;
use crate::transfer::{Delivery, Latch, Protocol, Run, STEP_LIMIT, Transfer};
use crate::{transfer_app, transfer_client};

/// The number of transfers that share a proxy port and a handover. Each of them runs on all three routes.
const BATCH: usize = 200;
/// The number of requests that may be on their way to the app. A fixed rate would overload the replicas on a busy host.
const STARTING: usize = 9;
/// The number of differences of each kind that a failure shows.
const EXAMPLES: usize = 4;

/// The descriptions of the differences, by the kind of transfer and its route.
type Differences = BTreeMap<String, Vec<String>>;

#[test]
#[ignore = "needs redis"]
fn the_last_bytes_of_slow_transfers_arrive_as_they_do_directly() {
    let mut rng = Rng::seeded("last bytes");
    let rounds = scale().pick(1, 13);
    let ports = [Protocol::Http, Protocol::Tcp].repeat(scale().pick(1, 2));
    for round in 0..rounds {
        let found: Vec<String> = scope(|scope| {
            let start = |&protocol| {
                let batch: Vec<_> = (0..BATCH).map(|_| generate_transfer(&mut rng, protocol)).collect();
                scope.spawn(move || compare(protocol, &batch))
            };
            let threads: Vec<_> = ports.iter().map(start).collect();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).map(summary).collect()
        });
        assert!(found.is_empty(), "the proxy changes transfers in round {round}:\n\n{}", found.join("\n\n"));
        println!("round {round}: no difference");
    }
    let count = rounds * ports.len() * BATCH;
    figure("differential test, last bytes", &format!("{count} exchanges on each route, no difference"));
}

fn compare(protocol: Protocol, transfers: &[Transfer]) -> Differences {
    let new_run = |transfer| Run { transfer, has_head: Latch::new(), app_finished: Latch::new() };
    let runs: Arc<[Run]> = transfers.iter().flat_map(|transfer| [*transfer; 3]).map(new_run).collect();
    let app = transfer_app::start(Arc::clone(&runs));
    let routes = match protocol {
        // A step-down that waited for a paused client would outlast the test's timeout.
        Protocol::Http => Routes::with_successor("http", &app.address(), "1m"),
        // An HTTP/2 call stays open while its end is in the leader's receive buffer.
        Protocol::Tcp => Routes::with_successor("tcp", &app.address(), "2s"),
    };
    let deliveries = perform_all(&runs, &routes);

    let mut found = Differences::new();
    for (transfer, deliveries) in transfers.iter().zip(deliveries.chunks(3)) {
        assert_eq!(deliveries[0], Ok(()), "the direct transfer fails: {transfer:?}");
        for (route, delivery) in routes.proxied().iter().zip(&deliveries[1..]) {
            if let Err(seen) = delivery {
                let title = format!("{protocol:?} port, {} {}", transfer.kind(), route.name);
                found.entry(title).or_default().push(format!("{transfer:?}\n    the receiver got {seen}"));
            }
        }
    }
    // The former leader is alive, and every client has read its last bytes.
    for line in routes.log() {
        let line = line.json.to_string();
        if ["no longer responds", "read none of the last bytes"].iter().any(|text| line.contains(text)) {
            found.entry(format!("{protocol:?} port, untrue log line")).or_default().push(line);
        }
    }
    found
}

/// Performs the runs on the three routes in turn, and hands over once the app has finished all of them.
fn perform_all(runs: &[Run], routes: &Routes) -> Vec<Delivery> {
    let handed_over = &Latch::new();
    let addresses = routes.all().map(|route| route.address);
    scope(|scope| {
        let mut clients = Vec::new();
        for (id, (run, address)) in runs.iter().zip(addresses.iter().cycle()).enumerate() {
            if let Some(earlier) = id.checked_sub(STARTING) {
                runs[earlier].has_head.wait(STEP_LIMIT);
            }
            let address = address.clone();
            clients.push(scope.spawn(move || {
                let delivery = transfer_client::perform(run, id, &address, handed_over);
                // Nobody should wait for a request that has failed before it reached the app.
                run.has_head.set(());
                run.app_finished.set(delivery.clone());
                delivery
            }));
        }
        for run in runs {
            run.app_finished.wait(STEP_LIMIT);
        }
        routes.hand_over();
        handed_over.set(());
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    })
}

fn summary((title, all): (String, Vec<String>)) -> String {
    format!("{title}: {} differences\n  {}", all.len(), all[..all.len().min(EXAMPLES)].join("\n  "))
}
