//! Tests each subcommand from the command line to its configuration or its config errors.

use std::time::Duration;

use tracing::level_filters::LevelFilter;

use super::*;
use crate::program::cli::{Command, parse_from};
use crate::program::http::ControlAddress;
use crate::program::output::log::{LogFormat, LogSettings};
use redleader_core::timing::{Timing, TimingConfig};

const VALID: &str = "--lock job --redis redis://a,redis://b,redis://c";

/// Parses the arguments of `run`. The word EMPTY stands for an empty argument.
fn run(words: &str) -> Result<Config, ConfigError> {
    let words = format!("redleader run {words}");
    let cli = parse_from(words.split_whitespace().map(|word| word.replace("EMPTY", "").into()));
    let Command::Run(args) = cli.map_err(|stop| panic!("{}", stop.text)).unwrap().command else { panic!() };
    Config::from_args(&args)
}

fn errors(words: &str) -> Vec<String> {
    run(words).err().map(|error| error.to_string()).unwrap_or_default().lines().map(str::to_owned).collect()
}

#[test]
fn run_has_the_documented_defaults() {
    let config = run(VALID).unwrap();
    assert_eq!(config.target.lock.as_str(), "job");
    assert_eq!(config.target.nodes.len(), 3);
    assert_eq!(config.target.timing, Timing::new(&TimingConfig::with_ttl(Duration::from_secs(8))).unwrap());
    assert_eq!(config.listen, Listen::Everywhere(9797));
    assert_eq!(config.control, Some(ControlAddress::Abstract("redleader-9797".to_owned())));
    assert_eq!(config.log, LogSettings { level: LevelFilter::INFO, format: LogFormat::Auto });
    assert!(config.warnings.is_empty() && config.app_ready.is_none() && config.leadership_file.is_none());
    let ready = run(&format!("{VALID} --app-ready file:/run/ready")).unwrap().app_ready.unwrap();
    assert_eq!((ready.every, ready.failures, ready.grace), (Duration::from_secs(1), 3, Duration::from_secs(60)));
    assert!(config.identity.as_str().ends_with(&format!("-{}", std::process::id())));
}

