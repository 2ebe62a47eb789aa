//! Three hosts behind HAProxy, nginx or Caddy, with the flags and the configuration of the guide and its examples.

use std::any::Any;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use test_support::fixed_rate::request_id;
use test_support::{
    HttpClient, Nginx, Port, Process, ReplicaOptions, SOON, TempDir, boot_ms, eventually, figure, repository, scale,
};

use crate::callers::{Post, at_fixed_rate};
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Pod, Ports, Template};
use crate::programs::{installed, program};

const GUIDE: &str = "docs/guides/systemd-and-cron.md";
/// The default timers, and an app that answers 503 while it loads its data.
const HOST: Template = Template { ttl: 8000, grace: 1000, app_env: &[("LOAD_MS", "300")], ..Template::DEFAULT };

/// Returns the guide's code block that contains this text.
fn block(text: &str) -> String {
    let guide = std::fs::read_to_string(repository().join(GUIDE)).unwrap();
    let mut blocks = guide.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text)).unwrap_or_else(|| panic!("{GUIDE} has no block with {text}"));
    block.split_once('\n').unwrap().1.to_owned()
}

/// Returns the text of a file that the guide links to.
fn example(name: &str) -> String {
    std::fs::read_to_string(repository().join("examples/hosts").join(name)).unwrap()
}

/// Returns the flags of the guide's command that follow the addresses, which each test chooses itself.
fn flags(command: &str) -> Vec<&str> {
    let (_, flags) = command.split_once("--peer-address 10.0.0.1").unwrap();
    let words = flags.split('\'').enumerate().flat_map(|(index, part)| {
        let is_quoted = index % 2 == 1;
        if is_quoted { vec![part] } else { part.split_whitespace().collect() }
    });
    words.filter(|word| *word != "\\").take_while(|word| *word != "--").collect()
}

fn start_sidecar(identity: &str, nodes: &[String]) -> Pod {
    let ports = Ports::claim();
    let command = block("--app-detect 8080").replace("8080", &ports.app.number().to_string());
    HOST.start_with(ReplicaOptions::new(&lock(), identity, nodes).args(flags(&command)), ports)
}

fn start_wrapper(identity: &str, nodes: &[String]) -> Pod {
    start_unit(HOST, identity, nodes, &repository().join(GUIDE))
}

/// Starts the command of the guide's unit, with another file in place of its marker.
fn start_unit(template: Template, identity: &str, nodes: &[String], marker: &Path) -> Pod {
    let unit = example("my-app.service").replace("/srv/my-app/.shared", marker.to_str().unwrap());
    template.start_wrapper_with(ReplicaOptions::new(&lock(), identity, nodes).args(flags(&unit)))
}

/// Replaces the guide's address of each host.
fn with_hosts(config: String, pods: &[Pod], address_of: impl Fn(&Pod) -> String) -> String {
    let replace = |config: String, (host, pod): (u8, &Pod)| {
        assert!(config.contains(&format!("10.0.0.{host}:9080")), "{config}");
        config.replace(&format!("10.0.0.{host}:9080"), &address_of(pod))
    };
    (1..).zip(pods).fold(config, replace)
}

fn haproxy(address: &str, pods: &[Pod]) -> Box<dyn Any> {
    haproxy_with(&example("haproxy.cfg"), address, pods)
}

fn haproxy_with(config: &str, address: &str, pods: &[Pod]) -> Box<dyn Any> {
    let with_check_port = |pod: &Pod| {
        let listen = pod.sidecar.address();
        format!("{} port {}", pod.address(), listen.rsplit(':').next().unwrap())
    };
    let config = with_hosts(config.replace("bind :80", &format!("bind {address}")), pods, with_check_port);
    let directory = TempDir::new();
    let mut command = Command::new("haproxy");
    command.arg("-db").arg("-f").arg(directory.write("haproxy.cfg", &config));
    let process = Process::start("haproxy", command);
    eventually("HAProxy listens", SOON, || TcpStream::connect(address).ok());
    Box::new(process)
}

fn nginx(address: &str, pods: &[Pod]) -> Box<dyn Any> {
    let config = example("nginx.conf").replace("listen 80", &format!("listen {address}"));
    Box::new(Nginx::start(address, &with_hosts(config, pods, Pod::address)))
}

