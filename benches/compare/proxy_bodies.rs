//! The proxy's CPU time for pages, files and uploads, and the delay that downloads cause to other requests.

use std::thread;

use crate::loopback::{CongestionControl, SlowLink};
use crate::numbers::{number_of_runs, short, table};
use crate::page::Text;
use crate::proxies::{BODY, Path, Program, Protocol, Proxies, Role, Route, version};
use crate::wrk::{Load, Reuse, Traffic, pin, two_cpus};
use test_support::{Nginx, Port, percentile, scale};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// The app's files, whose path is their size. The last two are sizes for which nothing was tuned.
const FILES: [(&str, usize); 6] =
    [("1k", KIB), ("8k", 8 * KIB), ("64k", 64 * KIB), ("4m", 4 * MIB), ("20k", 20 * KIB), ("300k", 300 * KIB)];
const SMALL: Traffic = Traffic { path: "/1k", upload: 0, connections: 32, reuse: Reuse::KeepAlive, seconds: 1 };
/// Few connections leave few transfers unfinished at the end of a run.
const LARGE: Traffic = Traffic { path: "/4m", connections: 8, ..SMALL };
const KINDS: [(&str, Traffic); 6] = [
    ("1 KiB", SMALL),
    ("20 KiB", Traffic { path: "/20k", ..SMALL }),
    ("64 KiB", Traffic { path: "/64k", ..SMALL }),
    ("300 KiB", Traffic { path: "/300k", ..SMALL }),
    ("4 MiB", LARGE),
    ("upload of 4 MiB", Traffic { path: "/upload", upload: 4 * MIB, ..LARGE }),
];

/// The downloads alongside which the latency is measured. Without `sendfile`, nginx serves no other request until a
/// write blocks, so behind a proxy that keeps up with it, the latency is nginx's own.
const DOWNLOADS: [(&str, Traffic); 2] =
    [("`sendfile on`", Traffic { path: "/4m-sendfile", ..LARGE }), ("`sendfile off`", LARGE)];

const ON_LEADER: [Path; 2] = [Path(Protocol::Http, Role::Leader), Path(Protocol::Tcp, Role::Leader)];
const ON_STANDBY: [Path; 2] = [Path(Protocol::Http, Role::Standby), Path(Protocol::Tcp, Role::Standby)];
const PROGRAMS: [Program; 2] = [Program::Redleader, Program::Haproxy];

/// The running servers, and the way to take turns on them.
struct Bench {
    proxies: Proxies,
    app_cpu: u32,
    proxy_cpu: u32,
    runs: usize,
}

impl Bench {
    /// Returns each program's median of a figure.
    fn medians(&self, path: Path, figure: impl Fn(&Route) -> f64) -> [f64; 2] {
        self.medians_of(&PROGRAMS.map(|program| self.proxies.route(program, path)), figure)
    }

    /// Returns each route's median of a figure. The order rotates, because the host's load may drift.
    fn medians_of<const N: usize>(&self, routes: &[Route; N], figure: impl Fn(&Route) -> f64) -> [f64; N] {
        let mut samples = [(); N].map(|()| Vec::new());
        for turn in 0..self.runs {
            for at in (turn..turn + N).map(|at| at % N) {
                samples[at].push(figure(&routes[at]));
            }
        }
        samples.map(|samples| percentile(&samples, 50).unwrap())
    }

    fn cpu_us(&self, route: &Route, traffic: Traffic) -> f64 {
        let before = route.busy_us();
        let load = traffic.send(&route.address, self.app_cpu);
        (route.busy_us() - before) / load.requests
    }

    /// Requests a small file on one connection, while eight others download large files.
    fn alongside_downloads(&self, route: &Route, path: &'static str, downloads: Traffic) -> Load {
        thread::scope(|scope| {
            scope.spawn(|| Traffic { seconds: 3, ..downloads }.send(&route.address, self.app_cpu));

            // Without the downloads, requests are many times as frequent, and would decide the median.
            let small = Traffic { path, connections: 1, ..SMALL };
            let _warm_up = small.send(&route.address, self.proxy_cpu);
            small.send(&route.address, self.proxy_cpu)
        })
    }

