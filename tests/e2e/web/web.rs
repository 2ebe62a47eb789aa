//! A small test app that answers every request with its name, and supports HTTP/1.1 keep-alive.
//!
//! Most paths ignore leadership. `/leader-only` follows the advice in docs/guides/without-the-proxy.md:
//! the app closes those connections as soon as its replica stops leading, so that clients reconnect to the leader.
//!
//! It listens on port 8080, and handles SIGTERM itself because it runs as PID 1. With the argument `slow` it opens the
//! port after 25 s, with `crashing` it never does, and with `stubborn` it ignores SIGTERM.
//!
//! `/ready` is for a readiness probe. It answers 503 with the argument `unready`, after a request for `/set/unready`,
//! for WARM_UP_SECONDS after each election, and for the STOP_SECONDS between SIGTERM and the exit. After `/set/hung`,
//! only `/set/ready` is answered. START_SECONDS delays the opening of the port.
//!
//! As a second container, it uses the address LISTEN. `/set/crashed` creates the file CRASH_FILE, and makes it
//! exit now and at each restart.
//!
//! With TICKS set, it also does background work that follows the leader, as in docs/guides/singleton-work.md. It logs
//! each tick like a server in tests/programs/apps, and `/last-tick` returns the time at which the last one started.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, UNIX_EPOCH};

const SIGTERM: i32 = 15;

unsafe extern "C" {
    fn signal(number: i32, handler: extern "C" fn(i32)) -> usize;
    fn _exit(code: i32) -> !;
}

extern "C" fn end(_: i32) {
    // SAFETY: `_exit` is async-signal-safe.
    unsafe { _exit(0) }
}

extern "C" fn begin_stopping(_: i32) {
    IS_STOPPING.store(true, Ordering::SeqCst);
}

static IS_STOPPING: AtomicBool = AtomicBool::new(false);
static IS_UNREADY: AtomicBool = AtomicBool::new(false);
static IS_HUNG: AtomicBool = AtomicBool::new(false);
static IS_WARMING_UP: AtomicBool = AtomicBool::new(false);

/// True while redleader reports that this replica leads.
static LEADS: AtomicBool = AtomicBool::new(false);

/// The start of the last tick, in microseconds of the wall clock.
static LAST_TICK: AtomicU64 = AtomicU64::new(0);

/// Connections that only a leader keeps open.
static LEADER_ONLY: Mutex<Vec<Weak<TcpStream>>> = Mutex::new(Vec::new());

fn main() {
    let kind = std::env::args().nth(1).unwrap_or_default();
    if kind != "stubborn" {
        // SAFETY: the handler only exits the process.
        unsafe { signal(SIGTERM, end) };
    }
    if let Some(time) = seconds("STOP_SECONDS") {
        // SAFETY: the handler only stores to an atomic.
        unsafe { signal(SIGTERM, begin_stopping) };
        std::thread::spawn(move || stop_slowly(time));
    }
    if std::env::var("CRASH_FILE").is_ok_and(|file| std::path::Path::new(&file).exists()) {
        std::process::exit(1);
    }
    match kind.as_str() {
        "unready" => IS_UNREADY.store(true, Ordering::SeqCst),
        "slow" => std::thread::sleep(Duration::from_secs(25)),
        "crashing" => {
            // Long enough for the kubelet to see it run.
            std::thread::sleep(Duration::from_secs(2));
            std::process::exit(1);
        }
        _ => {}
    }
    std::thread::sleep(seconds("START_SECONDS").unwrap_or_default());
    let name = std::env::var("HOSTNAME").unwrap_or_default();
    let address = std::env::var("LISTEN").unwrap_or_else(|_| "0.0.0.0:8080".to_owned());
    let listener = TcpListener::bind(address).expect("the port is free");
    std::thread::spawn(follow);
    if std::env::var("TICKS").is_ok() {
        let name = name.clone();
        std::thread::spawn(move || tick(&name));
    }
    for connection in listener.incoming().flatten() {
        let name = name.clone();
        std::thread::spawn(move || serve(connection, &name));
    }
}

fn seconds(variable: &str) -> Option<Duration> {
    Some(Duration::from_secs(std::env::var(variable).ok()?.parse().expect("a number of seconds")))
}

fn stop_slowly(time: Duration) {
    while !IS_STOPPING.load(Ordering::SeqCst) {
        std::thread::sleep(Duration::from_millis(100));
    }
    std::thread::sleep(time);
    std::process::exit(0);
}

/// Applies a request for `/set/…`, and returns the status of the response, or `None` if the app hangs.
fn status(request: &str) -> Option<&'static str> {
    if request.contains(" /set/crashed ") {
        std::fs::write(std::env::var("CRASH_FILE").ok()?, "").expect("the volume is writable");
        std::process::exit(1);
    }
    if request.contains(" /set/") {
        IS_UNREADY.store(request.contains("/unready "), Ordering::SeqCst);
        IS_HUNG.store(request.contains("/hung "), Ordering::SeqCst);
    } else if IS_HUNG.load(Ordering::SeqCst) {
        return None;
    }
    let is_unready = [&IS_UNREADY, &IS_WARMING_UP, &IS_STOPPING].iter().any(|flag| flag.load(Ordering::SeqCst));
    Some(if is_unready && request.contains(" /ready ") { "503 Service Unavailable" } else { "200 OK" })
}

