//! Configuration of the real binary: errors that are detected without contacting a node, and every way to set a
//! password.

use std::process::Command;
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::secrets::Outputs;
use super::typed::{quorum, utf16, without_control, write};
use test_support::{
    BRIEF, Certificates, Flavour, Output, Port, Process, Replica, ReplicaOptions, Server, ServerOptions, Servers,
    TempDir, binary, eventually, run, wait_until,
};

/// Asserts that the binary exits with 64 within a second, and prints one line per expected error, starting with that
/// text.
#[track_caller]
fn assert_rejected(words: &[&str], env: &[(&str, &str)], errors: &[&str]) {
    let is_quick = |output: &Output| output.took < Duration::from_secs(1);
    let output = eventually("it exits within a second", BRIEF, || Some(without_control(words, env)).filter(is_quick));
    let what = format!("{words:?} {env:?}: {output:?}");
    assert_eq!(output.code, 64, "{what}");
    assert_eq!(output.stdout, "", "{what}");
    let lines: Vec<&str> = output.stderr.lines().collect();
    assert_eq!(lines.len(), errors.len(), "{what}");
    for (line, error) in lines.iter().zip(errors) {
        assert!(line.starts_with(error), "{what}");
    }
    assert!(!output.stderr.contains("panicked") && !output.stderr.contains("RUST_BACKTRACE"), "{what}");
}

const VALID_ARGS: [&str; 7] = ["run", "--lock", "job", "--redis", "redis://127.0.0.1:1", "--listen", "127.0.0.1:0"];

fn valid_args_with<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&VALID_ARGS[..], more].concat()
}

/// Reported against another project: <https://github.com/kubernetes-sigs/controller-runtime/issues/1760>
#[test]
fn unsafe_timing_is_rejected_within_a_second() {
    let huge = "1000000000000000000";
    let huge_seconds = "1000000000000000000s";
    for (flags, error) in [
        (&["--renew-every", "8s"][..], "--renew-every"),
        (&["--renew-every", "7s", "--grace", "1s"], "--renew-every"),
        (&["--grace", "8s"], "--grace"),
        (&["--quarantine", "1s"], "--quarantine"),
        (&["--clock-margin", "60%"], "--clock-margin"),
        (&["--ttl", "1ms"], "--ttl"),
    ] {
        assert_rejected(&valid_args_with(flags), &[], &[error]);
    }
    // Two constraints are violated, and both are reported.
    assert_rejected(&valid_args_with(&["--node-timeout", "4s"]), &[], &["--renew-every", "--renew-every"]);
    let flags = ["--ttl", "--renew-every", "--node-timeout", "--grace", "--quarantine", "--connect-timeout"];
    let variables = flags.map(|flag| format!("REDLEADER_{}", flag[2..].replace('-', "_").to_uppercase()));
    for value in ["0", "-5s", huge, huge_seconds, "", "8 parsecs", "10^18"] {
        assert_rejected(&valid_args_with(flags.map(|flag| [flag, value]).as_flattened()), &[], &flags);
        assert_rejected(&VALID_ARGS, &variables.each_ref().map(|variable| (variable.as_str(), value)), &flags);
    }
    // Zero is a valid duration, but conflicts with the other settings.
    for flag in flags {
        let output = without_control(&valid_args_with(&[flag, "0s"]), &[]);
        assert!(output.code == 64 && output.stderr.contains(flag), "{output:?}");
    }
    let directory = TempDir::new();
    let file = directory.write("nodes", "");
    let words = ["run", "--lock", "job", "--redis-file", file.to_str().unwrap()];
    assert_rejected(&words, &[], &["--redis-file: the file lists no nodes"]);
}

#[test]
fn an_address_in_use_is_rejected() {
    let in_use = Port::claim();
    let _listener = std::net::TcpListener::bind(in_use.address()).unwrap();
    let output = without_control(&["run", "--lock", "job", "--redis", "redis://h", "--listen", &in_use.address()], &[]);
    assert_eq!(output.code, 64, "{output:?}");
    assert!(output.stderr.contains(&format!("cannot listen on --listen {}", in_use.address())), "{output:?}");
}

