//! The transaction that the guide prints, with a leader whose host is lost before it commits.

use super::database::{Database, PAGE};
use crate::contract::documented::example;
use test_support::{LONG, boot_ms, figure};

const TOKEN: u64 = 1_767_225_600_000_000;

/// Returns the guide's statements for this database, with `token` in place of the printed one.
fn sample(database: &Database, token: u64) -> Vec<String> {
    let printed = example(PAGE, "Using the fence");
    assert!(printed.contains(&TOKEN.to_string()), "{printed}");

    let statement = |line: &str| {
        let (postgresql, mariadb) = line.split_once("-- MariaDB:").unwrap_or((line, line));
        let chosen = database.pick(postgresql, mariadb);
        chosen.trim().trim_end_matches(';').replace(&TOKEN.to_string(), &token.to_string())
    };
    printed.lines().map(statement).collect()
}

fn successor_outlasts_a_silent_leader(database: &Database) {
    database.install(None);
    let mut successor = database.connect(None);
    successor.ok("CREATE TABLE accounts (id integer PRIMARY KEY, balance integer)");
    successor.ok("INSERT INTO accounts VALUES (1, 100)");

    // To the server, a lost host is a connection that stays open and silent.
    let mut lost = database.connect(None);
    for statement in sample(database, TOKEN).iter().take_while(|statement| *statement != "COMMIT") {
        lost.ok(statement);
    }

    let began = boot_ms();
    successor.send(&sample(database, TOKEN + 1).join(";\n"));
    successor.poll(LONG).expect("the server ends the lost leader's transaction").unwrap();
    let waited = boot_ms() - began;

    assert_eq!(successor.ok("SELECT balance FROM accounts"), "90", "only the successor's write is committed");
    figure(&format!("the fence's sample, {}", database.name()), &format!("a lost leader costs {waited} ms"));
}

#[test]
#[ignore = "needs postgresql"]
fn postgresql_ends_the_transaction_of_a_lost_leader() {
    successor_outlasts_a_silent_leader(&Database::postgresql());
}

#[test]
#[ignore = "needs mariadb"]
fn mariadb_ends_the_transaction_of_a_lost_leader() {
    successor_outlasts_a_silent_leader(&Database::mariadb());
}
