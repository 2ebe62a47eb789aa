//! A comparison of the release binary's proxy with HAProxy. Both take turns in front of the same app.

use std::process::Command;

use crate::numbers::{short, table};
use crate::page::{Text, output_of};
use crate::process::busy_ms;
use crate::wrk::{Reuse, SECONDS, load, pin, two_cpus};
use test_support::{
    Flavour, Port, Process, Released, Replica, ReplicaOptions, SOON, Servers, TempDir, eventually, get, percentile,
    scale, setting,
};

const CONNECTIONS: u32 = 32;
const BODY: &str = "Hello, world!";
/// The names of the compared paths from the client to the app.
const PATHS: [&str; 4] = ["`http`, leader", "`http`, leader, no keep-alive", "`http`, standby", "`tcp`, leader"];
/// The index of the path through a standby.
const STANDBY: usize = 2;

/// An HAProxy process with one thread.
pub struct Haproxy {
    pub process: Process,
    pub port: Port,
}

impl Haproxy {
    pub fn start(settings: &[&str]) -> Self {
        let (port, directory) = (Port::claim(), TempDir::new());
        let config = format!(
            "global\nnbthread 1\n\
             defaults\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n\
             listen bench\nbind {}\n{}\n",
            port.address(),
            settings.join("\n")
        );
        let mut command = Command::new("haproxy");
        command.arg("-db").arg("-f").arg(directory.write("haproxy.cfg", &config));
        let process = Process::start("haproxy", command);
        wait_for_app(&port);
        Self { process, port }
    }

    fn in_front_of(next: &Self, settings: &[&str]) -> Self {
        Self::start(&[settings, &[&format!("server next {}", next.port.address())]].concat())
    }
}

/// A replica with an `http` and a `tcp` proxy port.
struct Sidecar {
    replica: Replica,
    http: Port,
    tcp: Port,
    _peer: Port,
}

impl Sidecar {
    /// Starts the binary that an environment variable names. Each binary has a lock of its own.
    fn start(variable: &str, identity: &str, servers: &Servers, app_ports: [&Port; 2]) -> Self {
        let binary = setting(variable).unwrap_or_else(|| panic!("scripts/bench sets {variable}"));
        let [http, tcp, peer] = [(); 3].map(|()| Port::claim());
        let [app_http, app_tcp] = app_ports.map(Port::address);
        let proxies = format!("http:{}={app_http},tcp:{}={app_tcp}", http.address(), tcp.address());
        let options = ReplicaOptions::new(variable, identity, &servers.urls()).binary(binary.into());
        let replica = options.args(["--proxy", &proxies, "--peer-address", &peer.address()]).start();
        wait_for_app(&http);
        Self { replica, http, tcp, _peer: peer }
    }
}

fn wait_for_app(port: &Port) {
    let is_served = || get(&port.address(), "/").is_ok_and(|response| response.body == BODY);
    eventually("the app's response arrives", SOON, || is_served().then_some(()));
}

/// The address that the client calls, the proxy processes behind it, and the results so far.
struct Contender {
    address: String,
    pids: Vec<u32>,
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
    fn new(port: &Port, pids: &[u32]) -> Self {
        Self { address: port.address(), pids: pids.to_vec(), reuse: Reuse::KeepAlive, runs: Vec::new() }
    }

    fn without_keep_alive(self) -> Self {
        Self { reuse: Reuse::Never, ..self }
    }

