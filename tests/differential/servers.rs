//! The apps of the comparison, and their reports of what they received.

use std::net::TcpStream;
use std::process::Command;

use rustix::process::Signal;
use serde_json::Value as Json;
use test_support::wait::within;
use test_support::{Port, Process, SOON, eventually, repository};

use crate::apps::{App, lines};
use crate::exchange::Received;
use crate::nginx::Nginx;
use crate::programs::program;
use crate::scripted;

/// Debian installs its Python packages only for this interpreter, which may not be first in PATH.
pub const PYTHON: &str = "/usr/bin/python3";
/// The number of log lines that are searched for a request. Requests run one at a time, so the latest is near the end.
const RECENT_LINES: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Go,
    Node,
    Tornado,
    Gunicorn,
    Uwsgi,
    Nginx,
    Scripted,
}

/// A running app that reports its requests as `tests/programs/apps/echo.go` does.
pub enum Server {
    Echo { process: Process, port: Port },
    Nginx(Nginx),
    Scripted { app: App, log: scripted::Log },
}

impl Server {
    pub fn start(kind: Kind) -> Self {
        match kind {
            Kind::Go => Self::echo(program("echo.go"), &[]),
            Kind::Node => Self::echo(program("echo.mjs"), &[]),
            Kind::Tornado => Self::echo(Command::new(PYTHON), &["echo_tornado.py"]),
            Kind::Gunicorn => Self::echo(Command::new(PYTHON), &["-m", "gunicorn", "echo_wsgi", "--bind"]),
            Kind::Uwsgi => Self::echo(Command::new("uwsgi_python3"), &["--module", "echo_wsgi", "--http-socket"]),
            Kind::Nginx => Self::Nginx(Nginx::serving_files()),
            Kind::Scripted => {
                let log = scripted::Log::default();
                Self::Scripted { app: scripted::start(log.clone()), log }
            }
        }
    }

    /// Starts a program whose last argument is its address.
    pub fn echo(mut command: Command, args: &[&str]) -> Self {
        let port = Port::claim();
        command.args(args).arg(port.address());
        command.current_dir(repository().join("tests/programs/apps")).env("PYTHONDONTWRITEBYTECODE", "1");
        let process = Process::start("app", command);
        wait_until_listening(&process, &port.address());
        Self::Echo { process, port }
    }

    pub fn address(&self) -> String {
        match self {
            Self::Echo { port, .. } => port.address(),
            Self::Nginx(nginx) => nginx.address(),
            Self::Scripted { app, .. } => app.address(),
        }
    }

    /// Waits until the app has read the head of the request with this id.
    #[track_caller]
    pub fn wait_for_head(&self, id: &str) {
        eventually("the app reports the head", SOON, || self.reports(id).pop());
    }

    /// Waits for the app's complete report of a request, and returns `None` if there is none.
    pub fn received(&self, id: &str) -> Option<Received> {
        within(SOON, || {
            let reports = self.reports(id);
            let head = reports.first()?;
            Some(Received {
                line: head["line"].as_str()?.to_owned(),
                headers: serde_json::from_value(head["headers"].clone()).unwrap(),
                body: reports.last()?["body"].as_str()?.to_owned(),
            })
        })
    }

    fn reports(&self, id: &str) -> Vec<Json> {
        let quoted = format!("\"{id}\"");
        let find = |log: &[String]| {
            let recent = &log[log.len().saturating_sub(RECENT_LINES)..];
            // The last line of nginx's file may be incomplete.
            let parse = |line: &String| serde_json::from_str(line).ok();
            recent.iter().filter(|line| line.contains(&quoted)).filter_map(parse).collect()
        };
        match self {
            Self::Echo { process, .. } => find(&lines(process)),
            Self::Nginx(nginx) => find(&nginx.log()),
            Self::Scripted { log, .. } => find(&log.lock().unwrap()),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // After a SIGKILL, gunicorn's worker would keep running.
        if let Self::Echo { process, .. } = self {
            process.signal(Signal::INT);
            within(SOON, || process.ended());
        }
    }
}

#[track_caller]
pub fn wait_until_listening(process: &Process, address: &str) {
    eventually("the app listens", 3 * SOON, || {
        assert!(process.ended().is_none(), "the app has exited: scripts/setup installs what it needs");
        TcpStream::connect(address).ok()
    });
}
