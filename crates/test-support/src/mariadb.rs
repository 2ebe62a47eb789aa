//! A real MariaDB server with its own data directory, on a Unix socket.

use std::process::Command;
use std::time::Duration;

use super::process::{Process, run};
use super::temp::TempDir;
use super::wait::wait_until;

const TIMEOUT: Duration = Duration::from_secs(120);

/// A running server. Killed on drop.
#[derive(Debug)]
pub struct MariaDb {
    _process: Process,
    directory: TempDir,
}

impl MariaDb {
    /// Starts it with the empty database `test`, and waits until it answers.
    pub fn start() -> Self {
        let directory = TempDir::new();
        let data = format!("--datadir={}", directory.join("data").display());
        // A starting server deletes the temporary tables of any other server that shares its tmpdir.
        let tmpdir = format!("--tmpdir={}", directory.path().display());
        let options = ["--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=0", "--debug-no-sync", &tmpdir];
        let mut install = Command::new("mariadb-install-db");
        install.args(["--no-defaults", &data, "--auth-root-authentication-method=normal", "--force"]).args(options);
        let output = run("mariadb-install-db", install, TIMEOUT);
        assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
        let mut server = Command::new("/usr/sbin/mariadbd");
        server.args(["--no-defaults", &data, "--user=root", "--skip-networking"]).args(options);
        server.arg(format!("--socket={}", directory.join("socket").display()));
        // The tests rely on a blocked call staying in the queue. InnoDB times that wait on the wall clock, so a step of
        // the host's clock past the default of 50 s would end it.
        server.arg("--innodb-lock-wait-timeout=86400");
        let mariadb = Self { _process: Process::start("mariadbd", server), directory };
        wait_until("MariaDB answers", TIMEOUT, || {
            let mut client = mariadb.client_as("root");
            client.arg("--execute=SELECT 1");
            run("mariadb", client, TIMEOUT).code == 0
        });
        mariadb
    }

    /// Builds a `mariadb` command for `user` that prints results without decoration.
    pub fn client_as(&self, user: &str) -> Command {
        let mut client = Command::new("mariadb");
        client.args(["--no-defaults", "--user", user, "--batch", "--skip-column-names", "--unbuffered", "test"]);
        client.arg(format!("--socket={}", self.directory.join("socket").display()));
        client
    }
}