const PASSWORDS: [&str; 8] = ["xxx#", "p@ss/w:rd", "abc%de", "abcde%", "%2F", "RanDoMStRIng=", "a+b c", "p\u{e4}$$"];

/// Reported against another project: <https://github.com/redis-rs/redis-rs/issues/517>
#[test]
#[ignore = "needs openssl"]
fn every_password_authenticates_in_every_form() {
    let certificates = Certificates::generate();
    let options = [ServerOptions::new(), ServerOptions::new().tls(&certificates)];
    let servers = options.map(|options| Server::start(Flavour::Redis70, options));
    let mut clients = servers.each_ref().map(|server| server.client().unwrap());
    // With two nodes, a quorum needs both.
    let urls = servers.each_ref().map(Server::url).join("\n");
    let (directory, ca, long) = (TempDir::new(), certificates.ca(), "x".repeat(200));
    let ask = |env: &[(&str, &str)]| quorum(&["--redis-ca-file", ca.to_str().unwrap()], env);
    let passwords = ["pw\n", " p w\t", "\"pw\" # x", &long].into_iter().chain(PASSWORDS);
    // One trailing line ending is not part of the password.
    for (password, end) in passwords.zip(["\n", "\r\n", ""].into_iter().cycle()) {
        for client in &mut clients {
            client.call(&["CONFIG", "SET", "requirepass", password]).unwrap();
        }
        let text = format!("{password}{end}");
        let with_password = urls.replace("://", &format!("://:{}@", utf8_percent_encode(&text, NON_ALPHANUMERIC)));
        let in_file = |bytes: Vec<u8>| {
            let file = write(&directory, "password", bytes);
            ask(&[("REDLEADER_REDIS", &urls), ("REDLEADER_REDIS_PASSWORD_FILE", file.to_str().unwrap())])
        };
        let outputs = [
            ask(&[("REDLEADER_REDIS", &with_password)]),
            ask(&[("REDLEADER_REDIS_FILE", directory.write("nodes", &with_password).to_str().unwrap())]),
            ask(&[("REDLEADER_REDIS", &urls), ("REDLEADER_REDIS_PASSWORD", &text)]),
            in_file(text.clone().into()),
            in_file(if end == "\r\n" { utf16(&text) } else { format!("\u{feff}{text}").into() }),
        ];
        assert!(outputs.iter().all(|output| output.code == 0), "{text:?}: {outputs:?}");
    }
    assert_eq!(
        ask(&[("REDLEADER_REDIS", &urls), ("REDLEADER_REDIS_PASSWORD", "wrong")]).code,
        1,
        "a wrong password fails"
    );
}

#[test]
fn an_unencoded_special_character_is_rejected_without_showing_the_secret() {
    for (password, advice) in [("S3cr3t#", "%23"), ("S3cr3t%", "%25"), ("S3cr3t%zz", "%25"), ("S3cr3t@x", "%40")] {
        let url = format!("redis://:{password}@127.0.0.1:1");
        for (words, env) in [
            (&["run", "--lock", "job"][..], vec![("REDLEADER_REDIS", url.as_str())]),
            (&["run", "--lock", "job", "--redis", &url], vec![]),
            (&["status", "--lock", "job"], vec![("REDLEADER_REDIS", url.as_str())]),
        ] {
            let output = without_control(words, &env);
            assert_eq!((output.code, output.stdout.as_str()), (64, ""), "{output:?}");
            let text = &output.stderr;
            assert!(text.contains(advice) && text.contains("--redis-password-file"), "{text}");
            assert!(!text.contains("S3cr3t"), "{text}");
        }
    }
}