    /// Returns a table of the CPU time for 4 MiB on the leader's `http` port, with a row for each kind of network.
    fn networks(&self) -> String {
        let [ours, haproxy] = PROGRAMS.map(|program| self.proxies.route(program, ON_LEADER[0]));
        let routes = [ours, haproxy, self.proxies.splicing_route()];
        let rows_for = |link: &str, traffic: Traffic| {
            [CongestionControl::Bbr, CongestionControl::Cubic].map(|control| {
                control.select();
                let [ours, plain, splicing] = self.medians_of(&routes, |route| self.cpu_us(route, traffic));
                let [to_plain, to_splicing] = [plain, splicing].map(|theirs| format!("{:.2}", ours / theirs));
                vec![format!("{control}, {link}"), short(ours), short(plain), to_plain, short(splicing), to_splicing]
            })
        };

        let fast = rows_for("loopback", LARGE);
        let _link = SlowLink::from_ports(routes.iter().map(Route::port));
        // A longer run keeps the share of unfinished transfers small.
        let slow = rows_for("1 Gbit/s", Traffic { seconds: 3, ..LARGE });

        let head = ["network", "redleader", "HAProxy", "ratio", "HAProxy with `option splice-response`", "ratio"];
        table(&head, &[fast, slow].concat())
    }

    /// Returns a table of the ratios to HAProxy's CPU time, with a row for each path.
    fn other_paths(&self) -> String {
        let paths = ON_STANDBY.map(|path| (path, Reuse::KeepAlive)).into_iter();
        let row = |(path, reuse): (Path, Reuse)| {
            let ratios = KINDS.map(|(_, traffic)| {
                let cpu_us = |route: &Route| self.cpu_us(route, Traffic { reuse, ..traffic });
                let [ours, theirs] = self.medians(path, cpu_us);
                format!("{:.2}", ours / theirs)
            });
            [&[format!("{path}{}", reuse.suffix())][..], &ratios].concat()
        };
        let rows: Vec<_> = paths.chain(ON_LEADER.map(|path| (path, Reuse::Never))).map(row).collect();
        table(&[&["path"][..], &KINDS.map(|(name, _)| name)].concat(), &rows)
    }
}

/// The medians of one figure, in the order of [`PROGRAMS`].
struct Comparison {
    name: String,
    medians: [f64; 2],
}

fn compared(first_column: &str, comparisons: &[Comparison]) -> String {
    let row = |Comparison { name, medians: [ours, haproxy] }: &Comparison| {
        vec![name.clone(), short(*ours), short(*haproxy), format!("{:.2}", ours / haproxy)]
    };
    let head = [first_column, "redleader", "HAProxy", "ratio"];
    table(&head, &comparisons.iter().map(row).collect::<Vec<_>>())
}

/// Starts nginx. It answers an upload only after it has read all of it, as an app does.
fn start_app(ports: [&Port; 2], cpu: u32) -> Nginx {
    let [first, second] = ports.map(Port::address);
    let server = format!(
        "keepalive_requests 1000000000;
         server {{
             listen {first}; listen {second}; root .;
             location = / {{ return 200 '{BODY}'; }}
             location = /4m-sendfile {{ sendfile on; try_files /4m =404; }}
             location = /upload {{
                 client_max_body_size 0; client_body_buffer_size 8m;
                 proxy_pass_request_body off; proxy_set_header Content-Length ''; proxy_method GET;
                 proxy_pass http://{first}/;
             }}
         }}"
    );
    let app = Nginx::start(&first, &server);
    for (name, size) in FILES {
        app.directory().write(name, &"x".repeat(size));
    }
    pin(app.worker_pid(), cpu);
    app
}

