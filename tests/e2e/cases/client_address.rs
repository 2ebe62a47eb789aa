//! Debian's Apache behind the proxy of the chart and of `inject`. Only local clients may read its `/server-status`.

use std::env::consts::ARCH;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Once;

use serde_json::Value;

use super::inject::shell::{APP, Shell};
use super::proxy::servers::settled_leader;
use crate::case::{Case, in_parallel, sample};
use crate::cluster::{Cluster, IMAGE, copy_with_libraries, image};
use crate::pod;
use crate::release::{LONG, ONE_NODE, Release, chart, render};
use redleader::internals::inject::objects;
use test_support::root_files::copy;
use test_support::{Apache, Network, ReplicaOptions, SOON, Server, Servers, eventually, get};

pub const CASES: &[Case] = &[
    Case::new(
        "client-address-chart",
        through_the_chart,
        "Apache does not take the clients of the chart's proxy for local ones, unless proxy.appAddress is pod",
    ),
    Case::new(
        "client-address-inject",
        through_inject,
        "Apache does not take the clients of inject's proxy for local ones, unless --app-address is pod",
    )
    .soak_only(),
    Case::new(
        "client-address-families",
        in_both_families,
        "the proxy's settings from the chart and from inject have the same effect on IPv4 and IPv6",
    )
    .soak_only(),
];

const APACHE_IMAGE: &str = "localhost/apache:1";
const MANIFESTS: &str = include_str!("client_address.yaml");

/// A choice of the app's address, and the status that a remote client then gets.
#[derive(Clone, Copy)]
struct Choice {
    name: &'static str,
    value: &'static str,
    flags: &'static str,
    status: u16,
}

const CHOICES: [Choice; 2] = [
    Choice { name: "default", value: "proxy.appAddress=", flags: "", status: 403 },
    Choice { name: "pod", value: "proxy.appAddress=pod", flags: "--app-address pod", status: 200 },
];

fn choices_to_install() -> Vec<Choice> {
    sample("client-address: installs that connect to the pod's IP", CHOICES, |choice| choice.name == "default")
}

fn through_the_chart(cluster: &Cluster) {
    import_image(cluster);
    in_parallel(choices_to_install(), |choice| {
        let image = format!("app.image={APACHE_IMAGE}");
        let app = [&image, "app.command={/usr/sbin/apache2,-X}", "app.port=8080"];
        let values = [&app[..], &[ONE_NODE, "replicas=2", "proxy.enabled=true", choice.value]].concat();
        let release = Release::new(cluster, &format!("client-address-chart-{}", choice.name), &values);
        release.install();

        let leader = eventually("the release has settled", LONG, || settled_leader(&release, 2));
        assert_statuses(&release.service(), &release.pods(), &leader, choice);
        release.uninstall();
    });
}

fn through_inject(cluster: &Cluster) {
    import_image(cluster);
    in_parallel(choices_to_install(), |choice| {
        let release = Release::new(cluster, &format!("client-address-inject-{}", choice.name), &[]);
        let shell = Shell::new(&release, "helm");
        shell.directory.write("injected.yaml", &inject(&shell, choice));
        shell.run("kubectl apply -f injected.yaml");

        let leader = shell.settle("first");
        assert_statuses(&release.service_named(APP), &shell.workload().pods(), &leader, choice);
        shell.run("kubectl delete deployment --all --wait=false");
    });
}

/// The cluster has only IPv4, so this runs the rendered settings in a network namespace.
fn in_both_families(cluster: &Cluster) {
    let release = Release::new(cluster, "client-address-families", &[]);
    let shell = Shell::new(&release, "helm");
    let network = Network::start();
    network.inside("ip", &["link", "set", "lo", "up"]);
    let pod_ips = [network.theirs().parse().expect("an IPv4 address"), network.add_ipv6()];

    let apache = Apache::new();
    let _process = apache.start(&network);
    let nodes = Servers::start(1);
    let urls: Vec<String> = nodes.iter().map(Server::unix_url).collect();

    for choice in CHOICES {
        let values = format!("app.image={APACHE_IMAGE},app.port=8080,proxy.enabled=true,{}", choice.value);
        let rendered = render(cluster, &chart(), &["apache", "--set", &values]).expect("the values are valid");

        for (source, manifests) in [("chart", rendered), ("inject", inject(&shell, choice))] {
            for ip in pod_ips {
                let lock = format!("{source}-{}-{ip}", choice.name);
                let mut options = ReplicaOptions::new(&lock, "a", &urls).args(["--ttl", "3s"]).network(&network);
                for name in ["REDLEADER_PEER_ADDRESS", "REDLEADER_PROXY"] {
                    options = options.env(name, &setting(&manifests, name).replace("$(POD_PEER_IP)", &ip.to_string()));
                }
                let replica = options.start();
                replica.wait_elected(1, SOON);

                assert_eq!(server_status(&SocketAddr::new(ip, 9080).to_string()), choice.status, "{lock}");
            }
        }
    }
}

fn inject(shell: &Shell<'_>, choice: Choice) -> String {
    shell.directory.write("app.yaml", MANIFESTS);
    shell.run(&format!("redleader inject --image {IMAGE} {} < app.yaml", choice.flags))
}

/// Returns the value of an environment variable in the workload that has it.
fn setting(manifests: &str, name: &str) -> String {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let objects = objects(manifests).expect("the manifests are YAML");
    let pods = objects.iter().map(|object| &object["spec"]["template"]["spec"]);
    let containers = pods.flat_map(|pod| [items(&pod["initContainers"]), items(&pod["containers"])].concat());

    let variable = containers.flat_map(|container| items(&container["env"])).find(|it| it["name"] == name);
    variable.expect("a container has the variable")["value"].as_str().expect("it has a literal value").to_owned()
}

/// Checks the Service, the proxy port of each replica, and the leader's app without the proxy.
#[track_caller]
fn assert_statuses(service: &str, pods: &[Value], leader: &Value, choice: Choice) {
    assert_eq!(server_status(service), choice.status, "the Service");
    for replica in pods {
        assert_eq!(server_status(&format!("{}:9080", pod::address(replica))), choice.status, "{}", pod::name(replica));
    }
    assert_eq!(server_status(&format!("{}:{}", pod::address(leader), Apache::PORT)), 403, "without the proxy");
}

/// Returns the status of Apache's first response for `/server-status`.
#[track_caller]
fn server_status(address: &str) -> u16 {
    eventually(&format!("Apache answers at {address}"), LONG, || {
        let response = get(address, "/server-status").ok()?;
        response.header("server")?.starts_with("Apache").then_some(response.status)
    })
}

fn import_image(cluster: &Cluster) {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let root = cluster.root().join("apache-image");
        for file in Apache::modules().iter().map(String::as_str).chain([Apache::PROGRAM]) {
            copy_with_libraries(Path::new(file), &root, &file[1..]);
        }
        copy(Path::new(Apache::STATUS_CONFIG), &root.join(&Apache::STATUS_CONFIG[1..]));

        // glibc loads this library only when a thread exits, so `ldd` does not list it.
        let unwinder = format!("lib/{ARCH}-linux-gnu/libgcc_s.so.1");
        copy(&Path::new("/").join(&unwinder), &root.join(&unwinder));

        // This is writable also in a container with a read-only root file system.
        let config = Apache::config(Path::new("/dev/shm"));
        std::fs::write(root.join("etc/apache2/apache2.conf"), config).expect("a writable directory");
        image(APACHE_IMAGE, &root, Apache::PROGRAM);
    });
}
