//! Memory, the connection limit and the open file limit. Load on the proxy must cost no extend and no probe.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use test_support::connection::{Connection, ask, request};
use test_support::{
    Process, Replica, ReplicaOptions, SOON, Servers, TempDir, binary, boot_ms, eventually, figure, run, scale,
    stays_true, wait_until,
};

use crate::apps::{App, go, wait_for_line};
use crate::pods::{LOCK, Pair, Pod, options};

/// The documented memory limit for 10,000 connections, in KiB.
const MEMORY_LIMIT: u64 = 512 * 1024;
/// The kernel memory of a socket without its buffers, in KiB and rounded up. A cgroup counts that too.
const SOCKET_STRUCTURES: u64 = 5;
/// The length of the Go app's `block`.
const BLOCK: usize = 65_521;

/// Returns a field of `/proc/PID/status`, in KiB.
fn memory(replica: &Replica, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", replica.pid())).unwrap();
    status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().nth(1)?.parse().ok()).unwrap()
}

/// Returns the kernel memory of the buffers of the proxy's sockets in KiB. A cgroup's memory limit includes it.
fn socket_memory(pod: &Pod) -> u64 {
    let mut command = Command::new("ss");
    command.args(["-tmnH", &format!("src {} or dst {}", pod.address(), pod.app.address())]);
    let output = run("ss", command, SOON);
    assert_eq!(output.code, 0, "{}", output.stderr);
    // These fields are the received, the queued and the preallocated bytes.
    let bytes = |field: &str| field.strip_prefix(['r', 'w', 'f'])?.parse::<u64>().ok();
    output.stdout.split(['(', ',']).filter_map(bytes).sum::<u64>() / 1024
}

#[test]
#[ignore = "needs go"]
fn a_large_body_passes_a_standby_each_way_in_constant_memory() {
    let pair = Pair::start("http", App::http);
    let block: Vec<u8> = (0..=250).cycle().take(BLOCK).collect();
    let transfer = |blocks: usize| {
        let mut upload = Connection::open(&pair.b.address());
        upload.send(request("POST /upload", &format!("Content-Length: {}\r\n", blocks * BLOCK)));
        (0..blocks).for_each(|_| upload.socket().write_all(&block).unwrap());
        assert_eq!(upload.response().unwrap().text(), blocks.to_string());

        let mut download = Connection::open(&pair.b.address());
        download.send(request(&format!("GET /download/{blocks}"), "")).head().unwrap();
        let (mut count, mut unchecked) = (0, Vec::new());
        while let Some(chunk) = download.chunk().unwrap() {
            unchecked.extend_from_slice(&chunk);
            while unchecked.len() >= BLOCK {
                assert!(unchecked[..BLOCK] == block, "block {count} differs");
                unchecked.drain(..BLOCK);
                count += 1;
            }
        }
        assert_eq!((count, unchecked.len()), (blocks, 0));
        [&pair.a, &pair.b].map(|pod| memory(&pod.replica, "VmHWM"))
    };
    let before = transfer(16);
    // Even the smaller body is eight times the bound below.
    let mebibytes: usize = scale().pick(64, 1024);
    let after = transfer((mebibytes << 20).div_ceil(BLOCK));
    let [leader, standby] = [0, 1].map(|at| after[at].saturating_sub(before[at]));
    let text =
        format!("peak RSS exceeds that for 1 MiB by {leader} KiB on the leader and {standby} KiB on the standby");
    figure(&format!("{mebibytes} MiB each way through the proxy"), &text);
    assert!(leader.max(standby) < 8 * 1024, "{text}");
}