#[test]
fn each_error_is_one_line_that_names_its_flag() {
    for (words, expected) in [
        ("--app-ready EMPTY", "--app-ready: is empty"),
        ("--app-ready /run/ready", "--app-ready: must be an http:// URL, file:PATH or exec:COMMAND"),
        ("--app-ready file:a --app-grace 7s", "--app-grace: must be at least the ttl"),
        ("--app-detect 80,0", "--app-detect: must be one of: on, off, or ports such as 8080,8443"),
        ("--app-ready-every 5ms", "--app-ready-every: must be at least 10ms"),
        ("--app-ready-every 25h", "--app-ready-every: is too large"),
        ("--app-grace 1", "--app-grace: has no unit: write it like 500ms, 8s or 1m30s"),
        ("--app-grace 25h", "--app-grace: is too large"),
        ("--app-ready-failures 0", "--app-ready-failures: must be at least 1"),
        ("--app-ready-failures many", "--app-ready-failures: must be a whole number"),
        ("--leadership-file EMPTY", "--leadership-file: is empty"),
        ("--leadership-file /", "--leadership-file: is a directory, not a file"),
        ("--leadership-file /tmp", "--leadership-file: is a directory, not a file"),
        ("--ttl 0s", "--ttl 0s must be at least 100ms"),
        ("--renew-every 100h", "--renew-every 100h must be at most 24h"),
        ("--quarantine 8s", "--quarantine 8s must be at least --ttl 8s x (1 + 10%) = 8.8s"),
        ("--connect-timeout 0s", "--connect-timeout 0s must be at least 1ms"),
        ("--handover-delay -1s", "--handover-delay: must not be negative"),
        ("--stop-timeout EMPTY", "--stop-timeout: is empty"),
        ("--if-held 256 --wait-at-most 0s -- x", "--if-held: must be a whole number from 0 to 255"),
        ("--if-held 3 -- x", "--if-held: needs --wait-at-most"),
        ("--wait-at-most 0s", "--wait-at-most: needs a program: add `-- CMD`"),
        ("--keep-for 10m --on-exit restart -- x", "--keep-for: needs --on-exit exit"),
        ("--keep-for 1000h -- x", "--keep-for: is too large"),
        ("--keep-after never -- x", "--keep-after: must be one of: success, any"),
        ("--clock-margin 10", "--clock-margin: needs the unit %: write it like 10% or 12.5%"),
        ("--clock-margin 60%", "--clock-margin 60% must be more than 0% and at most 50%"),
        ("--max-failed-extends many", "--max-failed-extends: must be a whole number"),
        ("--identity a:b", "--identity: may contain letters, digits, `.`, `_` and `-` only"),
        ("--identity EMPTY", "--identity: is empty"),
        (
            "--listen 9797",
            "--listen: must be :PORT for all addresses, ADDRESS:PORT such as 127.0.0.1:9797 or [::1]:9797, or off",
        ),
        (
            "--control 0.0.0.0:1",
            "--control: must be a loopback address, such as 127.0.0.1:9798: everybody who can reach it can \
             depose the leader",
        ),
        ("--log-level loud", "--log-level: must be one of: error, warn, info, debug, trace"),
        ("--log-format xml", "--log-format: must be one of: auto, text, json"),
        (
            "--redis-file /nowhere/nodes",
            "--redis-file: the file /nowhere/nodes cannot be read: No such file or directory (os error 2)",
        ),
        (
            "--redis-password-file /nowhere/S3cr3t",
            "--redis-password-file: the file cannot be read: No such file or directory (os error 2); its name is not \
             shown, since it may be a secret in place of a path",
        ),
        ("--redis-ca-file /", "--redis-ca-file: the file cannot be read: is a directory"),
        ("--redis-cert-file /dev/null", "--redis-cert-file: needs --redis-key-file"),
        ("--redis-key-file /dev/null", "--redis-key-file: needs --redis-cert-file"),
        ("--redis redis://A:6379/1", "--redis: a:6379 is named more than once: each node has one vote"),
        ("--redis http://S3cr3t", "--redis: URL 4 must begin with redis://, rediss:// or unix://"),
        ("--redis redis://d,,", "--redis: URL 5 is empty"),
        (
            "--redis redis://:S3cr3t@d",
            "--redis: URL 4 has a password, and every process can read the command line: use \
                 REDLEADER_REDIS, --redis-file or --redis-password-file instead",
        ),
        ("--pod-name a/b", "--pod-name: must be 1 to 253 characters long, with only a-z, A-Z, 0-9, `.` and `-`"),
    ] {
        assert_eq!(errors(&format!("{VALID} {words}")), [expected], "{words}");
    }
}

#[test]
fn all_errors_are_reported_at_once_without_secrets() {
    let words = "--ttl S3cr3t --clock-margin S3cr3t --identity S3cr3t: --listen S3cr3t --control S3cr3t \
                 --redis redis://:S3cr3t#@h --redis redis://u:S3cr3t@h --redis-password-file S3cr3t \
                 --log-level S3cr3t --log-format S3cr3t --max-failed-extends S3cr3t --pod-uid S3cr3t_";
    let lines = errors(words);
    let flags: Vec<&str> = lines.iter().filter_map(|line| line.split(':').next()).collect();
    for flag in words.split(' ').filter(|word| word.starts_with("--")).chain(["--lock"]) {
        assert!(flags.contains(&flag), "{flag}: {lines:?}");
    }
    assert!(!lines.join("\n").contains("S3cr3t"), "{lines:?}");
    let debug = format!("{:?}", run(words).err().unwrap());
    assert!(!debug.contains("S3cr3t"), "{debug}");
}