/// Reported against another project: <https://github.com/redis/node-redis/issues/2734>
#[test]
#[ignore = "needs openssl"]
fn ipv6_literals_connect() {
    let certificates = Certificates::generate();
    let plain = Server::start(Flavour::Redis70, ServerOptions::new().ipv6());
    let tls = Server::start(Flavour::Redis70, ServerOptions::new().ipv6().tls(&certificates));
    for server in [&plain, &tls] {
        server.cli(&["ACL", "SETUSER", "u", "on", ">p#", "~*", "&*", "+@all"]);
    }
    let label = format!("[::1]:{}", plain.port());
    let ca = certificates.ca();
    for url in [
        format!("redis://{label}"),
        format!("redis://[0000:0000:0000:0000:0000:0000:0000:0001]:{}", plain.port()),
        format!("redis://u:p%23@{label}/0"),
        format!("rediss://u:p%23@[::1]:{}/0", tls.port()),
        format!("rediss://[0:0:0:0:0:0:0:1]:{}/2", tls.port()),
    ] {
        let replica =
            with_trace_log("a").env("REDLEADER_REDIS", &url).args(["--redis-ca-file", ca.to_str().unwrap()]).start();
        let ending = if url.ends_with("/2") { "/2" } else { "" };
        let server = if url.starts_with("rediss") { &tls } else { &plain };
        let sample = format!("redleader_node_up{{node=\"[::1]:{}{ending}\"}} 1", server.port());
        eventually(&sample, BRIEF, || replica.get("/metrics").ok()?.body.contains(&sample).then_some(()));
    }
}

#[test]
fn an_ipv6_zone_and_an_address_without_brackets_are_rejected_with_a_hint() {
    let words = ["run", "--lock", "job", "--redis", "redis://[fe80::1%eth0]:7001,redis://::1:7001"];
    let brackets = "--redis: URL 2 is an ambiguous IPv6 address: write it in brackets, as in redis://[::1]:6379";
    assert_rejected(&words, &[], &["--redis: URL 1 has an IPv6 zone", brackets]);
}

/// Two secrets that are put into every input that accepts one. Percent-encoding changes both.
const SECRET: &str = "C4nary#s3cret%2Fx";
const USER: &str = "C4nary-us3r";

/// Parts of the secrets, in case their special characters were changed.
const SECRET_PARTS: [&[u8]; 3] = [b"C4nary", b"s3cret", b"y-us3r"];

impl Outputs {
    fn check_command_line(&mut self, pid: u32) {
        let bytes = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap();
        let text = String::from_utf8_lossy(&bytes).replace('\0', " ");
        assert!(text.contains("redleader"), "{text}");
        self.check("a command line", &text);
    }

    fn check_replica(&mut self, what: &str, replica: &Replica) {
        for path in ["/readyz", "/healthz", "/livez", "/startupz", "/metrics", "/leader", "/", "/nowhere"] {
            let response = replica.get(path).unwrap();
            self.check(&format!("{what}, {path}"), &format!("{:?} {}", response.headers, response.body));
        }
        self.check_command_line(replica.pid());
    }

    fn check_log(&mut self, what: &str, replica: &Replica) {
        let lines = replica.process().stderr();
        assert!(lines.iter().any(|line| line.text.contains("\"DEBUG\"")), "expected DEBUG lines in the log");
        for line in lines {
            self.check(what, &line.text);
        }
    }
}

/// Puts credentials into the first URL, and sets a user and a password for the other nodes by file or environment
/// variable.
fn with_secrets(options: ReplicaOptions, urls: &[String], password_file: Option<&str>) -> ReplicaOptions {
    let encoded = utf8_percent_encode(SECRET, NON_ALPHANUMERIC).to_string();
    let user = utf8_percent_encode(USER, NON_ALPHANUMERIC).to_string();
    let mut list: Vec<String> = urls.to_vec();
    // The others take their credentials from the flags.
    list[0] = list[0].replace("://", &format!("://{user}:{encoded}@"));
    let options = options.env("REDLEADER_REDIS", &list.join(",")).env("REDLEADER_REDIS_USERNAME", USER);
    match password_file {
        Some(path) => options.env("REDLEADER_REDIS_PASSWORD_FILE", path),
        None => options.env("REDLEADER_REDIS_PASSWORD", SECRET),
    }
}

