//! The leader on a single Redis node keeps renewing its connection (rule 29). That deposes nobody while a new
//! connection can be opened.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use redleader::election::Elector;
use redleader::election::timing::TimingConfig;

use crate::contract::version_skew::last_release;
use test_support::locker::ms;
use test_support::{
    Checker, Data, DnsAnswer, Flavour, NameServer, OverlapMeter, Proxy, Replica, ReplicaOptions, SLOW, SOON, Server,
    ServerOptions, Servers, TempDir, assert_safe, binary, binary_with_name_server, boot_ms, figure, scale, stays_true,
    wait_until, with_timers_from,
};

const LOCK: &str = "job";

/// Asserts that the replica is still in its first leadership after this time.
#[track_caller]
fn assert_keeps_leading(leader: &Replica, when: &str, time: Duration) {
    stays_true(&format!("the leader stays {when}"), time, || leader.leads());
    assert!(leader.logged("stepped down").is_empty(), "the leader stepped down {when}");
}

#[test]
#[ignore = "needs root"]
fn the_leader_stays_while_dns_fails_and_follows_a_slow_answer_as_root() {
    with_timers_from(2000, |timers| {
        let server = Server::start(Flavour::Redis70, ServerOptions::new());
        let dns = NameServer::start(DnsAnswer::Address(Ipv4Addr::LOCALHOST, Duration::ZERO));
        let directory = TempDir::new();
        let options = timers.replica(LOCK, "a", &[format!("redis://redis.test:{}", server.port())]);
        let leader = options.binary(binary_with_name_server(&directory, dns.address())).start();
        leader.wait_elected(1, SOON);

        // Without new connections, the leadership would end within 1.4 TTLs.
        let slow = ms(timers.renew * 3 / 4);
        for answer in [DnsAnswer::Failure, DnsAnswer::Silence, DnsAnswer::Address(Ipv4Addr::LOCALHOST, slow)] {
            let queries = dns.queries();
            dns.set(answer);
            assert_keeps_leading(&leader, &format!("with {answer:?}"), ms(2 * timers.ttl));
            assert!(dns.queries() > queries, "the name was not looked up with {answer:?}");
        }

        // Every answer is too late for its own connect, and the name still moves, here to a server that hangs.
        let elsewhere = Ipv4Addr::new(127, 0, 0, 9);
        let _hanging = TcpListener::bind((elsewhere, server.port())).unwrap();
        dns.set(DnsAnswer::Address(elsewhere, slow));
        leader.wait_for_message("stepped down", 1, SOON);
    });
}

#[test]
#[ignore = "needs redis"]
fn a_rotated_password_keeps_the_leader_and_an_outdated_one_deposes_it() {
    with_timers_from(2000, |timers| {
        let server = Server::start(Flavour::Redis70, ServerOptions::new());
        let set_user =
            |rule| assert!(!server.cli(&["ACL", "SETUSER", "app", "on", "~*", "&*", "+@all", rule]).is_error());
        set_user(">old");

        let directory = TempDir::new();
        let file = directory.write("password", "old");
        let login = ["--redis-username", "app", "--redis-password-file", file.to_str().unwrap()];
        let leader = timers.replica(LOCK, "a", &[server.url()]).args(login).start();
        leader.wait_elected(1, SOON);

        set_user(">new");
        std::fs::rename(directory.write("next", "new"), &file).unwrap();
        set_user("<old");
        assert_keeps_leading(&leader, "during a rotation", ms(2 * timers.ttl));

        set_user("<new");
        let outdated = boot_ms();
        let ended = leader.wait_for_message("stepped down", 1, SOON).at();
        timers.assert_within("the step-down", ended - outdated, timers.ttl / 2 + timers.valid);
        leader.wait_for_log("the cause", SOON, |line| line.text("kind") == "auth");

        set_user(">new");
        leader.wait_elected(2, SOON);
    });
}

#[test]
#[ignore = "needs redis"]
fn two_redis_nodes_keep_their_connections() {
    with_timers_from(2000, |timers| {
        let servers = Servers::start(2);
        let (proxies, urls) = Proxy::before(&servers);
        let leader = timers.replica(LOCK, "a", &urls).start();
        leader.wait_elected(1, SOON);
        assert_eq!(leader.leader_json()["quarantineMs"], timers.quarantine);

        let connections = || proxies.iter().map(Proxy::connections).sum::<u64>();
        let before = connections();
        assert_keeps_leading(&leader, "on two nodes", ms(timers.ttl));
        assert_eq!(connections(), before);
    });
}

