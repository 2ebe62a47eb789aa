//! curl and Node.js read while they upload, and stop sending at a response with `Connection: close`. The app here
//! responds with 202 before it reads the body, and must still get all of it.

use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use test_support::connection::{Connection, request};
use test_support::{Process, SOON, TempDir, eventually, let_time_pass, wait_until};

use crate::apps::{App, lines};
use crate::body_reader::BodyReader;
use crate::exchange::content;
use crate::programs::program;
use crate::routes::{Route, Routes};
use crate::transfer::{Delivery, delivery};

/// More than the socket buffers hold while the app does not read.
const SIZE: usize = 8_000_000;
/// The time between the app's response and its first read, in which the client gets that response.
const READ_DELAY: Duration = Duration::from_millis(200);
const ACCEPTED: &str = "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n";

#[derive(Clone, Copy, Debug)]
enum Client {
    Curl,
    CurlChunked,
    Node,
    NodeChunked,
}

/// An app that responds to each upload when the test tells it to, and the file that its clients send.
struct Scene {
    app: App,
    heads: Receiver<(Sender<&'static str>, Receiver<Delivery>)>,
    directory: TempDir,
}

/// An upload whose head has reached the app.
struct Upload {
    name: String,
    client: Process,
    response: Sender<&'static str>,
    delivery: Receiver<Delivery>,
}

impl Scene {
    fn new() -> Self {
        let (report_head, heads) = channel();
        let app = App::scripted(move |mut connection| {
            let Ok(head) = connection.head() else { return };
            let (respond, response) = channel();
            let (report, delivered) = channel();
            report_head.send((respond, delivered)).unwrap();
            connection.send(response.recv().unwrap());
            let_time_pass("the app reads late", READ_DELAY);
            let mut body = Vec::new();
            let end = BodyReader::after(&head).read(&mut connection, &mut body, || {});
            report.send(delivery(&body, SIZE, end)).unwrap();
        });
        let directory = TempDir::new();
        std::fs::write(directory.join("upload"), content(SIZE)).unwrap();
        Self { app, heads, directory }
    }

    fn begin(&self, client: Client, route: &Route) -> Upload {
        let url = format!("http://{}/", route.address);
        let file = self.directory.join("upload");
        let curl = |header| {
            let mut curl = Command::new("curl");
            curl.args(["--disable", "--noproxy", "*", "--silent", "--show-error", "--write-out", "%{http_code}\n"]);
            curl.args(["--header", "Expect:", "--header", header, &url, "--upload-file"]).arg(&file);
            curl
        };
        let node = |framing| {
            let mut node = program("upload.mjs");
            node.arg(&url).arg(&file).arg(framing);
            node
        };
        let command = match client {
            Client::Curl => curl("Transfer-Encoding:"),
            Client::CurlChunked => curl("Transfer-Encoding: chunked"),
            Client::Node => node("length"),
            Client::NodeChunked => node("chunked"),
        };
        let name = format!("{client:?} {}", route.name);
        let client = Process::start("client", command);
        let (response, delivery) = self.heads.recv_timeout(SOON).unwrap();
        Upload { name, client, response, delivery }
    }