#[test]
fn a_pod_stays_ready_only_as_a_labelled_sidecar_with_the_proxy_on_redis_nodes() {
    let pod = "--kube-stay-ready --pod-name a --pod-namespace n --pod-uid u";
    let proxy = "--proxy http:9080=8080 --peer-address 10.0.0.1:9798";
    assert_eq!(errors(&format!("{VALID} {pod} {proxy} --kube-label")), [""; 0]);

    for (words, cause) in [
        (format!("{VALID} {pod} {proxy}"), "--kube-label"),
        (format!("{VALID} {pod} --kube-label"), "--proxy"),
        (format!("--lease n/job {pod} {proxy} --kube-label"), "--lease"),
        (format!("{VALID} {pod} {proxy} --kube-label -- app"), "CMD"),
    ] {
        let errors = errors(&words);
        assert!(errors[0].starts_with("--kube-stay-ready: ") && errors[0].contains(cause), "{errors:?}");
    }
}

#[test]
fn only_the_lock_and_the_nodes_are_required() {
    assert_eq!(
        errors(""),
        ["--lock: is required (or set REDLEADER_LOCK)", "--redis: is required (or set REDLEADER_REDIS)"]
    );
}

#[test]
fn a_required_flag_after_the_separator_is_pointed_out() {
    let error = |flag: &str| format!("{flag}: is required before `--`: everything after `--` belongs to CMD");
    let both = [error("--lock"), error("--redis")];
    assert_eq!(errors("-- job --lock t --redis redis://a"), both);
    assert_eq!(errors("-- job --lock=t --redis-file f"), both);
    assert_eq!(errors("--lock t -- job --lock t --redis redis://a"), both[1..]);
    assert_eq!(
        errors("--lock t -- job --redistribute --redis-username u"),
        ["--redis: is required (or set REDLEADER_REDIS)"]
    );
}

#[test]
fn a_replica_waits_for_the_priorities_or_zones_before_its_own() {
    for (words, rank, warns) in [
        ("", 0, false),
        ("--priority high", 0, false),
        ("--priority low", 2, false),
        ("--prefer-zone eu-1a,EU-1B, --zone eu-1b", 1, false),
        ("--prefer-zone eu-1a,eu-1b --zone eu-1a", 0, false),
        ("--prefer-zone eu-1a,eu-1b --zone eu-1b", 1, false),
        ("--prefer-zone eu-1a,eu-1b --zone eu-1c", 2, false),
        ("--prefer-zone eu-1a,eu-1b --zone EMPTY", 2, true),
        ("--prefer-zone eu-1a", 1, true),
    ] {
        let config = run(&format!("{VALID} {words}")).unwrap();
        assert_eq!((config.rank, !config.warnings.is_empty()), (rank, warns), "{words}");
    }
    for (words, expected) in [
        ("--priority 1", "--priority: must be one of: high, medium, low"),
        ("--priority low --prefer-zone a --zone a", "--priority: cannot be used together with --prefer-zone"),
        ("--prefer-zone a,,b --zone a", "--prefer-zone: is empty"),
        (
            "--prefer-zone a --zone a/b",
            "--zone: must be the name of a zone: at most 63 letters, digits, `.`, `_` and `-`",
        ),
    ] {
        assert_eq!(errors(&format!("{VALID} {words}")), [expected], "{words}");
    }
}

#[test]
fn doctor_warns_of_a_zone_that_is_not_known() {
    let cli = parse_from(format!("redleader doctor {VALID} --prefer-zone eu-1a").split(' ').map(Into::into));
    let Command::Doctor(args) = cli.map_err(|stop| panic!("{}", stop.text)).unwrap().command else { panic!() };
    let warnings = DoctorConfig::from_args(&args).unwrap().warnings;
    assert!(matches!(warnings.as_slice(), [one] if one.starts_with("--prefer-zone: the zone")), "{warnings:?}");
}