/// Runs `load` while it probes the leader, and asserts that no probe and no extend failed. Returns the latency of the
/// slowest probe in milliseconds.
fn undisturbed(leader: &Replica, load: impl FnOnce()) -> u64 {
    let failed_extends =
        || ["no-quorum", "lost"].map(|label| leader.metric("extend_attempts_total", &[("outcome", label)]));
    let before = failed_extends();
    let slowest = std::thread::scope(|scope| {
        let (running, finished) = channel::<()>();
        let prober = scope.spawn(move || {
            let mut slowest = 0;
            while finished.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
                for path in ["/livez", "/readyz"] {
                    let began = boot_ms();
                    assert_eq!(leader.get(path).unwrap().status, 200, "{path}");
                    slowest = slowest.max(boot_ms() - began);
                }
            }
            slowest
        });
        load();
        drop(running);
        prober.join().unwrap()
    });
    assert_eq!((failed_extends(), leader.logged("stepped down").len()), (before, 0));
    slowest
}

/// Opens connections that each request `path`, and stop reading after `bytes` of the body.
fn crowd(pod: &Pod, count: u64, path: &str, bytes: usize) -> Process {
    let open = || pod.replica.metric("proxy_connections", &[]);
    let before = open();
    let process = go(&["crowd", &pod.address(), &count.to_string(), path, &bytes.to_string()]);
    // The timeout applies to each step, because the whole crowd takes minutes on an overloaded host.
    for opened in (0..=count).step_by(100) {
        wait_until("more connections are open", SOON, || open() >= before + opened as f64);
    }
    wait_for_line(&process, "open");
    process
}

/// Opens a [`crowd`], and records the memory that each of its connections needs.
fn measured_crowd(pod: &Pod, kind: &str, count: u64, path: &str, bytes: usize) -> Process {
    let used = || [memory(&pod.replica, "VmRSS"), socket_memory(pod)];
    let before = used();
    let process = crowd(pod, count, path, bytes);
    pod.replica.wait_for_extend(SOON);
    let after = used();
    let [rss, kernel] = [0, 1].map(|at| after[at].saturating_sub(before[at]) * 1024 / count);
    figure("proxy memory", &format!("{rss} bytes of RSS and {kernel} of socket buffers per {kind}"));
    process
}

#[test]
#[ignore = "needs go"]
fn ten_thousand_connections_fit_in_the_memory_limit_and_cost_no_extend_and_no_probe() {
    let nodes = Servers::start(3);
    let pod = Pod::start(ReplicaOptions::new(LOCK, "a", &nodes.urls()), "http", App::http("a"));
    pod.token();
    ask(&pod.address(), &request("GET /", ""));
    let slowest = undisturbed(&pod.replica, || {
        // Only an optimised binary has room for 2,500 slow readers.
        let slow_readers = scale().pick(1_000, 2_500);
        let crowds = [
            measured_crowd(&pod, "idle connection", 9_000 - slow_readers, "/status/200", 4),
            measured_crowd(&pod, "event stream", 1_000, "/events", 1),
            measured_crowd(&pod, "slow reader", slow_readers, "/download/1000000", BLOCK),
        ];
        pod.wait_for_metric("proxy_connections", &[], 10_000);
        pod.replica.wait_for_extend(SOON);
        let (rss, kernel) = (memory(&pod.replica, "VmHWM"), socket_memory(&pod));
        let text = format!("{} MiB of peak RSS and {} MiB of socket buffers", rss / 1024, kernel / 1024);
        figure("proxy memory", &format!("{text} for 10,000 connections"));
        let structures = pod.replica.open_files() as u64 * SOCKET_STRUCTURES;
        assert!(rss + kernel + structures < MEMORY_LIMIT, "{text}, and {structures} KiB of socket structures");
        drop(crowds);
        pod.wait_for_metric("proxy_connections", &[], 0);
    });
    figure("slowest probe alongside 10,000 proxy connections", &format!("{slowest} ms"));
    assert_eq!(ask(&pod.address(), &request("GET /", "")).status(), 200);
}

