//! A comparison of the release binary's proxy with HAProxy. Both take turns in front of the same app.

use crate::numbers::{number_of_runs, short, table};
use crate::page::Text;
use crate::proxies::{BODY, Haproxy, Path, Program, Protocol, Proxies, Role, Route, version};
use crate::wrk::{Reuse, Traffic, pin, two_cpus};
use test_support::{Port, percentile, scale};

const CONNECTIONS: u32 = 32;
/// The duration of one run.
const SECONDS: u64 = 2;
/// The compared paths from the client to the app.
const PATHS: [(Path, Reuse); 4] = [
    (Path(Protocol::Http, Role::Leader), Reuse::KeepAlive),
    (Path(Protocol::Http, Role::Leader), Reuse::Never),
    (Path(Protocol::Http, Role::Standby), Reuse::KeepAlive),
    (Path(Protocol::Tcp, Role::Leader), Reuse::KeepAlive),
];

/// A route to the app, and its results so far.
struct Contender {
    route: Route,
    reuse: Reuse,
    runs: Vec<Run>,
}

/// The results of one throughput run and one latency run.
struct Run {
    per_second: f64,
    cpu_us: f64,
    cores: f64,
    latency_us: f64,
}

impl Contender {
    const fn new(route: Route, reuse: Reuse) -> Self {
        Self { route, reuse, runs: Vec::new() }
    }

    /// Adds one run. `direct_us` is the latency without a proxy, which is subtracted.
    fn take_turn(&mut self, [app_cpu, proxy_cpu]: [u32; 2], direct_us: f64) {
        let traffic = |connections| Traffic { path: "/", upload: 0, connections, reuse: self.reuse, seconds: SECONDS };
        let before = self.route.busy_us();
        let full = traffic(CONNECTIONS).send(&self.route.address, app_cpu);
        let spent_us = self.route.busy_us() - before;
        // On the app's CPU, only proxied requests would wake another CPU. That cost is the same for every proxy, and
        // would pull the ratio towards 1.
        let single = traffic(1).send(&self.route.address, proxy_cpu);
        self.runs.push(Run {
            per_second: full.requests * 1e6 / full.duration_us,
            cpu_us: spent_us / full.requests,
            cores: spent_us / full.duration_us,
            latency_us: single.p50_us - direct_us,
        });
    }

    fn median(&self, figure: Figure) -> f64 {
        percentile(&self.runs.iter().map(figure).collect::<Vec<_>>(), 50).unwrap()
    }
}

type Figure = fn(&Run) -> f64;

pub fn measure() -> Text {
    let cpus @ [app_cpu, proxy_cpu] = two_cpus();
    let respond = format!("http-request return status 200 content-type text/plain string \"{BODY}\"");
    let second_port = Port::claim();
    let app = Haproxy::start(&["mode http", &format!("bind {}", second_port.address()), &respond]);
    pin(app.process.pid(), app_cpu);
    let proxies = Proxies::start([&app.port, &second_port], proxy_cpu);

    let contender = |program, (path, reuse)| Contender::new(proxies.route(program, path), reuse);
    let mut direct = Contender::new(Route { address: app.port.address(), pids: Vec::new() }, Reuse::KeepAlive);
    let mut pairs = PATHS.map(|path| [Program::Redleader, Program::Haproxy].map(|program| contender(program, path)));

    let runs = number_of_runs(scale().pick(5, 25));
    for turn in 0..runs {
        direct.take_turn(cpus, 0.0);
        for pair in &mut pairs {
            // Alternate the order, because the host's load may differ for the side that runs first.
            for at in [turn % 2, 1 - turn % 2] {
                pair[at].take_turn(cpus, direct.runs[turn].latency_us);
            }
        }
    }
    proxies.assert_same_leaders();
    Text { title: "Comparison with HAProxy", headline: headline(&pairs[0]), body: body(&direct, &pairs) }
}

fn headline([ours, theirs]: &[Contender; 2]) -> String {
    let [rate, latency]: [Figure; 2] = [|run| run.per_second, |run| run.latency_us];
    format!(
        "On the leader, the proxy serves {:.0} requests per second and adds {:.0} µs of latency. \
         That is {:.2} times HAProxy's throughput and {:.2} times its added latency.",
        ours.median(rate),
        ours.median(latency),
        ours.median(rate) / theirs.median(rate),
        ours.median(latency) / theirs.median(latency)
    )
}

/// Formats one figure for all paths: both medians, their ratio, and the range of the ratios of single runs.
fn compared(pairs: &[[Contender; 2]], figure: Figure) -> String {
    let line = |((path, reuse), [ours, theirs]): ((Path, Reuse), &[Contender; 2])| {
        let ratios = || ours.runs.iter().zip(&theirs.runs).map(|(ours, theirs)| figure(ours) / figure(theirs));
        let range = format!("{:.2} to {:.2}", ratios().fold(f64::MAX, f64::min), ratios().fold(f64::MIN, f64::max));
        let (ours, theirs) = (ours.median(figure), theirs.median(figure));
        vec![format!("{path}{}", reuse.suffix()), short(ours), short(theirs), format!("{:.2}", ours / theirs), range]
    };
    let lines: Vec<_> = PATHS.into_iter().zip(pairs).map(line).collect();
    table(&["path", "redleader", "HAProxy", "ratio", "ratio in single runs"], &lines)
}

fn body(direct: &Contender, pairs: &[[Contender; 2]]) -> String {
    let [our_cores, their_cores] = pairs[0].each_ref().map(|contender| contender.median(|run| run.cores));
    format!(
        "\
The static release binary and HAProxy {haproxy} forward GET requests from wrk {wrk} to the same app, over loopback.
The congestion control is CUBIC, which the route sets in a network namespace of the benchmark.
The app is another HAProxy, which responds with a body of {bytes} bytes.
All proxies are pinned to one core, and the app to another.
Each figure is the median of {runs} alternating runs of {SECONDS} s, in which no request failed.

- HAProxy has `nbthread 1`, timeouts and otherwise default settings.
  In `mode http`, it also has `option forwardfor` and sets a token header.
- With *no keep-alive*, wrk sends `Connection: close` and opens a new connection for each request.
- A *standby* keeps one connection to the leader for each client.
  wrk keeps these busy; a client that pauses between requests needs one more round trip for each.
  It is compared with a chain of two HAProxy processes.
  The figures include both hops.

### Throughput

The table shows requests per second with {CONNECTIONS} connections.
Here, a ratio above 1 means that redleader is faster.
wrk shares the app's core, and reaches {direct_rate:.0} requests per second without a proxy.
In the first row, redleader uses {our_cores:.2} cores and HAProxy {their_cores:.2}.
A proxy that uses much less than one core is limited by wrk and the app.

{throughput}
### Added latency

The table shows the p50 latency in µs with one connection, minus the latency without a proxy ({direct_us:.0} µs).
wrk shares the proxies' core, so a request crosses between the cores equally often with and without a proxy.
The client's TCP handshake is not included, and the latency without a proxy is measured with keep-alive.

{latency}
### CPU time per request

The table shows the user and system time of the proxy processes in µs per request, during the throughput runs.

{cpu}",
        haproxy = version("haproxy"),
        wrk = version("wrk"),
        bytes = BODY.len(),
        runs = direct.runs.len(),
        direct_rate = direct.median(|run| run.per_second),
        direct_us = direct.median(|run| run.latency_us),
        throughput = compared(pairs, |run| run.per_second),
        latency = compared(pairs, |run| run.latency_us),
        cpu = compared(pairs, |run| run.cpu_us),
    )
}