#[test]
fn an_even_or_small_number_of_nodes_is_warned_about() {
    let warning = |nodes: usize| {
        let urls: Vec<String> = (0..nodes).map(|n| format!("redis://n{n}")).collect();
        run(&format!("--lock l --redis {}", urls.join(","))).unwrap().warnings.join("; ")
    };
    assert_eq!(
        warning(1),
        "--redis lists 1 node: the quorum is 1, so 0 failures are tolerated; 3 nodes would tolerate 1"
    );
    assert_eq!(
        warning(2),
        "--redis lists 2 nodes: the quorum is 2, so 0 failures are tolerated; 3 nodes would tolerate 1"
    );
    assert_eq!(
        warning(4),
        "--redis lists 4 nodes: the quorum is 3, so 1 failure is tolerated; 5 nodes would tolerate 2"
    );
    assert_eq!((warning(3), warning(5)), (String::new(), String::new()));
    let urls: Vec<String> = (0..16).map(|n| format!("redis://n{n}")).collect();
    assert_eq!(
        errors(&format!("--lock l --redis {}", urls.join(","))),
        ["--redis: lists 16 nodes, but the maximum is 15: 3 nodes tolerate 1 failure, 5 tolerate 2"]
    );
}

#[test]
fn a_file_may_hold_urls_with_passwords() {
    let path = std::env::temp_dir().join(format!("redleader-config-{}", std::process::id()));
    std::fs::write(&path, "# nodes\n\n redis://:S3cr3t%2C@a\nredis://b\nhttp://S3cr3t\n").unwrap();
    let words = format!("--lock l --redis redis://c --redis-file {}", path.display());
    assert_eq!(errors(&words), ["--redis-file: line 5 must begin with redis://, rediss:// or unix://"]);
    std::fs::write(&path, "redis://:S3cr3t%2C@a\r\nredis://b").unwrap();
    let config = run(&words).unwrap();
    let names: Vec<String> = config.target.nodes.iter().map(|node| node.url.name()).collect();
    assert_eq!(names, ["c:6379", "a:6379", "b:6379"]);
    assert!(config.target.nodes[1].url.has_password());
    assert!(!format!("{config:?}").contains("S3cr3t"));
    std::fs::remove_file(&path).unwrap();
}

#[test]
fn identity_and_control_have_defaults_that_depend_on_other_flags() {
    assert_eq!(run(&format!("{VALID} --pod-name app-0")).unwrap().identity.as_str(), "app-0");
    assert_eq!(run(&format!("{VALID} --pod-name app-0 --identity me")).unwrap().identity.as_str(), "me");
    let pid = format!("@redleader-{}", std::process::id());
    for (words, control) in [
        ("--listen 127.0.0.1:8080", "@redleader-8080"),
        ("--listen off", pid.as_str()),
        ("--listen 127.0.0.1:0", pid.as_str()),
        ("--listen off --control @me", "@me"),
        ("--control off", "off"),
    ] {
        let found = run(&format!("{VALID} {words}")).unwrap().control;
        assert_eq!(found.map_or("off".to_owned(), |control| control.to_string()), control, "{words}");
    }
}

#[test]
fn a_lease_sets_the_lock_name_and_its_own_timing_defaults() {
    let Target { lock, timing, .. } = run("--lease team/web").unwrap().target;
    assert_eq!((lock.as_str(), timing.ttl().as_secs(), timing.node_timeout().as_secs()), ("web", 15, 3));
    for (words, expected) in [
        ("--lease team/Web", "--lease: must be NAME or NAMESPACE/NAME"),
        ("--lease a/b --redis redis://a", "a lock is on Redis nodes or on a Lease"),
        ("--lease a/b --lock c", "the lock has the name of its Lease"),
        ("--lease a/b --ttl 7500ms", "--ttl: must be at least 5s with --lease, in whole seconds"),
        ("--lease a/b --renew-every 500ms", "--renew-every: must be at least 1s"),
        ("--lock a --kube-lease a", "to take the lock on a Lease, use --lease"),
    ] {
        assert!(errors(words).iter().any(|error| error.contains(expected)), "{words}: {:?}", errors(words));
    }
}

