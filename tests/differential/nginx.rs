//! A real nginx. Its settings are the defaults, apart from its paths and its log.

use std::net::TcpStream;
use std::process::Command;

use rustix::process::Signal;
use test_support::wait::within;
use test_support::{Port, Process, SOON, TempDir, eventually};

use crate::exchange::content;
use crate::generator::SIZES;

/// The report of `tests/apps/echo.go` in one line. nginx can log only the headers that it is asked for by name.
const REPORT: &str = concat!(
    r#"{"id": "$http_x_id", "line": "$request", "body": "unread", "headers": [["Host", "$http_host"], "#,
    r#"["Content-Length", "$http_content_length"], ["Cookie", "$http_cookie"], "#,
    r#"["Range", "$http_range"], ["Authorization", "$http_authorization"], ["User-Agent", "$http_user_agent"]]}"#,
);

pub struct Nginx {
    process: Process,
    directory: TempDir,
    port: Port,
}

impl Nginx {
    /// Starts a server for static files, which are named after their sizes.
    pub fn serving_files() -> Self {
        let nginx = Self::start("root files; access_log access.log report;");
        let files = nginx.directory.join("files");
        std::fs::create_dir_all(files.join("directory")).unwrap();
        for size in SIZES {
            std::fs::write(files.join(size.to_string()), content(size)).unwrap();
        }
        nginx
    }

    /// Starts a reverse proxy, which speaks HTTP/1.0 and opens a connection for each request.
    pub fn in_front_of(upstream: &str) -> Self {
        // Newer versions default to HTTP/1.1, so the test would otherwise depend on the distribution.
        Self::start(&format!("location / {{ proxy_pass http://{upstream}; proxy_http_version 1.0; }}"))
    }

    fn start(server: &str) -> Self {
        let directory = TempDir::new();
        let port = Port::claim();
        let address = port.address();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let paths = temporary.map(|name| format!("{name}_temp_path {name};")).concat();
        let http = format!("{paths} log_format report escape=json '{REPORT}'; access_log off;");
        let config = format!(
            "daemon off; pid nginx.pid; error_log stderr notice; events {{}}
             http {{ {http} server {{ listen {address}; {server} }} }}"
        );
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-p"]).arg(directory.path());
        command.arg("-c").arg(directory.write("nginx.conf", &config));
        let process = Process::start("nginx", command);
        eventually("nginx listens", SOON, || {
            assert!(process.ended().is_none(), "nginx has exited: scripts/setup installs it");
            TcpStream::connect(&address).ok()
        });
        Self { process, directory, port }
    }

    pub fn address(&self) -> String {
        self.port.address()
    }

    /// Returns the lines of the access log.
    pub fn log(&self) -> Vec<String> {
        std::fs::read_to_string(self.directory.join("access.log")).unwrap().lines().map(str::to_owned).collect()
    }

    /// Reloads the configuration, and waits until the former worker has exited.
    pub fn reload(&self) {
        let exits = || self.process.stderr().iter().filter(|line| line.text.contains("exited with code")).count();
        let before = exits();
        self.process.signal(Signal::HUP);
        eventually("the former worker exits", SOON, || (exits() > before).then_some(()));
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // After a SIGKILL, the worker would keep running.
        self.process.signal(Signal::TERM);
        within(SOON, || self.process.ended());
    }
}