/// Caddy checks one port on every host, and these hosts share an address. Each therefore gets its own spelling of that
/// address, by which a second site relays the check to the right replica.
fn caddy(address: &str, pods: &[Pod]) -> Box<dyn Any> {
    const SPELLINGS: [&str; 3] = ["127.0.0.1", "[::ffff:127.0.0.1]", "[::ffff:7f00:1]"];
    let (check_port, directory) = (Port::claim(), TempDir::new());
    let check = check_port.number();
    let host = |pod: &Pod| SPELLINGS[pods.iter().position(|other| std::ptr::eq(other, pod)).unwrap()];
    let site = example("Caddyfile").replace("health_port 9797", &format!("health_port {check}"));
    let site = site.replace(":80 {", &format!("http://{address} {{"));
    let site = with_hosts(site, pods, |pod| pod.address().replace("127.0.0.1", host(pod)));
    let relay = |pod: &Pod| {
        let (name, listen) = (pod.sidecar.identity(), pod.sidecar.address());
        format!("@{name} header Host {}:{check}\nreverse_proxy @{name} {listen}\n", host(pod))
    };
    let relays = pods.iter().map(relay).collect::<String>();
    let config = format!(
        "{{\nadmin off\ndefault_bind 127.0.0.1\n}}\n{site}:{check} {{\nroute {{\n{relays}respond 404\n}}\n}}\n"
    );
    let mut command = Command::new(installed("caddy/bin/caddy"));
    command.args(["run", "--config"]).arg(directory.write("Caddyfile", &config));
    command.env("XDG_CONFIG_HOME", directory.path()).env("XDG_DATA_HOME", directory.path());
    let process = Process::start("caddy", command);
    eventually("Caddy listens", SOON, || TcpStream::connect(address).ok());
    Box::new((process, check_port, directory))
}

fn leader_of(pods: &[Pod]) -> usize {
    eventually("a replica leads", SOON, || pods.iter().position(|pod| pod.sidecar.leads()))
}

fn wait_until_routed(pod: &Pod) {
    eventually("/routez passes", SOON, || pod.sidecar.get("/routez").ok().filter(|response| response.status == 200));
}

fn restart(pod: &mut Pod) {
    pod.sidecar.term();
    assert_eq!(pod.sidecar.wait_exit(SOON), 0);
    if !pod.apps.is_empty() {
        pod.kill_app();
        pod.restart_app();
    }
    pod.restart_sidecar();
    wait_until_routed(pod);
}

fn restart_all_and_kill_the_app(
    name: &str,
    start: fn(&str, &[String]) -> Pod,
    balancer: fn(&str, &[Pod]) -> Box<dyn Any>,
) {
    let nodes = start_nodes();
    let mut pods = ["a", "b", "c"].map(|identity| start(identity, &nodes.urls()));
    pods.iter().for_each(wait_until_routed);
    let rate = scale().pick(20, 200);
    let port = Port::claim();
    let _balancer = balancer(&port.address(), &pods);

    // The leader goes first, which is the order with the most handovers.
    let first = leader_of(&pods);
    pods.rotate_left(first);
    let callers = at_fixed_rate(&[port.address()], rate);
    pods.iter_mut().for_each(restart);
    let restarted = callers.finish_without_failure();

    let callers = at_fixed_rate(&[port.address()], rate);
    let leader = &pods[leader_of(&pods)];
    leader.kill_app();
    let killed = boot_ms();
    let outage = callers.first_success_after(killed) - killed;
    callers.first_success_after(boot_ms());
    let calls = callers.finish();
    // A request that the app had accepted is lost with it.
    let failed: Vec<_> = calls.failures().collect();
    assert!(failed.iter().all(|call| call.sent <= killed + 50), "the app was killed at {killed}: {failed:?}");
    assert!(!leader.sidecar.leads(), "the replica has not handed over");
    Journal::check_no_overlap(&pods);
    let text = format!(
        "rolling restart: 0 of {} requests failed, longest wait {} ms; killed app: {} failed, served again after \
         {outage} ms",
        restarted.0.len(),
        restarted.longest_wait(),
        failed.len()
    );
    figure(name, &text);
    // Three failed checks of 1 s, one more to notice the first, and a second for the election and the app's start.
    assert!(outage <= 5000, "the failover took {outage} ms");
}

