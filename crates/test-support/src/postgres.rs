//! A real PostgreSQL server with its own cluster. It listens on a Unix socket and runs as an unprivileged user.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use super::process::{Process, run};
use super::server::SERVER_LOCALE;
use super::temp::TempDir;
use super::wait::eventually;

const TIMEOUT: Duration = Duration::from_secs(120);

/// A running server. Stopped on drop.
#[derive(Debug)]
pub struct Postgres {
    directory: TempDir,
    port: u16,
    process: Process,
}

impl Postgres {
    /// Makes a cluster, starts its server, and waits until it answers.
    pub fn start() -> Self {
        Self::listening_on("", 5432)
    }

    /// Like [`Self::start`], but also trusts every client on this port of an address, which must be a loopback
    /// address or belong to a network namespace of the test.
    pub fn listening_on(address: &str, port: u16) -> Self {
        let directory = TempDir::new();
        let home = directory.join("home");
        std::fs::create_dir(&home).unwrap();
        if is_root() {
            let mut chown = Command::new("chown");
            chown.arg("postgres").arg(&home);
            assert_eq!(run("chown", chown, TIMEOUT).code, 0);
        }
        let mut initdb = unprivileged(program("initdb"));
        initdb.args(["--username", "postgres", "--auth", "trust", "--no-sync", "--pgdata"]).arg(home.join("data"));
        initdb.arg("--encoding=UTF8").envs(SERVER_LOCALE);
        let output = run("initdb", initdb, TIMEOUT);
        assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
        std::fs::write(home.join("data/pg_hba.conf"), "local all all trust\nhost all all all trust\n").unwrap();

        let mut server = unprivileged(program("postgres"));
        server.arg(format!("--listen_addresses={address}")).arg(format!("--port={port}")).envs(SERVER_LOCALE);
        server.args(["-c", "fsync=off", "-k"]).arg(&home).arg("-D").arg(home.join("data"));
        // Clients report their own errors, and the load tests cause thousands.
        server.args(["-c", "log_min_messages=log"]);
        let postgres = Self { directory, port, process: Process::start("postgres", server) };
        eventually("PostgreSQL answers", TIMEOUT, || (postgres.try_query("SELECT 1")? == "1").then_some(()));
        postgres
    }

    /// Returns the connection string.
    pub fn connection(&self) -> String {
        format!("host={} port={} user=postgres dbname=postgres", self.directory.join("home").display(), self.port)
    }

    /// Runs a query with `psql` and returns its output without decoration.
    pub fn query(&self, sql: &str) -> String {
        self.try_query(sql).unwrap_or_else(|| panic!("{sql} failed"))
    }

    /// Builds a `psql` command for `user` that prints results without decoration.
    pub fn client_as(&self, user: &str) -> Command {
        client(&format!("{} user={user}", self.connection()))
    }

    fn try_query(&self, sql: &str) -> Option<String> {
        try_query(&self.connection(), sql)
    }
}

/// A PgBouncer in transaction mode, which gives each transaction the next of its few server connections.
#[derive(Debug)]
pub struct PgBouncer {
    connection: String,
    _process: Process,
}

impl PgBouncer {
    /// The largest number of server connections.
    pub const POOL_SIZE: usize = 4;

    /// Starts it on a Unix socket next to the server's.
    pub fn before(postgres: &Postgres) -> Self {
        let home = postgres.directory.join("home").display().to_string();
        let settings = format!(
            "[databases]\npostgres = host={home} user=postgres\n[pgbouncer]\nunix_socket_dir = {home}\n\
             listen_port = 6432\nauth_type = any\npool_mode = transaction\nserver_round_robin = 1\n\
             default_pool_size = {}\n",
            Self::POOL_SIZE
        );
        let mut command = unprivileged("/usr/sbin/pgbouncer".into());
        command.arg("--quiet").arg(postgres.directory.write("pgbouncer.ini", &settings));

        let connection = format!("{} port=6432", postgres.connection());
        let process = Process::start("pgbouncer", command);
        eventually("PgBouncer answers", TIMEOUT, || try_query(&connection, "SELECT 1"));
        Self { connection, _process: process }
    }

    /// Returns the connection string.
    pub fn connection(&self) -> String {
        self.connection.clone()
    }

    /// Like [`Postgres::query`], on the pool's next connection.
    pub fn query(&self, sql: &str) -> String {
        try_query(&self.connection, sql).unwrap_or_else(|| panic!("{sql} failed"))
    }
}

fn client(connection: &str) -> Command {
    let mut psql = Command::new("psql");
    psql.args(["--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--dbname", connection]);
    psql
}

fn try_query(connection: &str, sql: &str) -> Option<String> {
    let mut psql = client(connection);
    psql.args(["--command", sql]);
    let output = run("psql", psql, TIMEOUT);
    (output.code == 0).then(|| output.stdout.trim().to_owned())
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Request a fast shutdown. SIGKILL would leak the server's shared memory.
        self.process.signal(Signal::INT);
        let has_exited = || self.process.ended().map(|_| ());
        if !std::thread::panicking() {
            eventually("PostgreSQL stops", TIMEOUT, has_exited);
        }
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Builds a command that runs as the user `postgres` if we are root, because PostgreSQL does not run as root.
fn unprivileged(program: PathBuf) -> Command {
    if !is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    // Changing the user clears the parent-death signal that the harness has set.
    command.args(["--reuid", "postgres", "--regid", "postgres", "--clear-groups", "--pdeathsig", "KILL", "--"]);
    command.arg(program).current_dir("/");
    command
}

/// Finds a PostgreSQL binary among the distribution's packages, preferring the newest version.
fn program(name: &str) -> PathBuf {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = versions.map(|version| version.path().join("bin").join(name)).collect();
    found.retain(|path| path.exists());
    found.sort();
    found.pop().unwrap_or_else(|| panic!("{name} is missing: run scripts/setup"))
}