    /// Begins an upload of each client on each of these routes.
    fn begin_all(&self, routes: &[Route]) -> Vec<Upload> {
        let clients = [Client::Curl, Client::CurlChunked, Client::Node, Client::NodeChunked];
        routes.iter().flat_map(|route| clients.map(|client| self.begin(client, route))).collect()
    }
}

/// Makes the app respond, and asserts that it then gets every byte, and each client its 202.
#[track_caller]
fn assert_delivered(uploads: &[Upload], response: &'static str) {
    uploads.iter().for_each(|upload| upload.response.send(response).unwrap());
    let loss = |upload: &Upload| {
        let seen = upload.delivery.recv_timeout(2 * SOON).unwrap().err()?;
        Some(format!("{}: the app got {seen}", upload.name))
    };
    let losses: Vec<String> = uploads.iter().filter_map(loss).collect();
    assert!(losses.is_empty(), "{losses:#?}");
    for Upload { name, client, .. } in uploads {
        assert_eq!(client.wait_exit(SOON), 0, "{name}");
        wait_until(&format!("{name} prints its 202"), SOON, || lines(client) == ["202"]);
    }
}

#[test]
#[ignore = "needs curl, node"]
fn an_upload_continues_after_an_early_response() {
    let scene = Scene::new();
    let routes = Routes::start("http", &scene.app.address());
    assert_delivered(&scene.begin_all(&routes.all()), ACCEPTED);
    let kept_http_10 = "HTTP/1.0 202 Accepted\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n";
    assert_delivered(&routes.all().map(|route| scene.begin(Client::Curl, &route)), kept_http_10);
}

#[test]
#[ignore = "needs curl, node"]
fn an_upload_continues_after_an_early_response_in_a_handover_and_through_the_former_leader() {
    let scene = Scene::new();
    let flags = ["--proxy-drain-timeout", "1m", "--routing-delay", "1m"];
    let routes = Routes::with_options("http", &scene.app.address(), |_, options| options.args(flags));
    let uploads = scene.begin_all(&routes.proxied());
    let _resign = routes.leader.replica.begin(&["resign", "--for", "1h"]);
    wait_until("the step-down begins", SOON, || !routes.leader.replica.leads());
    assert_delivered(&uploads, ACCEPTED);

    // Within the routing delay, a former leader asks its clients to reconnect.
    routes.standby.replica.wait_elected(1, SOON);
    assert_delivered(&scene.begin_all(&[routes.through_leader()]), ACCEPTED);
}

#[test]
#[ignore = "needs curl"]
fn an_upload_continues_after_an_early_response_at_the_connection_limit() {
    let scene = Scene::new();
    let flags = ["--proxy-max-connections", "1"];
    let routes = Routes::with_options("http", &scene.app.address(), |_, options| options.args(flags));
    let upload = scene.begin(Client::Curl, &routes.through_leader());
    let _waiting = Connection::open(&routes.through_leader().address);
    routes.leader.replica.wait_for_message("connection limit reached", 1, SOON);
    assert_delivered(&[upload], ACCEPTED);
}

#[test]
#[ignore = "needs curl, node, release"]
fn an_upload_continues_after_an_early_response_if_one_replica_runs_the_last_release() {
    let scene = Scene::new();
    for released in ["a", "b"] {
        let routes = Routes::with_last_release("http", &scene.app.address(), released);
        let uploads = [Client::Curl, Client::Node].map(|client| scene.begin(client, &routes.through_standby()));
        assert_delivered(&uploads, ACCEPTED);
    }
}

#[test]
#[ignore = "needs redis"]
fn an_early_response_keeps_the_apps_own_connection_close() {
    let app = App::scripted(|mut connection| {
        if connection.head().is_ok() {
            connection.send("HTTP/1.1 202 Accepted\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").rest();
        }
    });
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let response = Connection::open(&route.address).exchange(&request("PUT /", "Content-Length: 1\r\n")).unwrap();
        let options: Vec<_> =
            response.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("connection")).collect();
        assert!(matches!(options[..], [(_, option)] if option == "close"), "{}: {options:?}", route.name);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_stopping_replica_closes_a_connection_after_the_upload_that_has_outlasted_its_response() {
    let (report, reports) = channel();
    let app = App::scripted(move |mut connection| {
        while connection.head().is_ok() {
            report.send(connection.send(ACCEPTED).line().ok()).unwrap();
        }
    });
    let routes = Routes::with_options("http", &app.address(), |_, options| options.args(["--routing-delay", "0s"]));
    let address = routes.through_standby().address;
    let head = request("PUT /", "Content-Length: 5\r\n");
    let mut connection = Connection::open(&address);
    assert_eq!(connection.exchange(&head).unwrap().status(), 202);
    routes.standby.replica.term();
    eventually("the port closes", SOON, || TcpStream::connect(&address).err());
    // The next request follows at once, so the connection is never idle.
    assert_eq!(connection.send(format!("last\n{head}")).rest(), "");
    assert_eq!(reports.recv_timeout(SOON), Ok(Some("last".to_owned())));
}
