//! A comparison of a `tcp` port with that of the last release, which shows the cost of a change to the relay.
//!
//! A shared host's speed varies by a quarter within seconds, which would hide a difference of a few percent. So the
//! runs are short, and each is compared only with the other build's run next to it.

use std::process::Command;

use crate::numbers::{number_of_runs, short, table};
use crate::page::Text;
use crate::process::busy_ms;
use crate::proxies::Haproxy;
use crate::wrk::{pin, two_cpus};
use test_support::{Flavour, Port, Released, Replica, ReplicaOptions, SOON, Servers, percentile, run, scale, setting};

const CONNECTIONS: u32 = 32;

/// A kind of load.
struct Traffic {
    name: &'static str,
    /// The argument with which h2load produces it.
    argument: &'static str,
    /// The number of requests in one run.
    requests: u32,
}

const TRAFFIC: [Traffic; 3] = [
    Traffic { name: "HTTP/1.1, as an ordinary stream", argument: "--h1", requests: 6400 },
    Traffic { name: "HTTP/2, 1 call on each connection", argument: "--max-concurrent-streams=1", requests: 6400 },
    Traffic { name: "HTTP/2, 16 calls on each connection", argument: "--max-concurrent-streams=16", requests: 16_000 },
];

/// A leader with a `tcp` port.
struct Build {
    replica: Replica,
    port: Port,
    _peer: Port,
}

impl Build {
    /// Starts the binary that an environment variable names.
    fn start(variable: &str, servers: &Servers, app: &Port) -> Self {
        let binary = setting(variable).unwrap_or_else(|| panic!("{variable} must name a release build"));
        let port = Port::claim();
        let peer = Port::claim();
        let proxy = format!("tcp:{}={}", port.address(), app.address());
        let options = ReplicaOptions::new(variable, "a", &servers.urls()).binary(binary.into());
        let replica = options.args(["--proxy", &proxy, "--peer-address", &peer.address()]).start();
        replica.wait_elected(1, 3 * SOON);
        Self { replica, port, _peer: peer }
    }
}

/// The result for one kind of load.
struct Comparison {
    /// The median ratio of the pairs' throughputs.
    ratio: f64,
    row: Vec<String>,
}

pub fn measure() -> Text {
    let [app_cpu, proxy_cpu] = two_cpus();
    // HAProxy recognises the HTTP/2 preface.
    let app = Haproxy::start(&[
        "mode http",
        "http-request return status 200 content-type text/plain string \"Hello, world!\"",
    ]);
    let servers = Servers::of(Flavour::Redis70, 3);
    let builds =
        ["REDLEADER_RELEASE_BIN", "REDLEADER_LAST_RELEASE_BIN"].map(|it| Build::start(it, &servers, &app.port));
    pin(app.process.pid(), app_cpu);
    builds.iter().for_each(|build| pin(build.replica.pid(), proxy_cpu));

    let pairs = number_of_runs(scale().pick(200, 1000));
    let comparisons = TRAFFIC.map(|traffic| compare(&builds, &traffic, pairs, app_cpu));
    let lowest = comparisons.iter().map(|comparison| comparison.ratio).fold(f64::INFINITY, f64::min);
    let last = Released::newest().version;
    let head = ["traffic", "requests/s", last, "ratio", "95 % interval", "CPU µs per request", last];
    let body = format!(
        "h2load sends requests over {CONNECTIONS} connections through a leader's `tcp` port, and no request failed.\n\
         The app and the pinning are those of the [comparison with HAProxy](#comparison-with-haproxy).\n\
         This build and redleader {last} take turns in {pairs} pairs of runs of a fraction of a second.\n\
         The ratio is the median of the pairs' ratios, and above 1 means that this build is faster.\n\n{}",
        table(&head, &comparisons.map(|comparison| comparison.row))
    );
    let headline = format!("With HTTP/1.1 and HTTP/2, it has at least {lowest:.2} times the throughput of {last}.");
    Text { title: "Throughput of a TCP port", headline, body }
}

fn compare(builds: &[Build; 2], traffic: &Traffic, pairs: usize, cpu: u32) -> Comparison {
    let busy_before = builds.each_ref().map(|build| busy_ms(build.replica.pid()));
    let mut rates = [Vec::new(), Vec::new()];
    // Alternate the order, because the host's load may differ for the side that runs first.
    for at in (0..pairs).flat_map(|turn| [turn % 2, 1 - turn % 2]) {
        rates[at].push(h2load(&builds[at].port.address(), traffic, cpu));
    }
    let cpu_us = [0, 1].map(|at| {
        let spent_ms = busy_ms(builds[at].replica.pid()) - busy_before[at];
        short(spent_ms as f64 * 1000.0 / (pairs as f64 * f64::from(traffic.requests)))
    });

    let mut ratios: Vec<f64> = rates[0].iter().zip(&rates[1]).map(|(own, last)| own / last).collect();
    ratios.sort_by(f64::total_cmp);
    let ratio = percentile(&ratios, 50).unwrap();
    // The number of pairs below the true median is binomial, with a standard deviation of √pairs / 2.
    let outside = (pairs / 2).saturating_sub((pairs as f64).sqrt().ceil() as usize);
    let interval = format!("{:.3} to {:.3}", ratios[outside], ratios[pairs - 1 - outside]);

    let mut row = vec![traffic.name.to_owned()];
    row.extend(rates.iter().map(|rates| short(percentile(rates, 50).unwrap())));
    row.extend([format!("{ratio:.3}"), interval]);
    row.extend(cpu_us);
    Comparison { ratio, row }
}

/// Returns the requests per second of one run. Panics if a request fails, because a quick error would count too.
fn h2load(address: &str, traffic: &Traffic, cpu: u32) -> f64 {
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", &cpu.to_string(), "h2load", traffic.argument, &format!("--clients={CONNECTIONS}")]);
    command.args([format!("--requests={}", traffic.requests), format!("http://{address}/")]);
    let report = run("h2load", command, SOON).stdout;
    assert!(report.contains(" 0 failed, 0 errored, 0 timeout"), "{report}");
    let rate = report.split(", ").find_map(|part| part.strip_suffix(" req/s")?.parse().ok());
    rate.filter(|rate| *rate > 0.0).unwrap_or_else(|| panic!("h2load reports no rate:\n{report}"))
}
