//! The remedies for open connections in the sidecar guide, compared with the same servers without them.

use std::io::ErrorKind;
use std::process::Command;

use test_support::{
    HttpConnection, Nginx, Port, ReplicaOptions, SOON, Servers, TempDir, eventually, get, markdown, wait_until,
};

use crate::programs::program;
use crate::servers::{PYTHON, Server};

const GUIDE: &str = "docs/guides/without-the-proxy.md";
const GO_APP: &str = include_str!("../programs/apps/keep_alive.go");

/// Returns the guide's setting for a server.
fn setting(server: &str) -> String {
    let rows = markdown::table(GUIDE, "| Server | Setting |");
    rows.into_iter().find(|row| row[0] == server).expect("the guide has this server").remove(1)
}

/// Returns true if the server answers a second request on one connection, and false if it has closed that connection.
#[track_caller]
fn keeps_connection(address: &str) -> bool {
    let mut connection = HttpConnection::connect(address, SOON).unwrap();
    assert_eq!(connection.get("/").unwrap().status, 200);

    let Err(err) = connection.get("/") else { return true };
    assert_ne!(err.kind(), ErrorKind::WouldBlock, "the connection is open, but the server does not answer");
    false
}

#[test]
#[ignore = "needs go"]
fn the_setting_for_go_closes_the_connection() {
    assert!(GO_APP.contains(&setting("Go")));
    let keeps = |remedy| keeps_connection(&Server::echo(program("keep_alive.go"), &[remedy]).address());

    assert!(keeps("none"));
    assert!(!keeps("off"));
}

#[test]
#[ignore = "needs node"]
fn the_setting_for_node_js_closes_the_connection() {
    let keeps = |setting: &str| {
        let script = format!(
            "const server = require('node:http').createServer((_, response) => response.end('ok'));
             {setting};
             server.listen(process.argv[1].split(':')[1], '127.0.0.1');"
        );
        keeps_connection(&Server::echo(Command::new("node"), &["--eval", &script]).address())
    };

    assert!(keeps(""));
    assert!(!keeps(&setting("Node.js")));
}

#[test]
#[ignore = "needs gunicorn"]
fn the_setting_for_gunicorn_closes_the_connection() {
    let directory = TempDir::new();
    directory.write("app.py", "def application(_, start):\n start('200 OK', [('Content-Length', '0')])\n return []\n");
    let keeps = |setting: &str| {
        // The default worker has no threads, and never keeps a connection.
        let mut command = Command::new(PYTHON);
        command.args(["-m", "gunicorn", "--threads=2", "--chdir"]).arg(directory.path());
        command.args(setting.split_whitespace());
        keeps_connection(&Server::echo(command, &["app", "--bind"]).address())
    };

    assert!(keeps(""));
    assert!(!keeps(&setting("gunicorn")));
}

#[test]
#[ignore = "needs nginx"]
fn the_setting_for_nginx_closes_the_connection() {
    let keeps = |setting: &str| {
        let port = Port::claim();
        let address = port.address();
        let _nginx = Nginx::start(&address, &format!("{setting} server {{ listen {address}; return 200; }}"));
        keeps_connection(&address)
    };

    assert!(keeps(""));
    assert!(!keeps(&setting("nginx")));
}

#[test]
#[ignore = "needs go"]
fn the_guard_serves_only_while_its_sidecar_answers_as_the_leader() {
    let guide = std::fs::read_to_string(GUIDE).unwrap();
    let guard = guide.split("```").find_map(|block| block.strip_prefix("go\n")).expect("the guide has the guard");
    assert!(GO_APP.contains(guard));

    let nodes = Servers::start(1);
    let sidecar = ReplicaOptions::new("guard", "a", &nodes.urls()).args(["--ttl", "3s"]).start();
    let mut command = program("keep_alive.go");
    command.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
    let app = Server::echo(command, &["guard"]);

    let assert_closes_after = |fault: &dyn Fn()| {
        wait_until("the app serves", SOON, || get(&app.address(), "/").unwrap().status == 200);
        assert!(keeps_connection(&app.address()));
        let mut connection = HttpConnection::connect(&app.address(), SOON).unwrap();

        fault();
        let rejection = eventually("a 503", SOON, || Some(connection.get("/").unwrap()).filter(|it| it.status == 503));
        assert_eq!(rejection.header("connection"), Some("close"));
        assert!(connection.get("/").is_err());
        assert_eq!(get(&app.address(), "/ready").unwrap().status, 200);
    };

    assert_closes_after(&|| assert_eq!(sidecar.command(&["resign", "--for", "3s"]).code, 0));
    assert_closes_after(&|| sidecar.stop());
    sidecar.cont();
    assert_closes_after(&|| _ = sidecar.kill9());
}
