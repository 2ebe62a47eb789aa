//! The everyday commands, and changes of the kind and of the backend.

use serde_json::Value;

use super::shell::{Shell, commands};
use super::slow_stop::{Kind, SlowApp};
use crate::cluster::{Cluster, NODE, fails_with};
use crate::release::{LONG, Release};
use test_support::wait::wait_until;

const REJECTION: [&str; 2] = ["spec.selector", "field is immutable"];

pub fn kind_and_backend(cluster: &Cluster) {
    let release = Release::new(cluster, "inject-changes", &[]);
    let shell = Shell::new(&release, "helm");
    // Dropping the app checks by its log that two instances never ran at once.
    let app = SlowApp::prepare(&shell, Kind::Deployment, 5);
    let [on_a_lease] = commands("With plain manifests");
    let [install_nodes, on_redis] = commands("Surviving an API server outage");
    let [stop_and_delete] = commands("Changing the backend");
    let [to_stateful_set] = commands("Choosing the kind");
    let notes = shell.run(&format!("{} --set nodes.image={NODE},nodes.command=redis-server", install_nodes.trim_end()));
    let printed = notes.lines().find(|line| line.contains("--redis-secret")).expect("the notes have the arguments");
    let as_printed = on_a_lease.replace(" -- ", &format!("{printed} -- "));
    app.write_manifests();
    shell.run(&on_a_lease);
    use_everyday_commands(&shell, &app);

    let leader = app.wait_leader("first");
    fails_with(&shell.try_run(&on_redis), &REJECTION);
    assert_eq!(app.wait_leader("first"), leader);
    switch_with_env_alone(&shell, &on_a_lease);
    assert_eq!(app.wait_leader("first"), leader);
    shell.run(&stop_and_delete);
    app.assert_stopped(&leader);
    shell.run(&on_redis);
    use_everyday_commands(&shell, &app);

    let leader = app.wait_leader("first");
    fails_with(&shell.try_run(&on_a_lease), &REJECTION);
    shell.run(&to_stateful_set.replace(" -- ", &format!("{printed} -- ")));
    assert!(is_of_stateful_set(&app.wait_leader("first")));
    app.assert_stopped(&leader);

    fails_with(&shell.try_run(&to_stateful_set), &REJECTION);
    shell.run(&format!("{as_printed}kubectl delete statefulset my-app-ha"));
    assert!(!is_of_stateful_set(&app.wait_leader("first")));

    shell.run(&stop_and_delete);
    shell.run(&on_a_lease);
    app.wait_leader("first");
    shell.run(&to_stateful_set);
    assert!(is_of_stateful_set(&app.wait_leader("first")));
    shell.run("helm uninstall locks");
    app.discard();
}

/// Checks that the scheduler rejects the pods on Redis nodes, and that the earlier command removes them again.
fn switch_with_env_alone(shell: &Shell<'_>, on_a_lease: &str) {
    shell.run(&on_a_lease.replace(" -- ", " --env=REDLEADER_REDIS=redis://a,redis://b,redis://c -- "));
    wait_until("the new pods are unschedulable", LONG, || {
        let is_repelled = |pod: &&Value| pod["status"]["conditions"].to_string().contains("anti-affinity");
        shell.workload().all_pods().iter().filter(is_repelled).count() == 2
    });

    shell.run(on_a_lease);
    wait_until("they are gone", LONG, || shell.workload().all_pods().len() == 2);
}

fn use_everyday_commands(shell: &Shell<'_>, app: &SlowApp<'_>) {
    let [find_and_hand_over, stop, start] = commands("Everyday commands");
    let first = app.wait_leader("first");
    let printed = shell.run(&format!("{find_and_hand_over}echo \"found $leader\""));
    assert!(printed.ends_with(&format!("found {first}\n")), "{printed}");
    let second = app.wait_leader("first");
    assert_ne!(second, first);

    shell.run(&stop);
    app.assert_stopped(&second);
    assert_eq!(shell.workload().all_pods().len(), 0);
    shell.run(&start);
}

fn is_of_stateful_set(pod: &str) -> bool {
    ["my-app-ha-0", "my-app-ha-1"].contains(&pod)
}
