//! Each way in which a server rejects a client has a name and a remedy. A fake produces the errors that the real
//! servers here cannot.

use std::process::Command;

use crate::tools::doctor::{Found, fake, name};
use test_support::{
    Answer, BRIEF, Certificates, Fake, Flavour, Port, Process, ReplicaOptions, SERVER_LOCALE, Server, ServerOptions,
    TempDir, binary, eventually, resp, run, wait_until,
};

fn start(flavour: Flavour, args: &[&str]) -> Server {
    Server::start(flavour, ServerOptions::new().args(args.iter().copied()))
}

#[test]
#[ignore = "needs redis"]
fn a_redis_sentinel_is_recognised() {
    let (directory, port) = (TempDir::new(), Port::claim());
    let mut command = Command::new("redis-server");
    command.envs(SERVER_LOCALE);
    command.arg(directory.write("sentinel.conf", "")).args(["--sentinel", "--bind", "127.0.0.1"]);
    let _sentinel = Process::start("sentinel", {
        command.args(["--port", &port.number().to_string()]);
        command
    });
    eventually("the Sentinel listens", BRIEF, || std::net::TcpStream::connect(port.address()).ok());
    for database in ["", "/1"] {
        let found = Found::on(&[format!("redis://{}{database}", port.address())], &[]);
        let node = format!("{}{database}", port.address());
        let finding = found.assert("refused", "sentinel", &[&node], "it is a Sentinel");
        assert_eq!(finding["remedy"], "name standalone servers in --redis, not the Sentinel");
        found.assert_none("unsupported");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_cluster_node_without_the_cluster_command_is_recognised() {
    let server = start(Flavour::Redis70, &["--cluster-enabled", "yes", "--rename-command", "CLUSTER", "SECRET"]);
    server.cli(&["SECRET", "ADDSLOTSRANGE", "0", "16383"]);
    wait_until("the node serves all slots", BRIEF, || {
        server.cli(&["SECRET", "INFO"]).text().contains("cluster_state:ok")
    });
    let found = Found::on(&[server.url()], &[]);
    found.assert("refused", "moved", &[&name(&server)], "it is a cluster node, and CLUSTER INFO failed: ");
    assert_commands_report(&server.url(), &[], ": moved (a cluster shard is not an independent node");
}

#[test]
fn protected_mode_of_a_fake_is_not_reported_as_a_wrong_password() {
    for words in
        ["Redis is running in protected mode", "Running in protected mode", "KeyDB is running in protected mode"]
    {
        let fake = Fake::start(move |_| Answer::BytesThenClose(format!("-DENIED {words} because\r\n").into_bytes()));
        let found = Found::on(&[fake.url()], &[]);
        let finding = found.assert("refused", "protected-mode", &[&fake.address()], "protected mode");
        assert!(finding["remedy"].as_str().unwrap().contains("set a password there"), "{finding}");
        found.assert_none("auth");
    }
}

#[test]
#[ignore = "needs openssl"]
fn a_full_tls_server_is_not_reported_as_a_bad_certificate() {
    let certificates = Certificates::generate();
    let server = Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates));
    let ca = certificates.ca();
    let args = ["--redis-ca-file", ca.to_str().unwrap()];
    let mut held = server.client().unwrap();
    held.call(&["CONFIG", "SET", "maxclients", "1"]).unwrap();
    let node = format!("localhost:{}", server.port());
    let found = Found::on(&[server.url()], &args);
    let finding = found.assert("refused", "tls-closed", &[&node], "");
    assert!(finding["remedy"].as_str().unwrap().contains("raise maxclients"), "{finding}");
    held.call(&["CONFIG", "SET", "maxclients", "100"]).unwrap();
    Found::on(&[server.url()], &args).assert_none("tls-closed");
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_command_that_scripts_lack_is_known_on_each_server() {
    for flavour in Flavour::ALL {
        let server = start(flavour, &["--rename-command", "PEXPIRE", ""]);
        let found = Found::on(&[server.url()], &[]);
        let finding = found.assert("refused", "unsupported", &[&name(&server)], "pexpire: ");
        assert_eq!(finding["remedy"], "enable that command, or connect without the proxy");
        found.assert_none("unknown");
    }
}

#[test]
fn a_fake_envoy_that_lacks_info_gives_no_run_id() {
    let envoy = fake(|call| {
        let is_known = matches!(call.name.as_str(), "EVAL" | "EVALSHA" | "HMGET" | "TYPE");
        (!is_known).then(|| Answer::error(&format!("unsupported command '{}'", call.name)))
    });
    let found = Found::on(&[envoy.url()], &[]);
    found.assert("refused", "no-run-id", &[&envoy.address()], "unsupported command 'INFO'");
    found.assert_none("unknown");
    let no_backend = Fake::start(|_| Answer::error("no upstream host"));
    let found = Found::on(&[no_backend.url()], &[]);
    let finding = found.assert("refused", "upstream", &[&no_backend.address()], "no upstream host");
    assert!(finding["remedy"].as_str().unwrap().contains("behind the proxy"), "{finding}");
}

#[test]
#[ignore = "needs redis"]
fn a_database_that_is_not_there_is_named() {
    let server = start(Flavour::Redis70, &[]);
    let found = Found::on(&[format!("{}/99", server.url())], &[]);
    let finding = found.assert("refused", "database", &[&format!("{}/99", name(&server))], "DB index is out of range");
    assert_eq!(finding["remedy"], "check the number of the database in its URL");
}

/// Up to Redis 7.2, INFO lists every error text. Here those come from thousands of scripts of another client.
#[test]
#[ignore = "needs redis-6.2"]
fn an_info_reply_above_64_kib_is_read() {
    let server = start(Flavour::Redis62, &[]);
    let mut client = server.client().unwrap();
    let script = "return redis.error_reply(ARGV[1])";
    let errors = (0..2500).map(|number| resp::command(&["EVAL", script, "0", &format!("E{number:015} failed")]));
    client.send(&errors.flatten().collect::<Vec<_>>()).unwrap();
    (0..2500).for_each(|_| assert!(client.read().unwrap().is_error()));
    assert!(server.cli(&["INFO"]).text().len() > 64 * 1024);
    let found = Found::on(&[server.url()], &[]);
    found.assert_none("protocol");
    assert_eq!((found.code, &found.json["nodes"][0]["up"]), (1, &true.into()), "{}", found.text);
}

#[test]
#[ignore = "needs redis-6.2"]
fn a_server_that_replicates_whole_scripts_is_accepted() {
    let server = start(Flavour::Redis62, &["--lua-replicate-commands", "no"]);
    let found = Found::on(&[server.url()], &[]);
    assert_eq!((found.code, &found.json["refused"]), (1, &false.into()), "{}", found.text);
}

/// A server rejects one of the scripts' commands with an unknown error.
#[test]
fn an_unknown_error_of_a_fake_is_reported_verbatim() {
    let odd = fake(|call| {
        let is_permission_check = call.name == "EVAL" && call.word(1).contains("string.lower(name)");
        let errors =
            ["set ERR syntax error", "pexpire ERR value is not an integer or out of range", "hset ERR not today"];
        let errors = errors.map(|line| resp::Value::Bulk(Some(line.as_bytes().to_vec()))).to_vec();
        is_permission_check.then(|| Answer::value(&resp::Value::Array(Some(errors))))
    });
    let found = Found::on(&[odd.url()], &[]);
    found.assert("refused", "unknown", &[&odd.address()], "hset: ERR not today");
    assert!(!found.text.contains("syntax error") && !found.text.contains("integer"), "{}", found.text);
}

const TIMING: [&str; 4] = ["--ttl", "1s", "--node-timeout", "200ms"];

/// Asserts that `status`, `wait` and `doctor` give this reason why the node has no vote.
#[track_caller]
pub fn assert_commands_report(url: &str, args: &[&str], reason: &str) {
    for (command, more) in
        [("status", ["--control", "off"]), ("wait", ["--timeout", "0s"]), ("doctor", ["--for", "0s"])]
    {
        let mut process = Command::new(binary());
        process.args([command, "--lock", "job", "--redis", url]).args(TIMING).args(more).args(args);
        let output = run(command, process, BRIEF);
        let words = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(reason), "{reason:?} from {command}:\n{}", output.stdout);
    }
}

