//! Clients and apps that end their side of a connection before the exchange is over. The apps are scripted, so that
//! they can report the moment at which they notice.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::process::Command;
use std::sync::mpsc::channel;
use std::time::Duration;

use test_support::connection::{Connection, is_timeout, latin1, request};
use test_support::{SOON, TempDir, let_time_pass, run, scale};

use crate::apps::App;
use crate::client::read_outcome;
use crate::exchange::Outcome;
use crate::routes::Routes;
use crate::scripted::read_body;

/// The time in which an app must notice that its client has left. It is below the default stop timeout.
const NOTICE_LIMIT: Duration = Duration::from_secs(8);
/// More than the socket buffers of three connections can hold.
const BUFFERED_BYTES: usize = 128 << 20;

#[test]
#[ignore = "needs curl"]
fn curl_gets_the_413_of_an_app_that_closes_during_an_upload() {
    let app = App::scripted(|mut connection| {
        if connection.head().is_ok() {
            connection
                .send("HTTP/1.1 413 Content Too Large\r\nConnection: close\r\nContent-Length: 9\r\n\r\ntoo large");
        }
    });
    let routes = Routes::start("http", &app.address());
    let directory = TempDir::new();
    let file = directory.join("upload");
    std::fs::File::create(&file).unwrap().set_len(20_000_000).unwrap();
    for route in routes.all() {
        for attempt in 0..scale().pick(15, 200) {
            let mut curl = Command::new("curl");
            curl.args(["--disable", "--noproxy", "*", "--silent", "--show-error", "--write-out", " %{http_code}"]);
            curl.arg("--upload-file").arg(&file).arg(format!("http://{}/", route.address));
            let output = run("curl", curl, SOON);
            let printed = output.stdout + &output.stderr;
            assert_eq!(printed.trim(), "too large 413", "upload {attempt} {}", route.name);
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn a_client_that_half_closes_after_a_post_gets_the_response() {
    let app = App::scripted(|mut connection| {
        let head = connection.head().unwrap();
        let body = latin1(&read_body(&mut connection, &head).unwrap());
        let_time_pass("the FIN arrives before the response", Duration::from_millis(200));
        connection.send(format!("HTTP/1.1 201 Created\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    });
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let mut connection = Connection::open(&route.address);
        connection.send(request("POST /", "Content-Length: 5\r\n") + "order");
        connection.socket().shutdown(Shutdown::Write).unwrap();
        let outcome = read_outcome(&mut connection, "POST");
        let is_answered = matches!(&outcome, Outcome::Complete(response) if response.text() == "order");
        assert!(is_answered, "{}: {outcome:?}", route.name);
    }
}

/// The steps of an app that waits for its client to leave.
#[derive(Debug, PartialEq)]
enum Poll {
    Waiting,
    ClientLeft,
}

#[test]
#[ignore = "needs redis"]
fn the_app_notices_that_a_client_has_left_its_long_poll() {
    let (report, reports) = channel();
    let app = App::scripted(move |mut connection| {
        connection.head().unwrap();
        report.send(Poll::Waiting).unwrap();
        if !connection.0.read(&mut [0]).is_err_and(|error| is_timeout(&error)) {
            report.send(Poll::ClientLeft).unwrap();
        }
    });
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let mut connection = Connection::open(&route.address);
        connection.send(request("GET /poll", ""));
        assert_eq!(reports.recv_timeout(SOON), Ok(Poll::Waiting), "{}", route.name);
        drop(connection);
        assert_eq!(reports.recv_timeout(NOTICE_LIMIT), Ok(Poll::ClientLeft), "{}", route.name);
    }
}

#[test]
#[ignore = "needs redis"]
fn the_app_notices_that_a_client_has_left_its_download() {
    let (report, reports) = channel();
    let app = App::scripted(move |mut connection| {
        connection.head().unwrap();
        connection.send("HTTP/1.1 200 OK\r\nContent-Length: 10000000000\r\n\r\n");
        let block = [0; 1 << 16];
        let mut written = 0;
        while written < BUFFERED_BYTES && connection.socket().write_all(&block).is_ok() {
            written += block.len();
        }
        report.send(written).unwrap();
    });
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let mut connection = Connection::open(&route.address);
        assert_eq!(connection.send(request("GET /download", "")).head().unwrap().status(), 200);
        connection.0.read_exact(&mut vec![0; 100_000]).unwrap();
        drop(connection);
        let written = reports.recv_timeout(NOTICE_LIMIT);
        assert!(written.is_ok_and(|bytes| bytes < BUFFERED_BYTES), "{}: the app wrote {written:?}", route.name);
    }
}
