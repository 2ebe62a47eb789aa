//! The recipes that use PostgreSQL: the fence, and a schedule that skips no run.

use std::process::Command;
use std::time::Duration;

use test_support::job_clients::{java, node_recipe, spring_app};
use test_support::singleton::{assert_each_slot_once, install_schema, start_app};
use test_support::{
    LONG, Port, Postgres, ReplicaOptions, Servers, cache, eventually, figure, let_time_pass, wait_until,
};

const SLOT_SECONDS: u32 = 2;

/// A server with the fence and the examples' tables, on a TCP port, which JDBC needs.
struct Database {
    postgres: Postgres,
    port: Port,
}

impl Database {
    fn start() -> Self {
        let port = Port::claim();
        let postgres = Postgres::listening_on("127.0.0.1", port.number());
        install_schema(&postgres);
        Self { postgres, port }
    }

    fn url(&self, scheme: &str) -> String {
        format!("{scheme}://{}/postgres?user=postgres", self.port.address())
    }
}

#[test]
#[ignore = "needs postgresql, spring"]
fn the_fence_under_transactional_rejects_a_former_leader_and_a_missing_transaction() {
    let printed = ["a former leader: RL001", "without a transaction: rejected"];
    charges_once(spring_app("fence"), "jdbc:postgresql", printed);
}

#[test]
#[ignore = "needs node-frameworks, postgresql"]
fn the_fence_with_node_postgres_survives_a_slow_call_and_rejects_a_former_leader() {
    charges_once(node_recipe("fence-mistakes"), "postgresql", ["a slow call: rejected", "a former leader: RL001"]);
}

fn charges_once(mut command: Command, scheme: &str, printed: [&str; 2]) {
    let database = Database::start();
    database.postgres.query("CREATE TABLE accounts (id, balance) AS VALUES (1, 100)");
    let nodes = Servers::start(1);
    let sidecar = ReplicaOptions::new(&format!("fees-{}", nodes[0].port()), "a", &nodes.urls()).start();

    command.env("DATABASE_URL", database.url(scheme));
    let app = start_app(command, &sidecar);
    wait_until("the app has tried its mistakes", LONG, || app.stdout().len() >= printed.len());

    assert_eq!(Vec::from_iter(app.stdout().into_iter().map(|line| line.text)), printed);
    assert_eq!(database.postgres.query("SELECT balance FROM accounts"), "90");
}

#[test]
#[ignore = "needs go-schedule, postgresql"]
fn the_schedule_in_go_skips_no_slot() {
    skips_no_slot("Go", || Command::new(cache().join("schedules/go")), "postgresql");
}

#[test]
#[ignore = "needs postgresql, spring"]
fn the_schedule_in_java_skips_no_slot() {
    let schedule = || {
        let mut command = java();
        command.args(["-cp", "app/lib/*:schedule", "Schedule"]).current_dir(cache().join("java-spring"));
        command
    };
    skips_no_slot("Java", schedule, "jdbc:postgresql");
}

#[test]
#[ignore = "needs node-frameworks, postgresql"]
fn the_schedule_in_node_js_skips_no_slot() {
    skips_no_slot("Node.js", || node_recipe("schedule"), "postgresql");
}

/// Runs a schedule through a resignation, and through a time without a leader that spans several slots.
fn skips_no_slot(language: &str, program: fn() -> Command, scheme: &str) {
    let database = Database::start();
    let nodes = Servers::start(1);
    let pods = ["a", "b"].map(|identity| {
        let sidecar = ReplicaOptions::new(&format!("slots-{}", nodes[0].port()), identity, &nodes.urls()).start();
        let mut command = program();
        command.env("DATABASE_URL", database.url(scheme)).env("PERIOD", format!("{SLOT_SECONDS} seconds"));
        (start_app(command, &sidecar), sidecar)
    });
    let catch_up = || {
        let now = database.postgres.query("SELECT now()");
        let query = format!("SELECT count(*) > 0 FROM reports WHERE slot > '{now}'");
        wait_until("the schedule has caught up", LONG, || database.postgres.query(&query) == "t");
    };

    catch_up();
    let (_, leader) = eventually("a pod leads", LONG, || pods.iter().find(|(_, sidecar)| sidecar.leads()));
    assert_eq!(leader.command(&["resign"]).code, 0);
    catch_up();

    nodes[0].stop();
    let_time_pass("the lock expires, and slots become due", Duration::from_secs(12));
    nodes[0].cont();
    catch_up();

    assert_each_slot_once(&database.postgres, SLOT_SECONDS);
    let slots = database.postgres.query("SELECT count(*) FROM reports");
    figure(&format!("the schedule in {language}"), &format!("{slots} slots, each once, through a lost quorum"));
}