/// Asserts that `/readyz` and the three commands give this reason.
#[track_caller]
pub fn assert_reason_everywhere(url: &str, args: &[&str], reason: &str) {
    let replica = ReplicaOptions::new("job", "a", &[url]).args(TIMING).args(args.iter().copied()).start();
    wait_until("/readyz gives the reason", BRIEF, || replica.readyz().1.contains(reason));
    assert_commands_report(url, args, reason);
}

#[test]
#[ignore = "needs redis"]
fn missing_needless_and_wrong_passwords_are_distinguished() {
    let (open, locked) = (start(Flavour::Redis70, &[]), start(Flavour::Redis70, &["--requirepass", "right"]));
    let directory = TempDir::new();
    let file = directory.write("password", "password");
    let with_file = ["--redis-password-file", file.to_str().unwrap()];
    assert_reason_everywhere(&locked.url(), &[], ": auth (the server wants a password, and none was given");
    assert_reason_everywhere(&open.url(), &with_file, ": auth (the server has no password, and one was given");
    assert_reason_everywhere(&locked.url(), &with_file, ": auth (the password or user is wrong");
    // The password is a word of the server's error, and the output does not reveal this by masking it.
    let answer = "WRONGPASS invalid username-password pair or user is disabled.";
    let found = Found::on(&[locked.url()], &with_file);
    assert_eq!(found.assert("refused", "auth", &[&name(&locked)], answer)["what"], answer);
}

