//! The cost of app detection at rest on a host with many connections, for this build and the last release.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use crate::numbers::table;
use crate::page::Text;
use crate::process::{busy_ms, resident_kib};
use crate::release::{binaries, not_measured};
use test_support::{Process, ReplicaOptions, SLOW, Servers, eventually, let_time_pass};

const TITLE: &str = "App detection at rest";
const WINDOW: Duration = Duration::from_mins(1);
const OTHER_PODS: usize = 40;
/// With both ends in one process, this many fit into the default limit of open files.
const CONNECTIONS_PER_POD: usize = 500;

const KEEP_CONNECTIONS: &str = "
import signal, socket, sys
server = socket.create_server(('127.0.0.1', 0))
kept = [(socket.create_connection(server.getsockname()), server.accept()) for _ in range(int(sys.argv[1]))]
print('connected', flush=True)
signal.pause()
";

/// Opens connections in another network namespace, which shares the kernel's TCP table as a pod does.
fn start_other_pod() -> Process {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "sh", "-c", r#"ip link set lo up && exec python3 -c "$0" "$1""#]);
    command.args([KEEP_CONNECTIONS, &CONNECTIONS_PER_POD.to_string()]);
    let pod = Process::start("another pod", command);
    eventually("its connections are open", SLOW, || pod.stdout().pop());
    pod
}

pub fn measure() -> Text {
    let Some([this, last]) = binaries() else { return not_measured(TITLE) };
    let _others = Vec::from_iter((0..OTHER_PODS).map(|_| start_other_pod()));
    let servers = Servers::start(3);
    let app = TcpListener::bind("[::]:0").unwrap();
    let detect = format!("--app-detect={}", app.local_addr().unwrap().port());
    let leaders = [("this", this), ("last", last)].map(|(lock, binary)| {
        let leader = ReplicaOptions::new(lock, "a", &servers.urls()).binary(binary).args([&*detect]).start();
        leader.wait_elected(1, SLOW);
        leader
    });

    let before = leaders.each_ref().map(|leader| busy_ms(leader.pid()));
    for _ in 0..WINDOW.as_secs() {
        let_time_pass("the period of the chart's readiness probe", Duration::from_secs(1));
        assert!(leaders.iter().all(test_support::Replica::leads));
    }
    let cpu = [0, 1].map(|at| (busy_ms(leaders[at].pid()) - before[at]) as f64 / WINDOW.as_secs_f64());
    let memory = leaders.each_ref().map(|leader| resident_kib(leader.pid()) as f64 / 1024.0);

    let lines = [("CPU, millicores", cpu), ("resident memory, MiB", memory)].map(|(name, [this, last])| {
        vec![name.to_owned(), format!("{this:.1}"), format!("{last:.1}"), format!("{:.2}", this / last)]
    });
    let connections = OTHER_PODS * CONNECTIONS_PER_POD;
    let headline =
        format!("A leader with an app on `[::]` and without a probe, on a host with {connections} connections.");
    Text { title: TITLE, headline, body: table(&["measurement", "this build", "last release", "ratio"], &lines) }
}