/// Answers requests until either side closes the connection.
fn serve(connection: TcpStream, name: &str) -> Option<()> {
    let connection = Arc::new(connection);
    let mut reader = BufReader::new(&*connection);
    let mut is_first = true;
    loop {
        let (request, wants_close) = head(&mut reader)?;
        let Some(status) = status(&request) else { continue };
        let is_leader_only = request.contains(" /leader-only ");
        if is_leader_only && is_first {
            let mut all = LEADER_ONLY.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|other| other.strong_count() > 0);
            all.push(Arc::downgrade(&connection));
        }
        is_first = false;
        let closes = wants_close || is_leader_only && !LEADS.load(Ordering::SeqCst);
        let word = if closes { "close" } else { "keep-alive" };
        let head = format!("HTTP/1.1 {status}\r\nConnection: {word}\r\nContent-Type: text/plain\r\n");
        let last_tick = LAST_TICK.load(Ordering::SeqCst).to_string();
        let body = if request.contains(" /last-tick ") { &last_tick } else { name };
        (&*connection).write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes()).ok()?;
        if closes {
            return Some(());
        }
    }
}

/// Reads a request's head. Returns the request line, and true if the connection should close afterwards. Returns `None`
/// if there is no request.
fn head(reader: &mut impl BufRead) -> Option<(String, bool)> {
    let mut request = String::new();
    if reader.read_line(&mut request).ok()? == 0 {
        return None;
    }
    let mut wants_close = request.contains("HTTP/1.0");
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).ok()? == 0 {
            return None;
        }
        wants_close |= line.to_ascii_lowercase().starts_with("connection: close");
        if line.trim().is_empty() {
            return Some((request, wants_close));
        }
    }
}

/// Follows `/leader/stream`, and assumes that the replica does not lead while there is no answer. Under the wrapper
/// there is no sidecar to ask, and the app only runs on the leader anyway.
fn follow() {
    let Ok(url) = std::env::var("REDLEADER_URL") else { return change(true) };
    let address = url.trim_start_matches("http://");
    loop {
        if let Ok(stream) = TcpStream::connect(address) {
            read_events(stream);
        }
        change(false);
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn read_events(mut stream: TcpStream) {
    if stream.write_all(b"GET /leader/stream?for=0s HTTP/1.0\r\n\r\n").is_ok() {
        for line in BufReader::new(stream).lines().map_while(Result::ok).filter(|line| line.starts_with("data:")) {
            change(line.contains("\"leading\":true"));
        }
    }
}

/// Updates the leadership state. Shutting down a connection's read half closes it after the response in progress.
fn change(leads: bool) {
    let has_led = LEADS.swap(leads, Ordering::SeqCst);
    if leads
        && !has_led
        && let Some(time) = seconds("WARM_UP_SECONDS")
    {
        IS_WARMING_UP.store(true, Ordering::SeqCst);
        std::thread::spawn(move || {
            std::thread::sleep(time);
            IS_WARMING_UP.store(false, Ordering::SeqCst);
        });
    }
    if has_led && !leads {
        let mut all = LEADER_ONLY.lock().unwrap_or_else(PoisonError::into_inner);
        for connection in all.drain(..).filter_map(|connection| connection.upgrade()) {
            let _ = connection.shutdown(Shutdown::Read);
        }
    }
}

/// Works for 200 ms at a time while this replica leads. The pause is short, so that a second worker would overlap.
fn tick(name: &str) {
    let url = std::env::var("REDLEADER_URL").expect("the app has a sidecar");
    loop {
        std::thread::sleep(Duration::from_millis(50));
        if IS_HUNG.load(Ordering::SeqCst) {
            continue;
        }

        let asked = wall_micros();
        let Some(token) = token_for_a_second(url.trim_start_matches("http://")) else { continue };

        let started = wall_micros();
        println!("start {name}-{asked} {token} {started}");
        std::thread::sleep(Duration::from_millis(200));
        println!("end {name}-{asked} {token} {}", wall_micros());
        LAST_TICK.store(started, Ordering::SeqCst);
    }
}

/// Returns the fencing token if this replica leads for another second.
fn token_for_a_second(sidecar: &str) -> Option<u64> {
    let mut stream = TcpStream::connect(sidecar).ok()?;
    let mut response = String::new();
    stream.write_all(b"GET /leader?for=1s HTTP/1.0\r\n\r\n").ok()?;
    stream.read_to_string(&mut response).ok()?;

    let number = |field: &str| {
        let (_, rest) = response.split_once(&format!("\"{field}\":"))?;
        rest.split([',', '}']).next()?.parse::<u64>().ok()
    };
    let leads = response.contains("\"leading\":true") && number("validForMs")? >= 1000;
    if leads { number("token") } else { None }
}

fn wall_micros() -> u64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_micros() as u64
}
