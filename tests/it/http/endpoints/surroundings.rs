//! The endpoints behind a proxy, in a user namespace, and with few open files.

use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::options;
use test_support::{BRIEF, Data, HttpConnection, Port, Process, Servers, TempDir, binary, eventually, run, wait_until};

#[test]
#[ignore = "needs redis"]
fn the_stream_disables_proxy_buffering() {
    let nodes = Servers::start(1);
    let replica = options("a", &nodes.urls()).start();
    let mut connection = eventually("it listens", BRIEF, || replica.connect().ok());
    connection.send(b"GET /leader/stream HTTP/1.1\r\nhost: x\r\n\r\n").unwrap();
    let mut head = std::iter::from_fn(|| connection.line().ok().filter(|line| !line.is_empty()));
    assert!(head.any(|line| line == "x-accel-buffering: no"));
}

#[test]
#[ignore = "needs root"]
fn users_that_a_namespace_does_not_map_cannot_use_control_as_root() {
    let (nodes, directory, port) = (Servers::start(1), TempDir::new(), Port::claim());
    // A copy that another user can run.
    let copy = directory.join("redleader");
    std::fs::copy(binary(), &copy).unwrap();
    std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755)).unwrap();
    let mut command = Command::new("unshare");
    command.arg("--map-user=65534").arg(&copy);
    command.args(["run", "--lock", "job", "--redis", &nodes[0].url(), "--listen", &port.address()]);
    let _replica = Process::start("in a user namespace", command);
    let drain = |uid: &str| {
        let mut command = Command::new("setpriv");
        command.args(["--reuid", uid, "--"]).arg(&copy).args(["drain", "--listen", &port.address()]);
        run("drain", command, BRIEF)
    };
    wait_until("its own user can drain it", BRIEF, || drain("0").code == 0);
    for uid in ["1234", "65534"] {
        let rejected = drain(uid);
        assert!(rejected.stderr.contains("status 403"), "{rejected:?}");
    }
}

#[test]
#[ignore = "needs redis"]
fn clients_leave_open_files_for_a_node_that_restarts() {
    const LIMIT: usize = 100;
    let (mut nodes, listen, control) = (Servers::start(1), Port::claim(), Port::claim());
    nodes[0].kill();
    let mut command = Command::new("sh");
    command.args(["-c", &format!(r#"ulimit -n {LIMIT}; exec "$0" "$@""#)]).arg(binary());
    command.args(["run", "--lock", "job", "--ttl", "1s", "--redis", &nodes[0].url()]);
    command.args(["--listen", &listen.address(), "--control", &control.address()]);
    let replica = Process::start("with a low open file limit", command);
    let mut idle = Vec::new();
    for address in [listen.address(), control.address()] {
        idle.extend((0..LIMIT).map(|_| eventually("it listens", BRIEF, || TcpStream::connect(&address).ok())));
        // Connections are accepted in order.
        HttpConnection::connect(&address, BRIEF).unwrap().get("/leader").unwrap();
    }
    let open = replica.open_files();
    assert!(open < LIMIT * 3 / 4, "{open} open files alongside {} clients", idle.len());
    nodes[0].start_again(Data::Lost);
    eventually("it leads", BRIEF, || nodes.values("job")[0].clone());
}
