//! Every route of `--listen` and `--control` in each replica state, and the request limits, with the real binary.

mod surroundings;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    BRIEF, HttpConnection, Mode, Output, Port, Process, Proxy, Replica, ReplicaOptions, Server, Servers, TempDir,
    binary, boot_ms, eventually, figure, redleader, run, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(1);

fn options<S: AsRef<str>>(identity: &str, urls: &[S]) -> ReplicaOptions {
    ReplicaOptions::new("job", identity, urls).args(["--ttl", "1s", "--node-timeout", "200ms"])
}

/// The expected responses of all routes in one state.
struct Expected<'a> {
    state: &'a str,
    ready: (u16, &'a str),
    healthy: u16,
    started: u16,
    leading: bool,
    holder: Option<&'a str>,
}

/// Asserts that every route returns the response for this state, for GET and for HEAD.
#[track_caller]
fn assert_answers(replica: &Replica, expected: &Expected<'_>) {
    let body = |path: &str, status: u16| {
        let response = replica.get(path).unwrap();
        assert_eq!(response.status, status, "{path} in {}: {}", expected.state, response.body);
        assert_eq!(response.header("cache-control"), Some("no-store"), "{path}");
        response.body
    };
    let ready = body("/readyz", expected.ready.0);
    assert!(ready.starts_with(&format!("{}: ", expected.state)) && ready.contains(expected.ready.1), "{ready}");
    assert_eq!(ready.lines().count(), 1);
    body("/healthz", expected.healthy);
    body("/startupz", expected.started);
    body("/livez", 200);
    let leader: Json = serde_json::from_str(&body("/leader", 200)).unwrap();
    assert_eq!(leader["state"], expected.state);
    assert_eq!(leader["leading"], expected.leading);
    assert_eq!(leader["holder"].as_str(), expected.holder, "{leader}");
    assert!(ready.starts_with(leader["state"].as_str().unwrap()) && leader["reason"].is_string());
    for (field, only_while_leading) in [("since", true), ("validUntilBootMs", true), ("token", false)] {
        assert!(leader.get(field).is_some(), "{field} is always present: {leader}");
        assert!(!only_while_leading || leader[field].is_null() != expected.leading, "{field}: {leader}");
    }
    assert_eq!(leader["validForMs"].as_u64() > Some(0), expected.leading, "{leader}");
    let name: Json = serde_json::from_str(&body("/", 200)).unwrap();
    assert_eq!(name, serde_json::json!({"name": expected.holder.unwrap_or_default()}));
    let java = "Accept: text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2\r\n";
    let answer = replica.connect().unwrap().request("GET", "/", java).unwrap();
    assert_eq!(serde_json::from_str::<Json>(&answer.body).unwrap(), name);
    let page = replica.connect().unwrap().request("GET", "/", "Accept: text/html,*/*;q=0.8\r\n").unwrap();
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    let headline = match expected.holder {
        Some(holder) => format!(">{holder}</strong> leads"),
        None if expected.state == "stepping-down" => "</strong> is stepping down".to_owned(),
        None => "cannot tell who leads".to_owned(),
    };
    assert!(page.body.contains(&headline) && page.body.contains("<h1>Lock job</h1>"), "{page:?}");
    assert!(page.header("content-security-policy").is_some_and(|policy| policy.starts_with("default-src 'none'")));
    body("/routez", 200);
    let metrics = body("/metrics", 200);
    for state in ["starting", "standby", "campaigning", "leader", "stepping-down", "draining"] {
        let sample = format!("redleader_state{{lock=\"job\",state=\"{state}\"}} {}", u8::from(state == expected.state));
        assert!(metrics.contains(&sample), "{sample}");
    }
    assert!(metrics.contains(&format!("redleader_is_leader{{lock=\"job\"}} {}", u8::from(expected.leading))));
    assert_eq!(first_event(replica)["state"], expected.state);
    for path in ["/readyz", "/healthz", "/startupz", "/livez", "/leader", "/", "/routez", "/metrics"] {
        let mut connection = replica.connect().unwrap();
        let head = connection.request("HEAD", path, "").unwrap();
        let got = connection.get(path).unwrap();
        assert_eq!((head.status, head.header("content-type")), (got.status, got.header("content-type")), "{path}");
        assert!(head.header("content-length").is_some_and(|length| length != "0"), "{path}: {head:?}");
    }
    for (method, path, status) in [
        ("GET", "/nowhere", 404),
        ("HEAD", "/nowhere", 404),
        ("GET", "/leader/", 404),
        ("POST", "/resign", 404),
        ("POST", "/resign?for=30s", 404),
        ("POST", "/drain", 404),
        ("POST", "/undrain", 404),
        ("GET", "/drain", 404),
        ("POST", "/readyz", 405),
        ("DELETE", "/leader", 405),
    ] {
        let response = replica.connect().unwrap().request(method, path, "").unwrap();
        assert_eq!(response.status, status, "{method} {path} in {}", expected.state);
    }
}