fn command_with_secrets(words: &[&str], urls: &[String]) -> Command {
    let encoded = utf8_percent_encode(SECRET, NON_ALPHANUMERIC).to_string();
    let mut command = Command::new(binary());
    let url = urls[0].replace("://", &format!("://{USER}:{encoded}@"));
    command.args(words).env("REDLEADER_REDIS", [&url, &urls[1], &urls[2]].map(String::as_str).join(","));
    command
        .env("REDLEADER_LOCK", "job")
        .env("REDLEADER_CONTROL", "off")
        .env("REDLEADER_TTL", "1s")
        .env("REDLEADER_NODE_TIMEOUT", "200ms")
        .env("REDLEADER_REDIS_USERNAME", USER)
        .env("REDLEADER_REDIS_PASSWORD", SECRET);
    command
}

/// Changes the test's user on every server.
fn set_user(servers: &Servers, words: &[&str]) {
    for server in servers.iter() {
        assert_eq!(server.cli(&[&["ACL", "SETUSER", USER], words].concat()).text(), "OK");
    }
}

fn with_trace_log(identity: &str) -> ReplicaOptions {
    let none: [&str; 0] = [];
    let args = ["--ttl", "1s", "--node-timeout", "200ms", "--log-level", "trace"];
    ReplicaOptions::new("job", identity, &none).args(args)
}

fn wait_for_kind(replica: &Replica, kind: &str) {
    wait_until(&format!("{kind} is logged"), BRIEF, || {
        replica.logged("node has no vote").iter().any(|line| line.text("kind") == kind)
    });
}

