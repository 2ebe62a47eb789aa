//! Acquire, extend and release latency of one lock, on healthy or failed nodes, with or without network delay.

use crate::costs;
use crate::numbers::{Taken, table};
use crate::page::Text;
use crate::side::Asked;
use crate::window::{PATIENCE, STEPS, Turn, Window, distance, forget, learn};
use test_support::resp::Client;
use test_support::{Flavour, Server, ServerOptions, Servers, boot_micros, percentile, scale};

/// The contenders, in the order of the columns.
const SIDES: [&str; 4] = ["election", "mutex", "go-redsync", "rslock"];
const COLUMNS: [&str; 4] = ["election", "`Mutex`", "go-redsync", "rslock"];

/// The state of the last node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nodes {
    Healthy,
    OneHung,
    OneDead,
}

/// One row of each table.
struct Row {
    nodes: usize,
    state: Nodes,
    away: u64,
    /// Each contender's latencies for each step.
    sides: Vec<[Taken; 3]>,
}

pub fn nearby() -> Text {
    let rows = [3, 5].map(|count| {
        let mut servers = Servers::of(Flavour::Redis70, count);
        learn(&servers.addresses());
        row(&mut servers, Nodes::Healthy, 0)
    });
    let body = format!(
        "\
Each contender uses its own uncontended lock, with a TTL of 8 s and otherwise default settings.
Times are milliseconds.

- *election* is the library's `Elector`, with fencing token and quarantine.
  Its times are the `elapsed_ms` values in its log, from the first request until a quorum decides the result.
  A release lasts until every node has replied or timed out.
- *`Mutex`* is the library's Redsync-compatible lock.
  Its times, and those of the other libraries, are the duration of the call.
- Every contender pauses for 20 ms before each extend.
{}{}",
        tables(&rows),
        costs::measure(&SIDES, &COLUMNS)
    );
    let [ours, mutex, theirs] = [0, 1, 2].map(|side| [0, 1].map(|step| rows[0].sides[side][step].median()));
    let headline = format!(
        "On 3 local nodes, an election acquires a lock in {} ms and extends it in {} ms. The library's `Mutex` takes \
         {} and {} ms, and go-redsync takes {} and {} ms.",
        ours[0], ours[1], mutex[0], mutex[1], theirs[0], theirs[1]
    );
    Text { title: "Lock latency", headline, body }
}

pub fn far_or_broken() -> Text {
    let own = proxy_alone(&Server::start(Flavour::Redis70, ServerOptions::new()));
    let mut servers = Servers::of(Flavour::Redis70, 3);
    learn(&servers.addresses());
    // The dead node is not restarted, so its row is the last.
    let cases = [(Nodes::Healthy, 1), (Nodes::Healthy, 20), (Nodes::OneHung, 0), (Nodes::OneDead, 0)];
    let rows = cases.map(|(state, away)| {
        println!("{state:?}, {away} ms away");
        row(&mut servers, state, away)
    });
    let body = format!(
        "\
The contenders and settings are the same as in [Lock latency](#lock-latency).
Times are milliseconds.

- *delay* is the round-trip time that a proxy adds to each request.
  The proxy's own overhead is {:.0} µs, and the rows with 0 ms use no proxy.
- A *hung* node accepts connections but never replies, and a *dead* node rejects connections.
- With a delay of 20 ms, every contender pauses for 60 ms before each extend.
{}",
        own * 1000.0,
        tables(&rows)
    );
    let [ours, theirs] = [0, 2].map(|side| rows[0].sides[side][0].median());
    let headline =
        format!("With 1 ms of delay, an election acquires a lock in {ours} ms, and go-redsync in {theirs} ms.");
    Text { title: "Remote or failed Redis nodes", headline, body }
}

fn row(servers: &mut Servers, state: Nodes, away: u64) -> Row {
    let last = servers.len() - 1;
    if state == Nodes::OneDead {
        servers[last].kill();
    }
    // A dead node gets no proxy, so connections to it are refused.
    let (addresses, _proxy) = distance(servers, servers.len() - usize::from(state == Nodes::OneDead), away);
    // Extend far more often than in production, to collect samples quickly.
    let turn = if away > 10 { Turn { length: 600, rest: 60_000 } } else { Turn { length: 400, rest: 20_000 } };
    let mut contest: Vec<Window> = SIDES.iter().map(|name| Window::new(name, &addresses, turn)).collect();
    if state == Nodes::OneHung {
        servers[last].stop();
    }
    let sound = if state == Nodes::Healthy { &servers[..] } else { &servers[..last] };
    let turns = match (state, away) {
        (Nodes::Healthy, 0) => scale().pick(15, 50),
        (Nodes::Healthy, 1..10) => scale().pick(5, 50),
        (Nodes::Healthy, _) => scale().pick(3, 30),
        (Nodes::OneHung | Nodes::OneDead, _) => scale().pick(2, 20),
    };
    for turn in 0..turns {
        // Rotate the order, because the position in a turn affects the result.
        for place in 0..contest.len() {
            let at = (turn + place) % contest.len();
            contest[at].measure(sound, servers.len() / 2 + 1);
        }
    }
    let sides = contest.into_iter().map(|window| window.steps).collect();
    if state == Nodes::OneHung {
        servers[last].cont();
        forget(&servers[last], &SIDES);
    }
    Row { nodes: servers.len(), state, away, sides }
}

/// Returns the round-trip overhead of the proxy without a delay, in milliseconds.
fn proxy_alone(server: &Server) -> f64 {
    let proxy = Asked::start("contender", &["proxy", "0", &server.address()].map(str::to_owned));
    let through = proxy.line(PATIENCE).expect("the proxy prints its address");
    let mut ways = [server.address(), through].map(|way| (Client::tcp(&way, PATIENCE).unwrap(), Vec::new()));
    for _ in 0..2000 {
        for (client, took) in &mut ways {
            let began = boot_micros();
            client.call(&["PING"]).unwrap();
            took.push((boot_micros() - began) as f64 / 1000.0);
        }
    }
    let [direct, through] = ways.map(|(_, took)| percentile(&took, 50).unwrap());
    through - direct
}

/// Returns one table for each step.
fn tables(rows: &[Row]) -> String {
    let mut body = String::new();
    for place in 0..STEPS.len() {
        let head =
            [&["nodes", "delay"][..], &COLUMNS, &["election : go-redsync", "`Mutex` : fastest other", "samples"]]
                .concat();
        let lines: Vec<Vec<String>> = rows
            .iter()
            .map(|row| {
                let state = match row.state {
                    Nodes::Healthy => "",
                    Nodes::OneHung => ", one hung",
                    Nodes::OneDead => ", one dead",
                };
                let taken: Vec<&Taken> = row.sides.iter().map(|side| &side[place]).collect();
                let mut line = vec![format!("{}{state}", row.nodes), format!("{} ms", row.away)];
                line.extend(taken.iter().map(|taken| taken.summary()));
                line.push(taken[0].ratio_to(&taken[2..3]));
                line.push(taken[1].ratio_to(&taken[2..]));
                let counts = taken.iter().map(|taken| taken.samples.len()).filter(|count| *count > 0);
                line.push(format!("{} to {}", counts.clone().min().unwrap_or(0), counts.max().unwrap_or(0)));
                line
            })
            .collect();
        body += &format!("\n### {}\n\n{}", ["Acquire", "Extend", "Release"][place], table(&head, &lines));
    }
    body
}
