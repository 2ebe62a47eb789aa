//! Three hosts behind HAProxy or nginx, with the flags and the configuration that the guide prints.

use std::any::Any;
use std::net::TcpStream;
use std::process::Command;

use test_support::{
    Nginx, Port, Process, ReplicaOptions, SOON, TempDir, boot_ms, eventually, figure, repository, scale,
};

use crate::callers::at_fixed_rate;
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Pod, Ports, Template};

const GUIDE: &str = "docs/guides/high-availability.md";
/// The default timers, and an app that answers 503 while it loads its data.
const HOST: Template = Template { ttl: 8000, grace: 1000, app_env: &[("LOAD_MS", "300")], ..Template::DEFAULT };

/// Returns the guide's code block that contains this text.
fn block(text: &str) -> String {
    let guide = std::fs::read_to_string(repository().join(GUIDE)).unwrap();
    let mut blocks = guide.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text)).unwrap_or_else(|| panic!("{GUIDE} has no block with {text}"));
    block.split_once('\n').unwrap().1.to_owned()
}

/// Returns the flags of the guide's command that follow the addresses, which each test chooses itself.
fn flags(command: &str) -> Vec<&str> {
    let (_, flags) = command.split_once("--peer-address 10.0.0.1").unwrap();
    flags.split_whitespace().filter(|word| *word != "\\").take_while(|word| *word != "--").collect()
}

fn start_sidecar(identity: &str, nodes: &[String]) -> Pod {
    let ports = Ports::claim();
    let command = block("--app-detect 8080").replace("8080", &ports.app.number().to_string());
    HOST.start_with(ReplicaOptions::new(&lock(), identity, nodes).args(flags(&command)), ports)
}

fn start_wrapper(identity: &str, nodes: &[String]) -> Pod {
    HOST.start_wrapper_with(ReplicaOptions::new(&lock(), identity, nodes).args(flags(&block("-- my-app"))))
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
    let with_check_port = |pod: &Pod| {
        let listen = pod.sidecar.address();
        format!("{} port {}", pod.address(), listen.rsplit(':').next().unwrap())
    };
    let config =
        with_hosts(block("option httpchk").replace("bind :80", &format!("bind {address}")), pods, with_check_port);
    let directory = TempDir::new();
    let mut command = Command::new("haproxy");
    command.arg("-db").arg("-f").arg(directory.write("haproxy.cfg", &config));
    let process = Process::start("haproxy", command);
    eventually("HAProxy listens", SOON, || TcpStream::connect(address).ok());
    Box::new(process)
}

fn nginx(address: &str, pods: &[Pod]) -> Box<dyn Any> {
    let config = block("upstream my-app").replace("listen 80", &format!("listen {address}"));
    Box::new(Nginx::start(address, &with_hosts(config, pods, Pod::address)))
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
#[ignore = "needs Go and HAProxy: make test"]
fn sidecars_behind_haproxy() {
    restart_all_and_kill_the_app("sidecars behind HAProxy", start_sidecar, haproxy);
}

#[test]
#[ignore = "needs Go and HAProxy: make test"]
fn wrappers_behind_haproxy() {
    restart_all_and_kill_the_app("wrappers behind HAProxy", start_wrapper, haproxy);
}

#[test]
#[ignore = "needs Go and nginx: make test"]
fn sidecars_behind_nginx() {
    restart_all_and_kill_the_app("sidecars behind nginx", start_sidecar, nginx);
}

#[test]
#[ignore = "needs Go and nginx: make test"]
fn wrappers_behind_nginx() {
    restart_all_and_kill_the_app("wrappers behind nginx", start_wrapper, nginx);
}
