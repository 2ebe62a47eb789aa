//! The demands of app detection and of handovers on DNS and on the kernel.

use test_support::strace::trace_detection;
use test_support::{TempDir, binary_with_hosts};

use super::*;

#[test]
#[ignore = "needs root: make test"]
fn a_leader_hands_over_although_the_name_of_its_redis_node_no_longer_resolves_as_root() {
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let launcher = binary_with_hosts(&directory, "127.0.0.1 redis.test\n");
    let [own, other] = [(); 2].map(|()| App::start(&["/ready"]));
    let a = own.sidecar_on(&[nodes.urls()[0].replace("127.0.0.1", "redis.test")], "a").binary(launcher).start();
    a.wait_elected(1, SLOW);
    let b = other.sidecar(&nodes, "b").start();

    std::fs::write(directory.join("hosts"), "").unwrap();
    own.pass(&[]);
    b.wait_elected(1, SLOW);
    assert_eq!(a.wait_for_message("handing over to a ready standby", 1, SLOW).text("to"), "b");
}

#[test]
#[ignore = "needs root: make test"]
fn detection_reads_the_tcp_table_only_if_sock_diag_fails_with_strace_as_root() {
    let nodes = Servers::start(1);
    for has_sock_diag in [true, false] {
        let app = TcpListener::bind("127.0.0.1:0").unwrap();
        let detect = format!("--app-detect={}", app.local_addr().unwrap().port());
        let options = ReplicaOptions::new("detected", "a", &nodes.urls());
        let replica = options.args([&detect, "--app-ready-every=100ms"]).start();
        replica.wait_for_message("app detected", 1, SLOW);

        let tracer = trace_detection(replica.pid(), has_sock_diag);
        let opened = |path: &str| tracer.stderr().iter().filter(|line| line.text.contains(path)).count();
        wait_until("three detections have begun", SLOW, || opened("/proc/self/fd") >= 3);
        assert_eq!(opened("/proc/self/net/tcp") == 0, has_sock_diag);
        assert!(replica.logged("app not detected").is_empty());

        drop(app);
        replica.wait_for_message("app not detected", 1, SLOW);
    }
}
