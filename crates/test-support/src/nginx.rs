//! A real nginx. Its settings are the defaults, apart from its paths and its connection limit.

use std::net::TcpStream;
use std::process::Command;

use rustix::process::Signal;

use super::process::{Line, Process};
use super::temp::TempDir;
use super::wait::{SOON, eventually, wait_until, within};

/// A running nginx. It is stopped on drop.
#[derive(Debug)]
pub struct Nginx {
    process: Process,
    directory: TempDir,
}

impl Nginx {
    /// Starts nginx with these directives in its `http` block, and waits until it listens on `address`.
    pub fn start(address: &str, http: &str) -> Self {
        let directory = TempDir::new();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let paths = temporary.map(|name| format!("{name}_temp_path {name};")).concat();
        let config = format!(
            "daemon off; pid nginx.pid; error_log stderr notice;
             worker_rlimit_nofile 4096; events {{ worker_connections 4096; }}
             http {{ {paths} access_log off;\n{http}\n}}"
        );
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-p"]).arg(directory.path());
        command.arg("-c").arg(directory.write("nginx.conf", &config));
        let process = Process::start("nginx", command);
        eventually("nginx listens", SOON, || {
            assert!(process.ended().is_none(), "nginx has exited: scripts/setup installs it");
            TcpStream::connect(address).ok()
        });
        Self { process, directory }
    }

    /// Returns the directory that relative paths in the configuration refer to.
    pub const fn directory(&self) -> &TempDir {
        &self.directory
    }

    /// Returns the process ID of the only worker.
    pub fn worker_pid(&self) -> u32 {
        let started = |line: &Line| line.text.split_once("start worker process ")?.1.parse().ok();
        eventually("the worker starts", SOON, || self.process.stderr().iter().rev().find_map(started))
    }

    /// Reloads the configuration, and waits until the former worker has exited.
    pub fn reload(&self) {
        let exits = || self.process.stderr().iter().filter(|line| line.text.contains("exited with code")).count();
        let before = exits();
        self.process.signal(Signal::HUP);
        wait_until("the former worker exits", SOON, || exits() > before);
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // After a SIGKILL, the worker would keep running.
        self.process.signal(Signal::TERM);
        within(SOON, || self.process.ended());
    }
}