fn headline(cpu: &[Comparison]) -> String {
    let ratio = |name: &str| {
        let [ours, haproxy] = cpu.iter().find(|comparison| comparison.name == name).unwrap().medians;
        ours / haproxy
    };
    format!(
        "On the leader's `http` port, the proxy needs {:.2} times HAProxy's CPU time for 1 KiB, {:.2} times for 64 KiB, \
         and {:.2} times for 4 MiB, with CUBIC and without HAProxy's `option splice-response`.",
        ratio("`http`, leader, 1 KiB"),
        ratio("`http`, leader, 64 KiB"),
        ratio("`http`, leader, 4 MiB")
    )
}

pub fn measure() -> Text {
    let [app_cpu, proxy_cpu] = two_cpus();
    let ports = [(); 2].map(|()| Port::claim());
    let _app = start_app(ports.each_ref(), app_cpu);
    let runs = number_of_runs(scale().pick(5, 15));
    let bench = Bench { proxies: Proxies::start(ports.each_ref(), proxy_cpu), app_cpu, proxy_cpu, runs };

    let mut cpu = Vec::new();
    for path in ON_LEADER {
        for (kind, traffic) in KINDS {
            let medians = bench.medians(path, |route| bench.cpu_us(route, traffic));
            cpu.push(Comparison { name: format!("{path}, {kind}"), medians });
        }
    }

    let mut latency = Vec::new();
    for (setting, downloads) in DOWNLOADS {
        for path in ON_LEADER {
            let medians = bench.medians(path, |route| bench.alongside_downloads(route, "/1k", downloads).p50_us);
            latency.push(Comparison { name: format!("{path}, {setting}"), medians });
        }
    }

    let (_, with_sendfile) = DOWNLOADS[0];
    let tail_latency = ON_LEADER.map(|path| {
        let medians = bench.medians(path, |route| bench.alongside_downloads(route, "/8k", with_sendfile).p99_us);
        Comparison { name: path.to_string(), medians }
    });

    let other_paths = bench.other_paths();
    let networks = bench.networks();
    bench.proxies.assert_same_leaders();

    let body = format!(
        "\
The proxies, their pinning, the paths and the congestion control CUBIC are those of the [comparison with HAProxy](#comparison-with-haproxy), which keeps its default buffers.
The app is nginx {nginx} with one worker, and wrk has {small} connections, or {large} for 4 MiB.
Each figure is the median of {runs} alternating runs of {seconds} s, in which no request failed.

### CPU time on the leader

The table shows the user and system time of the proxy in µs per request, on kept connections.

{cpu}
### CPU time on other networks

The table shows the same time for 4 MiB on the leader's `http` port, also with BBR, and with a link to the clients that is slower than the app.
That link is a rate limit on the loopback interface, whose packets have up to 64 KiB, and its runs take 3 s.
With `option splice-response`, HAProxy moves a body within the kernel, which redleader does not.

{networks}
### CPU time through a standby, and on new connections

The table shows the ratio to HAProxy's CPU time.

{other_paths}
### Latency alongside downloads

The table shows the p50 latency in µs of requests for 1 KiB on one connection, while {large} others download 4 MiB.
It includes the wait for nginx, which serves the downloads too.
Debian's configuration has `sendfile on`, and the tables above have nginx's built-in default, `sendfile off`.
With that default, nginx writes a file until its socket is full, so on a host where the proxy keeps up with it, a small request waits in nginx for whole downloads.

{latency}
The next table shows the p99 latency in µs of requests for 8 KiB, with `sendfile on`.

{tail_latency}",
        nginx = version("nginx"),
        small = SMALL.connections,
        large = LARGE.connections,
        seconds = SMALL.seconds,
        cpu = compared("traffic", &cpu),
        latency = compared("path", &latency),
        tail_latency = compared("path", &tail_latency),
    );
    Text { title: "Large bodies through the proxy", headline: headline(&cpu), body }
}