/// Reported against another project: <https://github.com/plastic-labs/honcho/issues/866>
#[test]
#[ignore = "needs redis"]
fn a_secret_in_every_input_appears_nowhere_while_all_is_well() {
    let mut outputs = Outputs::free_of(&SECRET_PARTS);
    let servers = Servers::start(3);
    set_user(&servers, &["on", &format!(">{SECRET}"), "~*", "&*", "+@all"]);
    let directory = TempDir::new();
    let file = directory.write("password", SECRET);
    let urls = servers.urls();
    let leader = with_secrets(with_trace_log("a"), &urls, Some(file.to_str().unwrap())).start();
    leader.wait_elected(1, BRIEF);
    let standby = with_secrets(with_trace_log("b"), &urls, None).start();
    wait_until("b sees a as the holder", BRIEF, || standby.leader_json()["holder"] == "a");
    for words in [
        &["status", "--control", &leader.control()][..],
        &["status", "--output", "json", "--control", &leader.control()],
        &["wait"],
        &["wait", "--for", "quorum", "--output", "json"],
        &["drain", "--control", &standby.control()],
    ] {
        wait_until(words[0], BRIEF, || {
            let output = run("redleader", command_with_secrets(words, &urls), BRIEF);
            outputs.check_output(words[0], &output);
            output.code == 0
        });
    }
    let rejected = run("resign", command_with_secrets(&["resign", "--control", &standby.control()], &urls), BRIEF);
    assert_eq!(rejected.code, 64, "{rejected:?}");
    outputs.check_output("resign", &rejected);
    let doctor = run("doctor", command_with_secrets(&["doctor", "--for", "100ms"], &urls), BRIEF);
    assert!(doctor.code <= 1 && !doctor.stdout.is_empty(), "{doctor:?}");
    outputs.check_output("doctor", &doctor);
    outputs.check_replica("a leader", &leader);
    outputs.check_replica("a standby", &standby);
    // Both replicas lose an ACL permission while they run.
    set_user(&servers, &["-eval", "-evalsha"]);
    wait_for_kind(&leader, "noperm");
    outputs.check_replica("a leader without an ACL permission", &leader);
    for replica in [&leader, &standby] {
        replica.term();
        replica.wait_exit(BRIEF);
        outputs.check_log(replica.identity(), replica);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_secret_in_every_input_appears_nowhere_while_nothing_works() {
    let mut outputs = Outputs::free_of(&SECRET_PARTS);
    let servers = Servers::start(3);
    set_user(&servers, &["on", ">other", "~*", "&*", "+@all"]);
    let plain = servers.urls();
    let encrypted: Vec<String> = plain.iter().map(|url| url.replace("redis://", "rediss://")).collect();
    let absent = ["redis://127.0.0.1:1", "redis://no-such-host.invalid", "rediss://127.0.0.1:2"].map(str::to_owned);
    for (urls, kind) in [(&plain[..], "auth"), (&encrypted[..], "tls"), (&absent[..], "connect")] {
        let replica = with_secrets(with_trace_log("c"), urls, None).start();
        wait_for_kind(&replica, kind);
        outputs.check_replica(kind, &replica);
        replica.term();
        replica.wait_exit(BRIEF);
        outputs.check_log(kind, &replica);
        let output = run("status", command_with_secrets(&["status"], urls), BRIEF);
        assert_eq!(output.code, 1, "{output:?}");
        outputs.check_output(kind, &output);
        let output = run("doctor", command_with_secrets(&["doctor", "--for", "100ms"], urls), BRIEF);
        assert_eq!(output.code, 64, "{output:?}");
        outputs.check_output(kind, &output);
    }
    // The command line of `wait` can be read while it is waiting.
    let waiting = Process::start("wait", command_with_secrets(&["wait", "--timeout", "1m"], &absent));
    eventually("it prints what it waits for", BRIEF, || waiting.stderr().first().cloned());
    outputs.check_command_line(waiting.pid());
    waiting.stderr().into_iter().for_each(|line| outputs.check("wait", &line.text));
}

#[test]
fn a_secret_in_the_wrong_place_is_not_repeated() {
    let mut outputs = Outputs::free_of(&SECRET_PARTS);
    let urls = ["redis://127.0.0.1:1", "redis://127.0.0.1:2", "redis://127.0.0.1:3"].map(str::to_owned);
    let mut help_of_run = String::new();
    for name in ["run", "status", "doctor", "wait", "resign", "drain", "demo"] {
        let output = run("help", command_with_secrets(&[name, "--help"], &urls), BRIEF);
        assert_eq!(output.code, 0);
        outputs.check_output(&format!("{name} --help"), &output);
        let flags = output.stdout.lines().filter_map(|line| line.trim_start().split(' ').next());
        let flags: Vec<&str> = flags.filter(|word| word.starts_with("--") && *word != "--help").collect();
        assert!(!flags.is_empty(), "{output:?}");
        // A lock and a user can have any name, and a path is shown if the file cannot be read.
        let takes_any = |flag: &str| ["--lock", "--redis-username"].contains(&flag) || flag.ends_with("-file");
        // All commands read the flags that they share with `run` in the same way.
        if name == "run" {
            help_of_run.clone_from(&output.stdout);
        }
        let is_shared = |flag: &str| name != "run" && help_of_run.contains(&format!("  {flag} <"));
        for flag in flags.into_iter().filter(|flag| !takes_any(flag) && !is_shared(flag)) {
            for value in [SECRET, &format!("redis://{USER}:{SECRET}@h")] {
                let mut command = command_with_secrets(&[name, flag, value], &urls);
                command.env_remove("REDLEADER_REDIS").env("REDLEADER_LISTEN", "off");
                let output = run("a secret in the wrong flag", command, BRIEF);
                assert_eq!(output.code, 64, "{name} {flag}: {output:?}");
                outputs.check_output(&format!("{name} {flag}"), &output);
            }
        }
    }
    let with_secret = |form: &str| form.replace("SECRET", SECRET);
    for url in ["redis://u:SECRET@h", "SECRET://h", "redis://h/SECRET", "SECRET", "redis://h?SECRET"].map(with_secret) {
        for name in ["run", "status", "wait"] {
            let output = without_control(&[name, "--lock", "job"], &[("REDLEADER_REDIS", &url)]);
            assert_eq!(output.code, 64, "{output:?}");
            outputs.check_output("an invalid URL", &output);
        }
    }
}