#[test]
#[ignore = "needs redis"]
fn an_elector_on_a_single_node_renews_its_connection_and_has_the_longer_quarantine() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let path = Proxy::start(&server.address());
    let began = boot_ms();
    let elector = Elector::builder(LOCK, [path.url()]).timing(TimingConfig::with_ttl(ms(2000))).start().unwrap();
    wait_until("the elector leads", SOON, || elector.is_leading());
    assert_safe!(boot_ms() - began >= 3300, "elected in quarantine");

    let before = path.connections();
    wait_until("the elector opens further connections", SOON, || path.connections() > before + 2);
}

#[test]
#[ignore = "needs redis"]
fn at_rest_only_the_leader_reconnects_and_nothing_is_logged() {
    const EXTEND_INTERVAL: Duration = Duration::from_secs(2);
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let [leader_path, standby_path] = [(); 2].map(|()| Proxy::start(&server.address()));
    let leader = ReplicaOptions::new(LOCK, "a", &[leader_path.url()]).start();
    leader.wait_elected(1, SLOW);
    assert_eq!(leader.leader_json()["quarantineMs"], 13_200);

    let standby = ReplicaOptions::new(LOCK, "b", &[standby_path.url()]).start();
    standby.wait_for_holder(&leader, SOON);
    leader.wait_for_extend(SOON);

    let began = boot_ms();
    let connections_before = leader_path.connections();
    assert_keeps_leading(&leader, "at rest", scale().pick(Duration::from_secs(20), Duration::from_mins(30)));
    let handshakes = leader_path.connections() - connections_before;
    let rest = ms(boot_ms() - began);

    let extends = rest.div_duration_f64(EXTEND_INTERVAL).ceil();
    assert!(f64::from(u32::try_from(handshakes).unwrap()) <= extends + 1.0, "{handshakes} handshakes in {rest:?}");
    assert_eq!(standby_path.connections(), 2, "the standby keeps its connection and its subscription");
    wait_until("the replaced connections are closed", SOON, || leader_path.open().len() == 2);

    let mut lines = [leader.log(), standby.log()].concat();
    lines.retain(|line| line.at() > began);
    assert!(lines.is_empty(), "{lines:#?}");
    figure("a single node at rest", &format!("0 step-downs and {handshakes} handshakes in {} s", rest.as_secs()));
}

#[test]
#[ignore = "needs release"]
fn a_single_node_is_shared_with_the_last_release() {
    let (last, _) = last_release();
    let binaries = [last, binary()];
    with_timers_from(2000, |timers| {
        let mut server = Server::start(Flavour::Redis70, ServerOptions::new());
        let urls = [server.url()];
        let start = |turn: usize| {
            timers.replica(LOCK, &format!("replica-{turn}"), &urls).binary(binaries[turn % 2].clone()).start()
        };
        let mut replicas = vec![start(0)];
        replicas[0].wait_elected(1, SOON);
        let mut meter = OverlapMeter::of(&replicas);

        // Each version takes over from the other one, first after a release and then after a crash.
        for turn in 1..=4 {
            let leader = &replicas[turn - 1];
            let standby = start(turn);
            meter.watch(&standby.address());
            standby.wait_for_holder(leader, SOON);
            assert_keeps_leading(leader, "alongside the other version", ms(timers.ttl / 2));

            if turn <= 2 {
                leader.term();
            } else {
                leader.kill9();
            }
            standby.wait_elected(1, SOON);
            replicas.push(standby);
        }

        // Both versions wait for the quarantine of a restarted node.
        let standby = start(5);
        meter.watch(&standby.address());
        standby.wait_for_holder(&replicas[4], SOON);
        server.restart(Data::Lost);
        wait_until("a replica leads after the restart", SOON, || {
            replicas[4].logged("elected").len() + standby.logged("elected").len() > 1
        });
        replicas.push(standby);

        assert!(meter.finish() > 0, "no replica was ever ready");
        Checker::check_replicas(&replicas).assert_clean("two versions on a single node");
    });
}