/// Returns the first event of `/leader/stream`.
fn first_event(replica: &Replica) -> Json {
    Stream::open(replica).next()
}

/// A reader for the events of `/leader/stream`.
struct Stream(HttpConnection);

impl Stream {
    fn open(replica: &Replica) -> Self {
        let mut connection = replica.connect().unwrap();
        connection.send(b"GET /leader/stream HTTP/1.1\r\nhost: x\r\n\r\n").unwrap();
        let mut head = Vec::new();
        while let Some(line) = connection.line().ok().filter(|line| !line.is_empty()) {
            head.push(line);
        }
        assert!(head[0].contains("200") && head.iter().any(|line| line.contains("text/event-stream")), "{head:?}");
        Self(connection)
    }

    fn next(&mut self) -> Json {
        loop {
            // Between the events there are chunk sizes, comments and empty lines.
            let line = self.0.line().unwrap();
            if let Some(data) = line.strip_prefix("data: ") {
                return serde_json::from_str(data).unwrap();
            }
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn each_path_answers_as_documented_in_each_state() {
    let mut servers = Servers::start(3);
    servers.iter_mut().for_each(Server::kill);
    let a = options("a", &servers.urls()).args(["--handover-delay", "2s"]).start();
    wait_until("a has tried all nodes", BRIEF, || a.logged("node has no vote").len() == 3);
    let starting = Expected {
        state: "starting",
        ready: (503, "0 of 3 Redis nodes can vote, 2 required"),
        healthy: 503,
        started: 503,
        leading: false,
        holder: None,
    };
    assert_answers(&a, &starting);
    servers.iter_mut().for_each(|server| server.start_again(test_support::Data::Lost));
    wait_until("the reason names the quarantine", BRIEF, || a.readyz().1.contains("in quarantine for"));
    a.wait_elected(1, BRIEF);
    let healthy_in =
        |state, ready, leading, holder| Expected { state, ready, healthy: 200, started: 200, leading, holder };
    assert_answers(&a, &healthy_in("leader", (200, "leading with token"), true, Some("a")));
    let b = options("b", &servers.urls()).start();
    wait_until("b sees a as the holder", BRIEF, || b.leader_json()["holder"] == "a");
    assert_answers(&b, &healthy_in("standby", (503, "held by a"), false, Some("a")));
    assert_eq!(b.leader_json()["token"], a.leader_json()["token"], "a standby reports the holder's token");

    let drained = b.command(&["drain"]);
    assert_eq!(drained.code, 0, "{drained:?}");
    wait_until("b drains", BRIEF, || b.leader_json()["state"] == "draining");
    assert_answers(&b, &healthy_in("draining", (503, "held by a"), false, Some("a")));
    assert_eq!(a.command(&["drain"]).code, 0);
    wait_until("a drains", BRIEF, || a.leader_json()["state"] == "draining");
    assert_answers(&a, &healthy_in("draining", (200, "leading with token"), true, Some("a")));

    // The handover delay is long enough to check all routes.
    let asked = boot_ms();
    assert_eq!(a.command(&["resign", "--for", "1m"]).code, 0);
    wait_until("a steps down", BRIEF, || a.leader_json()["state"] == "stepping-down");
    assert_answers(&a, &healthy_in("stepping-down", (503, "resign"), false, None));
    let down = a.wait_for_message("stepped down", 1, BRIEF);
    assert!(down.number("boot_ms").unwrap() >= asked + 2000, "not before the handover delay: {:?}", down.json);
    wait_until("a reports no holder", BRIEF, || a.leader_json()["state"] == "draining");
    assert_eq!(a.readyz().0, 503);
}

#[test]
#[ignore = "needs redis"]
fn the_stream_reports_a_campaign_while_it_lasts() {
    let servers = Servers::start(3);
    let paths: Vec<Proxy> = servers.addresses().iter().map(|address| Proxy::start(address)).collect();
    let urls: Vec<String> = paths.iter().map(Proxy::url).collect();
    let replica = options("a", &urls).start();
    eventually("it listens", BRIEF, || replica.connect().ok());
    let mut stream = Stream::open(&replica);
    paths.iter().for_each(|path| path.delay(Duration::from_millis(30)));
    let mut states = Vec::new();
    let mut campaign = None;
    while states.last() != Some(&"leader".to_owned()) {
        let event = stream.next();
        if event["state"] == "campaigning" {
            campaign = Some(event.clone());
        }
        states.push(event["state"].as_str().unwrap().to_owned());
        assert_eq!(event["leading"], event["state"] == "leader");
    }
    let campaign = campaign.unwrap_or_else(|| panic!("no campaign in {states:?}"));
    assert!(campaign["reason"].as_str().unwrap().starts_with("campaigning: "), "{campaign}");
    // The stream reports the end at the deadline too, although no node answers.
    paths.iter().for_each(|path| path.set(Mode::Blackhole));
    let until = replica.valid_until();
    let mut event = stream.next();
    while event["leading"] == true {
        event = stream.next();
    }
    assert!(boot_ms() <= until + 500, "reported {} ms after the last known deadline", boot_ms() - until);
}

#[test]
#[ignore = "needs redis"]
fn requests_are_limited() {
    let servers = Servers::start(1);
    let replica = options("a", &servers.urls()).start();
    replica.wait_elected(1, BRIEF);
    let ask = |method: &str, path: &str, headers: &str| replica.connect().unwrap().request(method, path, headers);
    assert_eq!(ask("GET", "/leader", "content-length: 5\r\n").unwrap().status, 413);
    assert_eq!(ask("POST", "/leader", "transfer-encoding: chunked\r\n").unwrap().status, 413);
    let long = format!("x: {}\r\n", "y".repeat(9 * 1024));
    assert_eq!(ask("GET", "/leader", &long).unwrap().status, 431);
    assert_eq!(ask("GET", &format!("/{}", "y".repeat(9 * 1024)), "").unwrap().status / 100, 4);
    let many: String = (0..70).map(|n| format!("x{n}: y\r\n")).collect();
    assert_eq!(ask("GET", "/leader", &many).unwrap().status, 431);
    let some: String = (0..40).map(|n| format!("x{n}: {}\r\n", "y".repeat(100))).collect();
    assert_eq!(ask("GET", "/leader", &some).unwrap().status, 200);

    let mut half = replica.connect().unwrap();
    half.send(b"GET /leader HTTP/1.1\r\nhost: ").unwrap();
    let (began, mut streams) = (boot_ms(), Vec::new());
    for _ in 0..64 {
        streams.push(Stream::open(&replica));
    }
    assert_eq!(ask("GET", "/leader/stream", "").unwrap().status, 503, "the 65th stream");
    drop(streams.pop());
    wait_until("a closed stream frees a slot", BRIEF, || {
        let mut connection = replica.connect().unwrap();
        connection.send(b"GET /leader/stream HTTP/1.1\r\nhost: x\r\n\r\n").unwrap();
        connection.line().unwrap().contains("200")
    });
    // Request headers time out after five seconds, which is checked once a second.
    let ended = half.line();
    let took = boot_ms() - began;
    assert!(ended.is_err() || ended.is_ok_and(|line| line.contains("408")), "a partial request times out");
    assert!((4500..9000).contains(&took), "a partial request was open for {took} ms");
    assert!(replica.leads());
}

#[test]
#[ignore = "needs redis"]
fn a_thousand_idle_connections_do_not_disturb_the_election() {
    let servers = Servers::start(3);
    let replica = options("a", &servers.urls()).args(["--log-level", "debug"]).start();
    let elected = replica.wait_elected(1, BRIEF);
    let idle: Vec<TcpStream> = (0..1100).map(|_| TcpStream::connect(replica.address()).unwrap()).collect();
    let ok = || replica.metric("extend_attempts_total", &[("outcome", "ok")]);
    let (first, began) = (ok(), boot_ms());
    stays_true("it leads, and new connections are answered", TTL * 4, || replica.leads());
    let (count, took) = (ok() - first, boot_ms() - began);
    let text = format!("{count} extends in {took} ms alongside {} connections, one is due every 250 ms", idle.len());
    figure("a thousand idle connections", &text);
    assert!(count >= (took / 250) as f64 * 0.8, "{count} extends in {took} ms");
    let open = replica.open_files();
    assert!(open < 1024 + 100, "{open} open files: the longest idle connections are closed for new ones");
    let mut closed = 0;
    for connection in &idle {
        connection.set_nonblocking(true).unwrap();
        closed += usize::from(matches!((&mut &*connection).read(&mut [0; 1]), Ok(0)));
    }
    assert!(closed >= 1100 - 1024, "{closed} connections were closed");
    assert!(replica.metric("extend_attempts_total", &[("outcome", "no-quorum")]) == 0.0);
    assert_eq!(replica.leader_json()["token"].as_u64(), elected.number("token"), "the same leadership");
    replica.term();
    let (asked, code) = (boot_ms(), replica.wait_exit(BRIEF));
    assert_eq!(code, 0);
    assert!(boot_ms() - asked < 3000, "an idle connection does not delay the exit");
}

/// Opens five connections that stay open in different ways.
fn open_stalled_connections(replica: &Replica) -> Vec<TcpStream> {
    let requests: [&[u8]; 5] = [
        b"GET /readyz HTTP/1.1\r\nhost: x\r\n\r\n",
        b"",
        b"GET /rea",
        // A slow reader: it requests far more than the sockets can buffer, and reads nothing.
        &b"GET /metrics HTTP/1.1\r\nhost: x\r\n\r\n".repeat(400),
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ];
    let open = |request: &&[u8]| {
        let mut stream = TcpStream::connect(replica.address()).unwrap();
        stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
        // The server may not read all requests of the slow reader.
        let _ = stream.write_all(request);
        stream
    };
    requests.iter().map(open).collect()
}

/// Reported against another project: <https://github.com/tokio-rs/axum/issues/2611>
#[test]
#[ignore = "needs redis"]
fn open_connections_delay_neither_release_nor_exit() {
    let servers = Servers::start(3);
    for with_connections in [false, true] {
        servers.iter().for_each(|server| drop(server.cli(&["DEL", "job"])));
        let a = options("a", &servers.urls()).start();
        a.wait_elected(1, BRIEF);
        let b = options("b", &servers.urls()).start();
        wait_until("b sees a as the holder", BRIEF, || b.leader_json()["holder"] == "a");
        let open = if with_connections { open_stalled_connections(&a) } else { Vec::new() };
        a.term();
        let asked = boot_ms();
        assert_eq!(a.wait_exit(BRIEF), 0);
        let ended = boot_ms() - asked;
        let down = a.logged("stepped down")[0].number("boot_ms").unwrap().saturating_sub(asked);
        let next = b.wait_elected(1, BRIEF).number("boot_ms").unwrap().saturating_sub(asked);
        let text = format!("stepped down {down} ms, next leader {next} ms, ended {ended} ms after SIGTERM");
        figure(&format!("{} open connections", open.len()), &text);
        // Unfinished answers may take one second. A release that waited for them would take as long.
        assert!(next < 800, "the next leader waited {next} ms");
        assert!(ended < 3000, "the process ended after {ended} ms");
        b.kill9();
        drop(open);
        servers.iter().for_each(|server| drop(server.cli(&["FLUSHALL"])));
    }
}

#[test]
#[ignore = "needs redis"]
fn an_existing_connection_gets_503_during_shutdown() {
    let servers = Servers::start(3);
    let replica = ReplicaOptions::new("job", "a", &servers.urls())
        .args(["--ttl", "3s", "--node-timeout", "500ms", "--quarantine", "3300ms"])
        .start();
    replica.wait_elected(1, BRIEF);
    let mut old = replica.connect().unwrap();
    assert_eq!(old.get("/readyz").unwrap().status, 200);
    // The release waits for the hung node, so the process keeps serving in the meantime.
    servers[2].stop();
    replica.term();
    let mut seen = Vec::new();
    while let Ok(response) = old.get("/readyz") {
        if seen.last() != Some(&response.status) {
            seen.push(response.status);
        }
    }
    assert!(seen == [200, 503] || seen == [503], "200 until SIGTERM arrives, then 503 until the end: {seen:?}");
    assert_eq!(replica.wait_exit(BRIEF), 0);
    servers[2].cont();
}

/// Runs `status` for the nodes and the local replica.
fn status(servers: &Servers, control: &str, more: &[&str]) -> Output {
    let urls = servers.urls().join(",");
    let words = ["status", "--lock", "job", "--redis", &urls, "--ttl", "1s", "--control", control];
    redleader(&[&words[..], more].concat(), &[])
}

fn wait(servers: &Servers, more: &[&str]) -> Output {
    let urls = servers.urls().join(",");
    redleader(&[&["wait", "--lock", "job", "--redis", &urls, "--ttl", "1s"][..], more].concat(), &[])
}

#[test]
#[ignore = "needs redis"]
fn status_and_wait_exit_with_the_code_of_their_result() {
    let mut servers = Servers::start(3);
    let nobody = wait(&servers, &["--timeout", "300ms"]);
    assert_eq!(nobody.code, 1, "{nobody:?}");
    assert!(nobody.stdout.starts_with("no leader within 300ms: "), "{nobody:?}");
    assert_eq!(wait(&servers, &["--for", "quorum"]).code, 0);
    let before = status(&servers, "off", &[]);
    assert_eq!(before.code, 1, "{before:?}");

    let waiting = Process::start("wait", {
        let mut command = Command::new(binary());
        command.args([
            "wait",
            "--lock",
            "job",
            "--ttl",
            "1s",
            "--output",
            "json",
            "--redis",
            &servers.urls().join(","),
        ]);
        command
    });
    let replica = options("a", &servers.urls()).start();
    replica.wait_elected(1, BRIEF);
    assert_eq!(waiting.wait_exit(BRIEF), 0);
    let line = eventually("wait prints its result", BRIEF, || waiting.stdout().into_iter().next());
    let output_json: Json = serde_json::from_str(&line.text).unwrap();
    assert_eq!(
        (&output_json["for"], &output_json["met"], &output_json["holder"]),
        (&"leader".into(), &true.into(), &"a".into())
    );

    wait_until("every node has the key", BRIEF, || servers.values("job").iter().all(Option::is_some));
    let all_up = status(&servers, &replica.control(), &["--output", "json"]);
    assert_eq!(all_up.code, 0, "{all_up:?}");
    let output_json: Json = serde_json::from_str(&all_up.stdout).unwrap();
    let token = replica.leader_json()["token"].clone();
    assert_eq!(
        (&output_json["schema"], &output_json["lock"], &output_json["holder"]),
        (&1.into(), &"job".into(), &"a".into())
    );
    assert_eq!((&output_json["holderKind"], &output_json["token"]), (&"redleader".into(), &token));
    assert_eq!(output_json["quorum"], serde_json::json!({"required": 2, "reachable": 3}));
    for node in output_json["nodes"].as_array().unwrap() {
        assert_eq!((&node["vote"], &node["up"], &node["error"]), (&"held".into(), &true.into(), &Json::Null));
    }
    assert_eq!((&output_json["replica"]["identity"], &output_json["replica"]["leading"]), (&"a".into(), &true.into()));
    // The `replica` field contains the report of `/leader`.
    let fields = |json: &Json| json.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(fields(&output_json["replica"]), fields(&replica.leader_json()));
    let text = status(&servers, &replica.control(), &[]);
    assert_eq!(text.code, 0);
    assert!(text.stdout.contains("leader  a, token") && text.stdout.contains("local   a: leader"), "{text:?}");

    servers[0].kill();
    let degraded = status(&servers, &replica.control(), &[]);
    assert_eq!(degraded.code, 1, "a leader, but not all nodes are up: {degraded:?}");
    assert!(
        degraded.stdout.contains("leader  a, token") && degraded.stdout.contains("connect: refused"),
        "{degraded:?}"
    );
    servers[1].kill();
    assert_eq!(wait(&servers, &["--for", "quorum", "--timeout", "200ms"]).code, 1);
    for rejected in [
        wait(&servers, &["--for", "godot"]),
        wait(&servers, &["--timeout", "5"]),
        status(&servers, "off", &["--output", "xml"]),
    ] {
        assert_eq!(rejected.code, 64, "{rejected:?}");
    }
}

#[test]
#[ignore = "needs redis"]
fn resign_and_drain_work_on_each_kind_of_control_socket() {
    let directory = TempDir::new();
    let socket = format!("unix:{}", directory.join("control").display());
    let loopback = Port::claim();
    for control in ["@redleader-endpoints-test".to_owned(), socket, loopback.address()] {
        let servers = Servers::start(3);
        let replica = options("a", &servers.urls()).args(["--control", &control]).start();
        replica.wait_elected(1, BRIEF);
        let resigned = redleader(&["resign", "--for", "1500ms", "--timeout", "0s", "--control", &control], &[]);
        assert_eq!(resigned.code, 0, "{resigned:?}");
        assert_eq!(resigned.stdout, "stepping down; not campaigning for 1s 500ms\n");
        let down = replica.wait_for_message("stepped down", 1, BRIEF).number("boot_ms").unwrap();
        let again = replica.wait_elected(2, BRIEF).number("boot_ms").unwrap();
        assert!(again - down >= 1400, "did not campaign for {} ms although there is no other replica", again - down);
        let drained = redleader(&["drain", "--control", &control], &[]);
        assert_eq!(drained.code, 0, "{drained:?}");
        assert!(drained.stdout.starts_with("draining: the lock is kept"), "{drained:?}");
        stays_true("it keeps its leadership", TTL, || replica.leads());
        assert_eq!(redleader(&["resign", "--timeout", "0s", "--control", &control], &[]).code, 0);
        replica.wait_for_message("stepped down", 2, BRIEF);
        stays_true("it does not campaign again", TTL, || !replica.leads());
        replica.term();
        assert_eq!(replica.wait_exit(BRIEF), 0);
        let nobody = redleader(&["resign", "--control", &control], &[]);
        assert_eq!(nobody.code, 64, "{nobody:?}");
        assert!(nobody.stderr.starts_with(&format!("cannot connect to a replica at {control}")), "{nobody:?}");
    }
    assert!(!directory.join("control").exists(), "the socket file is removed on exit");
    let off = redleader(&["resign", "--control", "off"], &[]);
    assert_eq!(off.code, 64, "{off:?}");
}

#[test]
#[ignore = "needs redis"]
fn control_rejects_unknown_paths_and_parameters() {
    let servers = Servers::start(1);
    let control = Port::claim();
    let replica = options("a", &servers.urls()).args(["--control", &control.address()]).start();
    replica.wait_elected(1, BRIEF);
    let ask = |method: &str, path: &str, headers: &str| {
        HttpConnection::connect(&control.address(), BRIEF).unwrap().request(method, path, headers).unwrap().status
    };
    for (method, path, headers, status) in [
        ("GET", "/leader", "", 200),
        ("HEAD", "/leader", "", 200),
        ("GET", "/resign", "", 405),
        ("POST", "/resign?for=soon", "", 400),
        ("POST", "/resign?for=5M", "", 400),
        ("POST", "/resign?till=30s", "", 400),
        ("POST", "/resign?for=48h", "", 400),
        ("POST", "/drain?now=1", "", 400),
        ("POST", "/nowhere", "", 404),
        ("GET", "/readyz", "", 404),
        ("GET", "/metrics", "", 404),
        ("POST", "/drain", "content-length: 3\r\n", 413),
        ("POST", "/drain", "origin: http://example.com\r\n", 403),
    ] {
        assert_eq!(ask(method, path, headers), status, "{method} {path} {headers}");
    }
    assert!(replica.leads());
    assert_eq!(replica.leader_json()["state"], "leader", "no request changed the state");
}

#[test]
#[ignore = "needs root"]
fn only_the_own_user_and_root_can_use_control_as_root() {
    let servers = Servers::start(1);
    let directory = TempDir::new();
    // A copy that another user can run.
    let copy = directory.join("redleader");
    std::fs::copy(binary(), &copy).unwrap();
    for path in [directory.path(), &copy] {
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    }
    let as_user = |uid: &str, words: &[&str]| {
        let mut command = Command::new("setpriv");
        command.args(["--reuid", uid, "--regid", uid, "--clear-groups", "--"]).arg(&copy).args(words);
        run("redleader as another user", command, BRIEF)
    };
    let socket = format!("unix:{}", directory.join("control").display());
    for (control, message) in [("@redleader-other-user", "status 403"), (&socket, "Permission denied")] {
        let replica = options("a", &servers.urls()).args(["--control", control]).start();
        replica.wait_elected(1, BRIEF);
        for words in [&["resign", "--control", control][..], &["drain", "--control", control]] {
            let rejected = as_user("65534", words);
            assert_eq!(rejected.code, 64, "{rejected:?}");
            assert!(rejected.stderr.contains(message), "{rejected:?}");
        }
        assert_eq!(replica.leader_json()["state"], "leader", "the commands had no effect");
        assert_eq!(redleader(&["resign", "--timeout", "0s", "--control", control], &[]).code, 0, "root is allowed");
        replica.wait_for_message("stepped down", 1, BRIEF);
        servers[0].cli(&["FLUSHALL"]);
    }
    // For a replica of another user: that user and root may control it, and a third user may not.
    let port = Port::claim();
    let mut command = Command::new("setpriv");
    command.args(["--reuid", "65534", "--regid", "65534", "--clear-groups", "--"]).arg(&copy);
    command.args(["run", "--lock", "other", "--redis", &servers[0].url(), "--listen", &port.address()]);
    let _process = Process::start("redleader as another user", command);
    eventually("it answers", BRIEF, || HttpConnection::connect(&port.address(), BRIEF).ok());
    let control = format!("@redleader-{}", port.number());
    assert_eq!(as_user("65534", &["drain", "--control", &control]).code, 0);
    assert_eq!(as_user("65533", &["drain", "--control", &control]).code, 64);
    assert_eq!(redleader(&["drain", "--control", &control], &[]).code, 0);
}

/// Kubernetes probes a pod at its address, which is IPv6 in some clusters and IPv4 in others.
#[test]
fn a_port_without_a_host_is_served_on_ipv4_and_ipv6() {
    let port = Port::claim();
    let mut command = Command::new(binary());
    let listen = format!(":{}", port.number());
    command.args(["run", "--lock", "job", "--redis", "redis://127.0.0.1:1", "--listen", &listen]);
    let _process = Process::start("dual-stack replica", command);
    for address in [port.address(), format!("[::1]:{}", port.number())] {
        let livez = || HttpConnection::connect(&address, BRIEF).ok()?.get("/livez").ok();
        assert_eq!(eventually(&format!("{address} answers"), BRIEF, livez).status, 200);
    }
}

#[test]
#[ignore = "needs redis"]
fn an_identity_does_not_read_as_the_lack_of_a_leader() {
    for identity in ["nobody", "foreign"] {
        let nodes = Servers::start(1);
        let replica = options(identity, &nodes.urls()).start();
        let leads = format!("<strong class=\"good\">the replica named {identity}</strong> leads");
        eventually("the page names the leader", BRIEF, || {
            let page = replica.connect().ok()?.request("GET", "/", "Accept: text/html\r\n").ok()?;
            page.body.contains(&leads).then_some(())
        });
    }
}
