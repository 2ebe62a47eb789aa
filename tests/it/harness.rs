//! Tests of the test harness, on which all other results depend.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use test_support::{
    Answer, Certificates, Data, Direction, Fake, Flavour, Mode, Proxy, Replica, ReplicaOptions, SOON, Server,
    ServerOptions, Servers, TempDir, boot_ms, eventually, let_time_pass, resp::Client, run, wait_until, with_timers,
};

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_server_of_each_flavour_starts_hangs_dies_and_comes_back_empty_or_with_its_data() {
    for flavour in Flavour::ALL {
        let mut server = Server::start(flavour, ServerOptions::new());
        let address = server.address();
        assert_eq!(server.cli(&["SET", "k", "v"]).text(), "OK");
        server.stop();
        let mut client = Client::tcp(&address, Duration::from_millis(200)).expect("the kernel accepts");
        assert!(client.call(&["PING"]).is_err(), "a stopped server must not answer");
        server.cont();
        assert_eq!(eventually("the late answer", SOON, || client.read().ok()).text(), "PONG");
        server.cli(&["SAVE"]);
        server.restart(Data::Kept);
        assert_eq!(server.cli(&["GET", "k"]).text(), "v", "{}", flavour.as_str());
        server.kill();
        assert!(Client::tcp(&address, SOON).is_err());
        server.start_again(Data::Lost);
        assert!(server.cli(&["GET", "k"]).is_nil());
        assert_eq!(server.address(), address);
    }
}

#[test]
#[ignore = "needs openssl"]
fn a_server_supports_a_password_and_tls_together() {
    let certificates = Certificates::generate();
    let server = Server::start(Flavour::Redis70, ServerOptions::new().password("pa ss").tls(&certificates).ipv6());
    assert_eq!(server.cli(&["PING"]).text(), "PONG");
    let mut client = std::process::Command::new("openssl");
    client.args(["s_client", "-brief", "-verify_return_error", "-servername", "localhost", "-CAfile"]);
    client.arg(certificates.ca()).args(["-connect", &server.address()]);
    client.arg("-no_ign_eof");
    let process = test_support::Process::start("s_client", client);
    wait_until("the certificate verifies", SOON, || {
        process.stderr().iter().any(|line| line.text.contains("Verification: OK"))
    });
}

#[test]
#[ignore = "needs redis"]
fn monitor_distinguishes_client_requests_from_script_commands() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let monitor = server.monitor();
    let mut client = Client::tcp(&server.address(), SOON).unwrap();
    client.call(&["EVAL", "return redis.call('SET', KEYS[1], 'a \"b\"')", "1", "k"]).unwrap();
    wait_until("both lines are seen", SOON, || monitor.lines().len() >= 2);
    assert_eq!(monitor.requests().len(), 1);
    assert_eq!(monitor.requests()[0].name, "EVAL");
    let inner = monitor.lines().into_iter().find(|line| line.is_script()).expect("the script's command is seen");
    assert_eq!((inner.name.as_str(), inner.args.join("|").as_str()), ("SET", "k|a \"b\""));
}

