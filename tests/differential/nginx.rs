//! nginx as a file server and as a reverse proxy.

use test_support::Port;

use crate::exchange::content;
use crate::generator::SIZES;

/// The report of `tests/programs/apps/echo.go` in one line. nginx can log only the headers that it is asked for by name.
const REPORT: &str = concat!(
    r#"{"id": "$http_x_id", "line": "$request", "body": "unread", "headers": [["Host", "$http_host"], "#,
    r#"["Content-Length", "$http_content_length"], ["Cookie", "$http_cookie"], "#,
    r#"["Range", "$http_range"], ["Authorization", "$http_authorization"], ["User-Agent", "$http_user_agent"]]}"#,
);

pub struct Nginx {
    server: test_support::Nginx,
    port: Port,
}

impl Nginx {
    /// Starts a server for static files, which are named after their sizes.
    pub fn serving_files() -> Self {
        let nginx = Self::start("root files; access_log access.log report;");
        let files = nginx.server.directory().join("files");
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

    fn start(directives: &str) -> Self {
        let port = Port::claim();
        let address = port.address();
        let http = format!("log_format report escape=json '{REPORT}'; server {{ listen {address}; {directives} }}");
        Self { server: test_support::Nginx::start(&address, &http), port }
    }

    pub fn address(&self) -> String {
        self.port.address()
    }

    /// Returns the lines of the access log.
    pub fn log(&self) -> Vec<String> {
        std::fs::read_to_string(self.server.directory().join("access.log"))
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    pub fn reload(&self) {
        self.server.reload();
    }
}