#[test]
#[ignore = "needs go"]
fn eight_downloads_cost_no_extend_and_no_probe_and_let_other_requests_pass() {
    for protocol in ["http", "tcp"] {
        let nodes = Servers::start(3);
        let pod = Pod::start(ReplicaOptions::new(LOCK, "a", &nodes.urls()), protocol, App::http("a"));
        pod.token();

        let downloads = [(); 8].map(|()| Connection::open(&pod.address()));
        let slowest = std::thread::scope(|scope| {
            for mut socket in downloads.iter().map(Connection::socket) {
                socket.write_all(request("GET /download/1000000", "").as_bytes()).unwrap();
                socket.read_exact(&mut [0]).unwrap();
                scope.spawn(move || std::io::copy(&mut socket, &mut std::io::sink()));
            }

            let slowest = undisturbed(&pod.replica, || {
                pod.replica.wait_for_extend(SOON);
                assert_eq!(ask(&pod.address(), &request("GET /", "")).status(), 200);
            });
            downloads.iter().for_each(|download| download.socket().shutdown(Shutdown::Both).unwrap());
            slowest
        });
        figure(&format!("slowest probe alongside eight downloads on {protocol}"), &format!("{slowest} ms"));
    }
}

#[test]
#[ignore = "needs go"]
fn tcp_connections_fit_in_their_share_of_the_memory_limit() {
    let nodes = Servers::start(3);
    let pod = Pod::start(ReplicaOptions::new(LOCK, "a", &nodes.urls()), "tcp", App::http("a"));
    pod.token();
    ask(&pod.address(), &request("GET /", ""));
    let used = || memory(&pod.replica, "VmRSS") + socket_memory(&pod);
    let before = used();
    // A tenth of the 10,000 connections: each needs two open files, and some hosts allow only 20,000.
    let _crowds = [
        measured_crowd(&pod, "idle tcp connection", 900, "/status/200", 4),
        measured_crowd(&pod, "slow tcp reader", 100, "/download/1000000", BLOCK),
    ];
    let added = used().saturating_sub(before);
    assert!(added < MEMORY_LIMIT / 10, "{added} KiB");
}

