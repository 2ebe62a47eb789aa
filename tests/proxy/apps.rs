//! The servers behind the proxy: the Go program in `app`, and scripted servers for what net/http cannot do.

use std::io::Read as _;
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};

use test_support::connection::{Connection, latin1};
use test_support::{Port, Process, SOON, cache, wait_until};

pub struct App {
    process: Option<Process>,
    received: Arc<Mutex<String>>,
    pub port: Port,
}

impl App {
    /// Starts the net/http server.
    pub fn http(_name: &str) -> Self {
        Self::go("http", &[])
    }

    /// Starts the grpc-go server.
    pub fn grpc(name: &str) -> Self {
        Self::go("grpc", &[name])
    }

    fn go(mode: &str, args: &[&str]) -> Self {
        let port = Port::claim();
        let process = go(&[&[mode, &port.address()], args].concat());
        wait_for_line(&process, "listening");
        Self { process: Some(process), received: Arc::default(), port }
    }

    /// Starts a server that runs `serve` for each connection, until the test process exits.
    pub fn scripted(serve: impl Fn(Connection) + Clone + Send + 'static) -> Self {
        let port = Port::claim();
        let listener = TcpListener::bind(port.address()).unwrap();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let serve = serve.clone();
                std::thread::spawn(move || serve(Connection::new(stream)));
            }
        });
        Self { process: None, received: Arc::default(), port }
    }

    /// Starts a server that records every byte, and responds with 200 to each line that ends like a request line. A
    /// real server would hide a malformed request by rejecting it.
    pub fn recording(_name: &str) -> Self {
        let received = Arc::<Mutex<String>>::default();
        let record = Arc::clone(&received);
        let app = Self::scripted(move |mut connection| {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = connection.0.read(&mut buffer) {
                let text = latin1(&buffer[..count]);
                record.lock().unwrap().push_str(&text);
                if text.contains(" HTTP/1.") || text.starts_with("redleader-proxy/") {
                    connection.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
                }
            }
        });
        Self { received, ..app }
    }

    pub fn address(&self) -> String {
        self.port.address()
    }

    /// Returns the bytes that a recording server has received.
    pub fn received(&self) -> String {
        self.received.lock().unwrap().clone()
    }

    /// Returns the Go server's report so far.
    pub fn report(&self) -> Vec<String> {
        lines(self.process.as_ref().expect("a Go server"))
    }

    /// Waits until the Go server has reported this line, and therefore all earlier ones.
    #[track_caller]
    pub fn wait_for(&self, line: &str) {
        wait_for_line(self.process.as_ref().expect("a Go server"), line);
    }

    pub fn kill(&self) {
        self.process.as_ref().expect("a Go server").kill();
    }
}

/// Starts the Go program.
pub fn go(args: &[&str]) -> Process {
    let program = cache().join("proxy-app/app");
    assert!(program.exists(), "{} is missing: run scripts/setup", program.display());
    let mut command = Command::new(program);
    command.args(args);
    Process::start(args[0], command)
}

pub fn lines(process: &Process) -> Vec<String> {
    process.stdout().into_iter().map(|line| line.text).collect()
}

#[track_caller]
pub fn wait_for_line(process: &Process, wanted: &str) {
    wait_until(&format!("the Go program reports {wanted:?}"), 3 * SOON, || {
        assert!(process.ended().is_none(), "the Go program has exited");
        process.stdout().iter().any(|line| line.text == wanted)
    });
}