#[test]
#[ignore = "needs redis"]
fn a_proxy_forwards_drops_rejects_and_resets() {
    with_timers(|timers| {
        let servers = Servers::start(1);
        let proxy = Proxy::start(&servers[0].address());
        let connect = || Client::tcp(&proxy.address(), SOON);
        let impatient = || Client::tcp(&proxy.address(), Duration::from_millis(timers.renew));
        assert_eq!(connect().unwrap().call(&["PING"]).unwrap().text(), "PONG");
        let mut client = impatient().unwrap();
        proxy.set(Mode::DropReplies);
        assert!(client.call(&["SET", "k", "executed"]).is_err());
        wait_until("the SET is executed", SOON, || servers[0].cli(&["EXISTS", "k"]).int() == Some(1));
        proxy.set(Mode::Blackhole);
        let mut second = impatient().unwrap();
        assert!(second.call(&["SET", "k", "swallowed"]).is_err());
        wait_until("the proxy sees the request", SOON, || proxy.count("SET") == 2);
        assert_eq!(servers[0].cli(&["GET", "k"]).text(), "executed");
        proxy.set(Mode::Pass);
        assert!(second.call(&["PING"]).is_err(), "a connection that lost bytes must not recover");
        wait_until("the proxy sees the request", SOON, || proxy.count("PING") == 2);
        proxy.set(Mode::Refuse);
        eventually("the proxy rejects connections", SOON, || connect().err());
        proxy.set(Mode::Pass);
        let mut third = connect().unwrap();
        assert_eq!(third.call(&["PING"]).unwrap().text(), "PONG");
        proxy.reset();
        assert_eq!(third.call(&["PING"]).unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
        let names: Vec<String> =
            proxy.seen().into_iter().map(|seen| format!("{} {}", seen.connection, seen.name)).collect();
        assert_eq!(names, ["1 PING", "2 SET", "3 SET", "3 PING", "4 PING"]);
    });
}

#[test]
#[ignore = "needs redis"]
fn a_proxy_delays_stalls_truncates_and_closes_half() {
    let servers = Servers::start(1);
    let proxy = Proxy::start(&servers[0].address());
    let mut client = Client::tcp(&proxy.address(), SOON).unwrap();
    proxy.delay(Duration::from_millis(60));
    let began = boot_ms();
    assert_eq!(client.call(&["PING"]).unwrap().text(), "PONG");
    let took = boot_ms() - began;
    assert!(took >= 119, "60 ms each way took {took} ms");
    proxy.delay(Duration::ZERO);
    proxy.set(Mode::Stall);
    client.send(&test_support::resp::command(&["SET", "k", "late"])).unwrap();
    wait_until("the request is read", SOON, || proxy.count("SET") == 1);
    assert!(servers[0].cli(&["GET", "k"]).is_nil());
    proxy.set(Mode::Pass);
    assert_eq!(client.read().unwrap().text(), "OK");
    proxy.truncate_next_reply(3);
    assert_eq!(client.call(&["GET", "k"]).unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
    let mut second = Client::tcp(&proxy.address(), SOON).unwrap();
    second.call(&["PING"]).unwrap();
    proxy.half_close();
    assert_eq!(second.read().unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
}

#[test]
#[ignore = "needs redis"]
fn a_held_request_arrives_late_even_if_its_client_has_left() {
    let servers = Servers::start(1);
    let proxy = Proxy::start(&servers[0].address());
    let hold = proxy.hold(Direction::Request, b"held-value");
    let mut client = Client::tcp(&proxy.address(), SOON).unwrap();
    client.send(&test_support::resp::command(&["SET", "k", "held-value"])).unwrap();
    assert_eq!(hold.caught(SOON), 1);
    drop(client);
    let mut second = Client::tcp(&proxy.address(), SOON).unwrap();
    assert_eq!(second.call(&["SET", "k", "overtakes"]).unwrap().text(), "OK");
    hold.release();
    wait_until("the late request is executed", SOON, || servers[0].cli(&["GET", "k"]).text() == "held-value");
    let hold = proxy.hold(Direction::Reply, b"held-value");
    second.send(&test_support::resp::command(&["GET", "k"])).unwrap();
    assert_eq!(hold.caught(SOON), 2);
    hold.release();
    assert_eq!(second.read().unwrap().text(), "held-value");
}

#[test]
fn a_fake_server_sends_scripted_replies() {
    let fake = Fake::start(|call| match call.name.as_str() {
        "PING" => Answer::error("LOADING for ever"),
        "GET" => Answer::BytesThenClose(b"$5\r\nab".to_vec()),
        _ => Answer::info("4.0.1", "aa", "slave"),
    });
    let mut client = Client::tcp(&fake.address(), SOON).unwrap();
    assert!(client.call(&["ping"]).unwrap().is_error());
    assert!(client.call(&["INFO"]).unwrap().text().contains("redis_version:4.0.1"));
    assert!(client.call(&["GET", "k"]).is_err());
    assert_eq!(fake.calls().len(), 3);
    assert_eq!(fake.calls()[2].word(1), "k");
}

#[test]
fn a_tracked_leadership_ends_with_a_step_down_or_the_death_of_the_process() {
    let directory = TempDir::new();
    let script = "#!/bin/sh\n\
        say() { echo \"{\\\"message\\\":\\\"$1\\\",\\\"token\\\":$2,\\\"boot_ms\\\":$3}\" >&2; }\n\
        say elected 7 100; say 'stepping down' 7 140; say 'stepped down' 7 150; say elected 9 200\n\
        exec sleep 60\n";
    let fake_binary = directory.write("stand-in", script);
    std::fs::set_permissions(&fake_binary, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let replica = ReplicaOptions::new("lock", "a", &["redis://127.0.0.1:1"]).binary(fake_binary).start();
    assert_eq!(replica.wait_elected(2, SOON).number("token"), Some(9));
    let ends = |replica: &Replica| replica.track().terms.iter().map(|term| term.end).collect::<Vec<_>>();
    assert_eq!(ends(&replica), [Some(150), None]);
    assert_eq!(replica.readyz().0, 0);
    let before = boot_ms();
    replica.stop();
    let stopped = boot_ms();
    let_time_pass("time while stopped does not count as leading", Duration::from_millis(30));
    assert!(replica.kill9() >= stopped + 30);
    assert!((before..=stopped).contains(&ends(&replica)[1].expect("the leadership has ended")));
    assert_eq!(replica.wait_exit(SOON), 137);
}

#[test]
#[ignore = "needs redis"]
fn a_missing_series_or_a_dead_replica_does_not_read_as_zero() {
    let servers = Servers::start(1);
    let replica = ReplicaOptions::new("metrics", "a", &servers.urls()).start();
    let fails = |name, labels: &[_]| catch_unwind(AssertUnwindSafe(|| replica.metric(name, labels))).is_err();
    assert_eq!(replica.metric("stepdowns_total", &[("reason", "lost")]), 0.0);
    assert!(fails("step_downs_total", &[]));
    assert!(fails("stepdowns_total", &[("reason", "no-such-reason")]));
    assert_eq!(replica.optional_metric("app_healthy", &[]), None);
    assert!(catch_unwind(AssertUnwindSafe(|| replica.optional_metric("app_health", &[]))).is_err());
    replica.kill9();
    assert!(fails("stepdowns_total", &[]));
}

#[test]
fn a_command_is_run_with_its_output_and_code() {
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "echo out; echo err >&2; exit 3"]);
    let output = run("sh", command, SOON);
    assert_eq!((output.code, output.stdout.as_str(), output.stderr.as_str()), (3, "out\n", "err\n"));
}