/// Starts a leader that accepts four connections, and a standby.
fn limited_pair(protocol: &str, app: fn(&'static str) -> App) -> Pair {
    Pair::with(|identity, nodes| options(identity, nodes).args(["--proxy-max-connections", "4"]), protocol, app)
}

#[test]
#[ignore = "needs go"]
fn at_the_connection_limit_a_client_waits_until_a_request_has_ended() {
    let Pair { a: pod, .. } = &limited_pair("http", App::http);
    let mut busy: Vec<Connection> = (0..4).map(|_| Connection::open(&pod.address())).collect();
    for (number, connection) in busy.iter_mut().enumerate() {
        connection.send(request(&format!("POST /{number}"), "Content-Length: 1\r\n"));
        pod.app.wait_for(&format!("request POST /{number}"));
    }

    let mut waiting = Connection::open(&pod.address());
    waiting.send(request("GET /waiting", ""));
    let warning = pod.replica.wait_for_message("connection limit reached", 1, SOON);
    assert!(warning.text("error").contains("--proxy-max-connections"), "{warning:?}");
    stays_true("no request is closed for the fifth connection", Duration::from_millis(1500), || {
        let is_served = pod.app.report().iter().any(|line| line.contains("/waiting"));
        !is_served && pod.replica.metric("proxy_connections", &[]) == 4.0
    });
    // Clients that never pause would otherwise keep their slots for ever.
    let response = busy[0].exchange("x").unwrap();
    assert_eq!((response.status(), response.header("connection")), (200, Some("close")));
    assert_eq!(waiting.response().unwrap().echo()["target"], "/waiting");
}

#[test]
#[ignore = "needs go"]
fn idle_connections_make_room_for_new_clients_and_for_standbys() {
    let pair = limited_pair("http", App::http);
    let get = request("GET /", "");
    let mut idle = Vec::new();
    for _ in 0..6 {
        let mut connection = Connection::open(&pair.a.address());
        assert_eq!(connection.exchange(&get).unwrap().status(), 200);
        idle.push(connection);
    }
    assert_eq!(ask(&pair.b.address(), &get).status(), 200);
    // Seven connections have shared four slots. Those that made room got an orderly close, as at a server's keep-alive
    // timeout. They became idle at about the same time, so any of them may have been chosen.
    idle.iter_mut().for_each(|connection| connection.socket().set_nonblocking(true).unwrap());
    wait_until("three connections are closed", SOON, || {
        let ends = idle.iter_mut().map(|connection| connection.0.read(&mut [0]));
        ends.filter(|end| matches!(end, Ok(0))).count() >= 3
    });
}

#[test]
#[ignore = "needs redis"]
fn tcp_clients_whose_app_has_closed_make_room_for_new_ones() {
    let pair = limited_pair("tcp", |_| {
        App::scripted(|mut connection| {
            connection.send("bye\r\n");
        })
    });
    let mut finished = Vec::new();
    for address in [pair.a.address(), pair.b.address()].iter().cycle().take(8) {
        let mut connection = Connection::open(address);
        assert_eq!(connection.rest(), "bye\r\n");
        finished.push(connection);
    }
}

#[test]
#[ignore = "needs go"]
fn an_unfinished_head_or_greeting_times_out_and_an_idle_connection_does_not() {
    const HEAD_LIMIT: Duration = Duration::from_secs(30);
    let nodes = Servers::start(3);
    let pod = Pod::start(options("a", &nodes), "http", App::http("a"));
    let mut idle = Connection::open(&pod.address());
    assert_eq!(idle.exchange(&request("GET /", "")).unwrap().status(), 200);
    let (mut slow, mut silent) = (Connection::open(&pod.address()), Connection::open(&pod.ports.peer_address()));
    let began = boot_ms();
    slow.send("GET / HTTP/1.1\r\nX-Slow: ");
    pod.wait_for_metric("proxy_connections", &[], 3);
    // Further bytes must not extend the limit.
    eventually("the unfinished head times out", HEAD_LIMIT + SOON, || slow.socket().write_all(b"x").err());
    assert!(Duration::from_millis(boot_ms() - began) >= HEAD_LIMIT);
    assert!(silent.rest().starts_with("no bad-greeting "));
    let warning = pod.replica.wait_for_message("request failed", 1, SOON);
    assert!(warning.text("error").contains("not complete within 30s"), "{warning:?}");
    assert_eq!(idle.exchange(&request("GET /", "")).unwrap().status(), 200);
}

#[test]
#[ignore = "needs go"]
fn under_a_low_open_file_limit_clients_cannot_take_the_files_of_the_election() {
    const FILES: usize = 512;
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let script = format!("#!/bin/sh\nexec prlimit --nofile={FILES} '{}' \"$@\"\n", binary().display());
    directory.write("limited", &script);
    std::fs::set_permissions(directory.join("limited"), std::fs::Permissions::from_mode(0o755)).unwrap();
    let pod = Pod::start(options("a", &nodes).binary(directory.join("limited")), "http", App::http("a"));
    pod.replica.wait_for_message("proxy connections limited", 1, SOON);
    pod.token();
    undisturbed(&pod.replica, || {
        // A connection attempt times out once the listen backlog is full.
        let connect = |_| TcpStream::connect_timeout(&pod.address().parse().unwrap(), Duration::from_secs(2)).ok();
        let mut clients: Vec<Connection> = (0..FILES).map_while(connect).map(Connection::new).collect();
        for client in &mut clients {
            client.send(request("GET /events", ""));
        }
        assert_eq!(clients[0].head().unwrap().status(), 200);
        pod.replica.wait_for_extend(SOON);
        let open = pod.replica.open_files();
        assert!(open < FILES - 64, "{open} open files");
    });
    assert_eq!(ask(&pod.address(), &request("GET /", "")).status(), 200);
}