#[test]
fn an_error_of_a_fake_that_repeats_the_password_is_not_shown() {
    let directory = TempDir::new();
    let file = directory.write("password", "S3cr3t");
    let with_file = ["--redis-password-file", file.to_str().unwrap()];
    for words in ["ERR what is S3cr3t?", "ERR unknown command 'AUTH S3cr3t'", "ERR s3CR is not known"] {
        let fake = Fake::start(move |_| Answer::error(words));
        let found = Found::on(&[fake.url()], &with_file);
        let (text, json) = (found.text.to_lowercase(), found.json.to_string().to_lowercase());
        assert!(!text.contains("s3cr") && !json.contains("s3cr"), "{text}");
        assert!(text.contains("it may repeat the password") || text.contains("not shown"), "{text}");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_command_that_is_unknown_is_named_everywhere() {
    let directory = TempDir::new();
    let file = directory.write("password", "password");
    let with_file = ["--redis-password-file", file.to_str().unwrap()];
    for flavour in Flavour::ALL {
        for (command, args, database) in [("AUTH", &with_file[..], ""), ("EVAL", &[], ""), ("SELECT", &[], "/1")] {
            let server = start(flavour, &["--rename-command", command, ""]);
            let reason = format!(": unsupported (the command {command} does not work there");
            assert_commands_report(&format!("{}{database}", server.url()), args, &reason);
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn a_damaged_password_file_is_not_blamed_on_the_server() {
    let server = start(Flavour::Redis70, &["--requirepass", "right"]);
    let mut client = server.client().unwrap();
    client.call(&["AUTH", "right"]).unwrap();
    let directory = TempDir::new();
    let file = directory.write("password", "right");
    let options = ReplicaOptions::new("job", "a", &[server.url()]).args(TIMING);
    let replica = options.args(["--redis-password-file", file.to_str().unwrap()]).start();
    for (n, content) in [None, Some(&b""[..]), Some(b"r\xffght")].into_iter().enumerate() {
        replica.wait_elected(n + 1, BRIEF);
        match content {
            None => std::fs::remove_file(&file).unwrap(),
            Some(content) => std::fs::write(&file, content).unwrap(),
        }
        client.call(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]).unwrap();
        wait_until("/readyz names the file", BRIEF, || {
            replica.readyz().1.contains(": auth (the password file is missing")
        });
        directory.write("password", "right");
    }
}

/// With a lower and lower limit of open files, a healthy server is never reported as unreachable.
#[test]
#[ignore = "needs redis"]
fn too_many_open_files_are_not_blamed_on_the_server() {
    let server = start(Flavour::Redis70, &[]);
    let reported = (8..32).filter(|limit| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -n {limit}; exec \"$0\" \"$@\"")]).arg(binary());
        shell.args(["status", "--lock", "job", "--control", "off", "--redis", &server.url()]);
        let output = run("status", shell, BRIEF);
        let words = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(!words.contains("refused, closed or unreachable"), "with {limit} files: {words}");
        words.contains("connect: this process may open no more files or connections")
    });
    assert!(reported.count() > 0, "no limit made only the connection fail");
}
