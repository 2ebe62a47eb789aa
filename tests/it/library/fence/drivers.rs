//! The PostgreSQL fence through the drivers in tests/programs/fence-drivers, which use the extended query protocol.
//!
//! Each program calls the fence in five scenarios, and then writes the scenario's name to the table `journal`. If the
//! server reports an error, it prints the name and the SQLSTATE.

use std::process::Command;

use super::database::Database;
use test_support::singleton::python;
use test_support::{LONG, PgBouncer, assert_safe, cache, run};

#[derive(Clone, Copy)]
enum Route {
    Direct,
    ThroughPgBouncer,
}

fn psycopg() -> Command {
    let mut command = python();
    command.arg("tests/programs/fence-drivers/with_psycopg.py");
    command
}

fn pgx() -> Command {
    Command::new(cache().join("fence-drivers/pgx"))
}

fn node_postgres() -> Command {
    let mut command = Command::new("node");
    command
        .arg("tests/programs/fence-drivers/with_pg.cjs")
        .env("NODE_PATH", cache().join("node-postgres/node_modules"));
    command
}

fn assert_only_autocommit_fails(mut driver: Command, route: Route) {
    let database = Database::postgresql();
    let Database::Postgres(server) = &database else { unreachable!() };
    database.install(None);
    server.query("CREATE TABLE journal (scenario text)");

    let pooler = matches!(route, Route::ThroughPgBouncer).then(|| PgBouncer::before(server));
    let connection = pooler.as_ref().map_or_else(|| server.connection(), PgBouncer::connection);
    for (keyword, value) in connection.split(' ').filter_map(|setting| setting.split_once('=')) {
        driver.env(format!("PG{}", keyword.replace("dbname", "database").to_uppercase()), value);
    }
    let output = run("the driver", driver, LONG);

    let written = server.query("SELECT string_agg(scenario, ' ' ORDER BY scenario) FROM journal");
    assert_safe!(!written.contains("autocommit"), "a write outside the fence's transaction has passed: {output:?}");
    assert_eq!((output.code, output.stdout.trim()), (0, "autocommit 25000"), "{output:?}");
    assert_eq!(written.trim(), "pipeline savepoint statement transaction");
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn psycopg_cannot_call_the_fence_in_autocommit_mode() {
    assert_only_autocommit_fails(psycopg(), Route::Direct);
}

#[test]
#[ignore = "needs postgresql, postgresql-drivers"]
fn neither_can_pgx_or_node_postgres() {
    assert_only_autocommit_fails(pgx(), Route::Direct);
    assert_only_autocommit_fails(node_postgres(), Route::Direct);
}

#[test]
#[ignore = "needs pgbouncer, postgresql, postgresql-drivers, python-libraries"]
fn the_same_holds_behind_pgbouncer() {
    // Debian's PgBouncer keeps no prepared statements, so pgx needs its setting for poolers.
    let mut pgx = pgx();
    pgx.arg("default_query_exec_mode=exec");

    for driver in [psycopg(), pgx, node_postgres()] {
        assert_only_autocommit_fails(driver, Route::ThroughPgBouncer);
    }
}
