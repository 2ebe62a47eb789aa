//! The demands of app detection and of handovers on DNS and on the kernel.

use test_support::strace::trace_detection;
use test_support::{TempDir, binary_with_hosts};

use super::*;

#[test]
#[ignore = "needs root"]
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
#[ignore = "needs root, strace"]
fn detection_reads_the_tcp_table_only_if_sock_diag_fails_and_remembers_a_lasting_error_with_strace_as_root() {
    let nodes = Servers::start(1);
    for (error, is_lasting) in [(None, false), (Some("EACCES"), true), (Some("ENOBUFS"), false)] {
        let app = TcpListener::bind("127.0.0.1:0").unwrap();
        let detect = format!("--app-detect={}", app.local_addr().unwrap().port());
        let options = ReplicaOptions::new("detected", "a", &nodes.urls());
        let replica = options.args([&detect, "--app-ready-every=100ms"]).start();
        replica.wait_for_message("app detected", 1, SLOW);

        let tracer = trace_detection(replica.pid(), error);
        let opened = |path: &str| tracer.stderr().iter().filter(|line| line.text.contains(path)).count();
        wait_until("four detections have begun", SLOW, || opened("/proc/self/fd") >= 4);
        assert_eq!(opened("/proc/self/net/tcp") == 0, error.is_none());
        assert_eq!(opened("AF_NETLINK") == 1, is_lasting, "{error:?}");
        assert!(replica.logged("app not detected").is_empty());

        drop(app);
        replica.wait_for_message("app not detected", 1, SLOW);
        let logged = replica.logged("cannot use sock_diag: reading /proc/self/net");
        assert_eq!(logged.iter().filter(|line| line.text("kind") == "tcp").count(), usize::from(is_lasting));
    }
}