#[test]
fn every_command_reports_its_errors() {
    let errors = |words: &str| {
        let cli = parse_from(words.split_whitespace().map(Into::into));
        let error = match cli.map_err(|stop| panic!("{}", stop.text)).unwrap().command {
            Command::Status(args) => StatusConfig::from_args(&args).err(),
            Command::Replicas(args) => ReplicasConfig::from_args(&args).err(),
            Command::Wait(args) => WaitConfig::from_args(&args).err(),
            Command::LabelLeader(args) => LabelLeaderConfig::from_args(&args).err(),
            Command::Resign(args) => ResignConfig::from_args(&args).err(),
            Command::Drain(args) => DrainConfig::from_args(&args).err(),
            Command::ReleaseLock(args) => ReleaseLockConfig::from_args(&args).err(),
            Command::Fence(args) => FenceConfig::from_args(&args).err(),
            Command::Demo(args) => DemoConfig::from_args(&args).err(),
            Command::Doctor(args) => DoctorConfig::from_args(&args).err(),
            Command::Install(args) => InstallConfig::from_args(&args).err(),
            Command::Completions(args) => CompletionsConfig::from_args(&args).err(),
            Command::Run(_) | Command::Inject(_) | Command::DieWithParent(_) | Command::Watchdog(_) => panic!(),
        };
        error.map(|error| error.to_string()).unwrap_or_default()
    };
    let no_control = "--control: must be the control address of the local replica: it is off, or --listen has no port \
         to derive it from";
    for (words, expected) in [
        (format!("redleader status {VALID}"), ""),
        (format!("redleader status {VALID} --listen off"), ""),
        (format!("redleader status {VALID} --output yaml"), "--output: must be one of: text, json"),
        (format!("redleader release-lock {VALID} --identity a"), ""),
        ("redleader fence mysql".to_owned(), "DATABASE: must be one of: postgresql, mariadb"),
        (format!("redleader doctor {VALID}"), ""),
        (format!("redleader doctor {VALID} --for 2h"), "--for: is too large"),
        (
            format!("redleader doctor {VALID} --next redis://a,redis://a"),
            "--next: a:6379 is named more than once: each node has one vote",
        ),
        (
            format!("redleader doctor {VALID} --next redis://:pw@a"),
            "--next: URL 1 has a password, and every process can read the command line: use REDLEADER_REDIS, \
                 --redis-file or --redis-password-file instead",
        ),
        ("redleader completions csh".to_owned(), "SHELL: must be one of: bash, zsh, fish, man"),
        ("redleader install /tmp".to_owned(), ""),
        (format!("redleader wait {VALID} --for nobody"), "--for: must be one of: leader, quorum"),
        (format!("redleader wait {VALID} --timeout 5"), "--timeout: has no unit: write it like 500ms, 8s or 1m30s"),
        (format!("redleader wait {VALID} --workload deployment/web --kube-proxy http://p:1"), ""),
        (
            format!("redleader wait {VALID} --workload daemonset/web"),
            "--workload: must be deployment/NAME or statefulset/NAME",
        ),
        (
            format!("redleader wait {VALID} --workload sts/db --for quorum"),
            "--workload: cannot be used together with --for quorum",
        ),
        ("redleader label-leader --selector app=web,tier=front".to_owned(), ""),
        (
            "redleader label-leader --selector web".to_owned(),
            "--selector: must be one or more labels KEY=VALUE, separated by commas, such as \
                 app.kubernetes.io/instance=my-app",
        ),
        ("redleader resign".to_owned(), ""),
        ("redleader resign --for -1s".to_owned(), "--for: must not be negative"),
        ("redleader resign --for 25h".to_owned(), "--for: is too large"),
        ("redleader drain --control off".to_owned(), no_control),
        ("redleader drain --listen off".to_owned(), no_control),
        ("redleader drain --control @x --listen off".to_owned(), ""),
        ("redleader demo".to_owned(), ""),
        ("redleader demo --ttl 1ms".to_owned(), "--ttl 1ms must be at least 100ms"),
    ] {
        assert_eq!(errors(&words), expected, "{words}");
    }
}