#[test]
#[ignore = "needs go, haproxy"]
fn sidecars_behind_haproxy() {
    restart_all_and_kill_the_app("sidecars behind HAProxy", start_sidecar, haproxy);
}

#[test]
#[ignore = "needs go, haproxy"]
fn wrappers_behind_haproxy() {
    restart_all_and_kill_the_app("wrappers behind HAProxy", start_wrapper, haproxy);
}

#[test]
#[ignore = "needs go, nginx"]
fn sidecars_behind_nginx() {
    restart_all_and_kill_the_app("sidecars behind nginx", start_sidecar, nginx);
}

#[test]
#[ignore = "needs go, nginx"]
fn wrappers_behind_nginx() {
    restart_all_and_kill_the_app("wrappers behind nginx", start_wrapper, nginx);
}

#[test]
#[ignore = "needs caddy, go"]
fn sidecars_behind_caddy() {
    restart_all_and_kill_the_app("sidecars behind Caddy", start_sidecar, caddy);
}

#[test]
#[ignore = "needs caddy, go"]
fn wrappers_behind_caddy() {
    restart_all_and_kill_the_app("wrappers behind Caddy", start_wrapper, caddy);
}

#[test]
#[ignore = "needs go, haproxy"]
fn new_tcp_connections_behind_haproxy_wait_for_the_successor() {
    let nodes = start_nodes();
    let start = |identity| {
        let (ports, flags) = (Ports::claim(), block("--proxy tcp:"));
        let check = flags.split('\'').nth(1).unwrap().replace("5432", &ports.app.number().to_string());
        let app = program(HOST.app);
        let replica = ReplicaOptions::new(&lock(), identity, &nodes.urls()).args(["--liveness-check", &check]);
        let replica = replica.child([app.get_program().to_str().unwrap(), &ports.app.address()]);
        Template { protocol: Some("tcp"), ..HOST }.start_sidecar(replica, ports)
    };
    let pods = ["a", "b", "c"].map(start);
    pods.iter().for_each(wait_until_routed);
    let port = Port::claim();
    let _balancer = haproxy_with(&example("haproxy.cfg").replace("mode http", "mode tcp"), &port.address(), &pods);
    let leader = &pods[leader_of(&pods)];
    let send = || {
        let mut client = HttpClient::new(&port.address(), SOON);
        client.post_work(request_id(), 0, 1)
    };
    send().unwrap();
    leader.resign();
    // HAProxy picks the hosts in turn.
    pods.iter().for_each(|_| send().unwrap());
    Journal::check_streams(&pods);
}

#[test]
#[ignore = "needs go"]
fn a_host_without_the_shared_directory_never_starts_the_app() {
    let (nodes, mount_point, shared) = (start_nodes(), TempDir::new(), TempDir::new());
    let unmounted = start_unit(HOST, "a", &nodes.urls(), &mount_point.join(".shared"));
    // Alone, the host is elected again after its cooldown, and the guard still holds.
    unmounted.sidecar.wait_for_message("--on-elected failed: stepping down", 2, SOON);
    let mounted = start_unit(HOST, "b", &nodes.urls(), &shared.write(".shared", ""));
    Post::send(&mounted).assert_served_by(&mounted);
    Post::send(&unmounted).assert_served_by(&mounted);
    let programs = unmounted.sidecar.logged("program started");
    assert!(programs.iter().all(|line| line.text("program") == "--on-elected"), "{programs:?}");

    mount_point.write(".shared", "");
    mounted.resign();
    Post::send(&mounted).assert_served_by(&unmounted);
    Journal::check_no_overlap([&unmounted, &mounted]);
}

#[test]
#[ignore = "needs go"]
fn the_unit_allows_the_longest_shutdown() {
    let nodes = start_nodes();
    let pod = start_wrapper("a", &nodes.urls());
    let started = pod.sidecar.wait_for_message("started", 1, SOON);
    let needed: f64 = started.text("stops_within").strip_suffix('s').unwrap().parse().unwrap();
    let unit = example("my-app.service");
    let allowed = unit.lines().find_map(|line| line.strip_prefix("TimeoutStopSec=")?.strip_suffix('s')).unwrap();
    assert!(needed < allowed.parse().unwrap(), "TimeoutStopSec is {allowed}s, and the replica needs {needed}s");
    figure("stops_within of the guide's unit", &format!("{needed} s"));
}