    /// Adds one run. `direct_us` is the latency without a proxy, which is subtracted.
    fn take_turn(&mut self, [app_cpu, proxy_cpu]: [u32; 2], direct_us: f64) {
        let busy_us = || self.pids.iter().map(|pid| busy_ms(*pid)).sum::<u64>() as f64 * 1000.0;
        let before = busy_us();
        let full = load(&self.address, CONNECTIONS, self.reuse, app_cpu);
        let spent_us = busy_us() - before;
        // On the app's CPU, only proxied requests would wake another CPU. That cost is the same for every proxy, and
        // would pull the ratio towards 1.
        let single = load(&self.address, 1, self.reuse, proxy_cpu);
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
    // Each `--proxy` needs its own port of the app.
    let second_port = Port::claim();
    let app = Haproxy::start(&["mode http", &format!("bind {}", second_port.address()), &respond]);
    let servers = Servers::of(Flavour::Redis70, 3);
    let start_pair =
        |variable| ["a", "b"].map(|identity| Sidecar::start(variable, identity, &servers, [&app.port, &second_port]));
    let [leader, standby] = start_pair("REDLEADER_RELEASE_BIN");
    let [last_leader, last_standby] = start_pair("REDLEADER_LAST_RELEASE_BIN");
    let token = "http-request set-header Redleader-Token 1798761600000000";
    let http = Haproxy::in_front_of(&app, &["mode http", "option forwardfor", token]);
    let first_hop = Haproxy::in_front_of(&http, &["mode http", "option forwardfor"]);
    let tcp = Haproxy::in_front_of(&app, &["mode tcp"]);

    let ours = |port, sidecars: &[&Sidecar]| {
        Contender::new(port, &sidecars.iter().map(|sidecar| sidecar.replica.pid()).collect::<Vec<_>>())
    };
    let theirs = |hops: &[&Haproxy]| {
        Contender::new(&hops[0].port, &hops.iter().map(|hop| hop.process.pid()).collect::<Vec<_>>())
    };
    let mut direct = Contender::new(&app.port, &[]);
    let mut pairs = [
        [ours(&leader.http, &[&leader]), theirs(&[&http])],
        [ours(&leader.http, &[&leader]), theirs(&[&http])].map(Contender::without_keep_alive),
        [ours(&standby.http, &[&standby, &leader]), theirs(&[&first_hop, &http])],
        [ours(&leader.tcp, &[&leader]), theirs(&[&tcp])],
    ];
    let mut last_release = ours(&last_standby.http, &[&last_standby, &last_leader]);
    pin(app.process.pid(), app_cpu);
    pairs
        .iter()
        .flatten()
        .chain([&last_release])
        .flat_map(|contender| &contender.pids)
        .for_each(|pid| pin(*pid, proxy_cpu));

    let runs = setting("RUNS").map_or(scale().pick(5, 25), |runs| runs.parse().expect("RUNS is a number"));
    for turn in 0..runs {
        direct.take_turn(cpus, 0.0);
        for pair in &mut pairs {
            // Alternate the order, because the host's load may differ for the side that runs first.
            for at in [turn % 2, 1 - turn % 2] {
                pair[at].take_turn(cpus, direct.runs[turn].latency_us);
            }
        }
        last_release.take_turn(cpus, direct.runs[turn].latency_us);
    }
    let sidecars = [&leader, &standby, &last_leader, &last_standby];
    let elections = sidecars.map(|sidecar| sidecar.replica.logged("elected").len());
    assert_eq!(elections, [1, 0, 1, 0], "the leader changed during the measurement");
    println!("{}", against_last_release(&pairs[STANDBY][0], &last_release));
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
    let line = |(path, [ours, theirs]): (&str, &[Contender; 2])| {
        let ratios = || ours.runs.iter().zip(&theirs.runs).map(|(ours, theirs)| figure(ours) / figure(theirs));
        let range = format!("{:.2} to {:.2}", ratios().fold(f64::MAX, f64::min), ratios().fold(f64::MIN, f64::max));
        let (ours, theirs) = (ours.median(figure), theirs.median(figure));
        vec![path.to_owned(), short(ours), short(theirs), format!("{:.2}", ours / theirs), range]
    };
    let lines: Vec<_> = PATHS.into_iter().zip(pairs).map(line).collect();
    table(&["path", "redleader", "HAProxy", "ratio", "ratio in single runs"], &lines)
}

/// Returns the upstream version of a program, without Debian's additions.
fn version(program: &str) -> String {
    let output = output_of(program, &["-v"]);
    let mut words = output.split([' ', '/', '-', '+']);
    words.find(|word| word.starts_with(|ch: char| ch.is_ascii_digit())).unwrap_or_default().to_owned()
}

/// Compares the throughput through a standby with that of the newest release.
fn against_last_release(ours: &Contender, last: &Contender) -> String {
    let [ours, last] = [ours, last].map(|contender| contender.median(|run| run.per_second));
    let line = vec!["`http`, standby, keep-alive".to_owned(), short(ours), short(last), format!("{:.2}", ours / last)];
    table(&["path", "redleader", &format!("redleader {}", Released::newest().version), "ratio"], &[line])
}

fn body(direct: &Contender, pairs: &[[Contender; 2]]) -> String {
    let [our_cores, their_cores] = pairs[0].each_ref().map(|contender| contender.median(|run| run.cores));
    format!(
        "\
The static release binary and HAProxy {haproxy} forward GET requests from wrk {wrk} to the same app, over loopback.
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
