//! Measures the intervals between a replica's extends, with MONITOR on the Redis nodes.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpStream};
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::Value;

use crate::pod::{address, name, redleader};
use crate::release::Release;
use test_support::Repeated;
use test_support::figures::percentile;
use test_support::wait::boot_ms;

/// Sampling interval for the run queue wait time.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// A recording of MONITOR on all Redis nodes of a release, and of the election thread's CPU wait time.
pub struct ExtendTimes {
    /// The election thread's CPU wait samples, as in [`Intervals`].
    queue: Repeated<Vec<(u64, f64)>>,
    nodes: Vec<(TcpStream, JoinHandle<Vec<u64>>)>,
}

impl ExtendTimes {
    /// Starts recording this pod's requests to the release's Redis nodes.
    pub fn of(release: &Release<'_>, pod: &Value) -> Self {
        let password = release.password();
        let from = format!(" {}:", address(pod));
        let redis = |node: &Value| format!("{}:6379", address(node));
        let nodes = release.pods_of("node").iter().map(|node| monitor(&redis(node), &password, from.clone())).collect();
        Self { queue: queue(&name(pod)), nodes }
    }

    /// Stops recording, and returns the intervals between extends.
    pub fn finish(self) -> Intervals {
        let extends = self.nodes.into_iter().map(|(stream, thread)| {
            let _ = stream.shutdown(Shutdown::Both);
            thread.join().expect("the thread does not panic")
        });
        let intervals =
            |at: Vec<u64>| at.windows(2).map(|pair| (pair[1] - pair[0]) as f64 / 1000.0).collect::<Vec<f64>>();
        Intervals { nodes: extends.map(intervals).collect(), waited: self.queue.finish() }
    }
}

/// Intervals between extends at each Redis node, in milliseconds.
pub struct Intervals {
    nodes: Vec<Vec<f64>>,
    /// Samples of the election thread's CPU wait: the time, and the total wait so far, in milliseconds.
    waited: Vec<(u64, f64)>,
}

impl Intervals {
    /// Returns the number of intervals per Redis node.
    pub fn count(&self) -> usize {
        self.nodes.iter().map(Vec::len).max().unwrap_or_default()
    }

    /// Returns the lowest p-th percentile among the Redis nodes. A delay in the leader shows at every node, and a delay
    /// in a single node is irrelevant.
    #[track_caller]
    pub fn percentile(&self, p: u32) -> f64 {
        let all = self.nodes.iter().map(|node| percentile(node, p).expect("at least two extends"));
        all.min_by(f64::total_cmp).expect("there are nodes")
    }

    /// Returns the election thread's longest CPU wait within any window of this length, in milliseconds.
    pub fn waited_within(&self, length: u64) -> f64 {
        let within = |from: &(u64, f64)| {
            let until = self.waited.iter().rev().find(|(at, _)| at.saturating_sub(from.0) <= length);
            until.map_or(0.0, |until| until.1 - from.1)
        };
        self.waited.iter().map(within).fold(0.0, f64::max)
    }
}

/// Starts sampling the total run queue wait time of a replica's election thread.
fn queue(pod: &str) -> Repeated<Vec<(u64, f64)>> {
    let pid = redleader(pod);
    let threads =
        std::fs::read_dir(format!("/proc/{pid}/task")).expect("the process exists").flatten().map(|task| task.path());
    let is_election =
        |path: &PathBuf| std::fs::read_to_string(path.join("comm")).is_ok_and(|name| name == "elections\n");
    let election = threads.into_iter().find(is_election).expect("the election has a thread").join("schedstat");
    Repeated::start(SAMPLE_INTERVAL, move |waited: &mut Vec<(u64, f64)>| {
        let stat = std::fs::read_to_string(&election).expect("the process exists");
        let nanoseconds: f64 = stat.split(' ').nth(1).expect("three numbers").parse().expect("a number");
        waited.push((boot_ms(), nanoseconds / 1e6));
    })
}

/// Records the times at which a Redis node ran scripts for this client address, in microseconds of its clock.
fn monitor(address: &str, password: &str, from: String) -> (TcpStream, JoinHandle<Vec<u64>>) {
    let mut stream = TcpStream::connect(address).unwrap_or_else(|err| panic!("{address}: {err}"));
    stream.write_all(format!("AUTH {password}\r\nMONITOR\r\n").as_bytes()).expect("the node reads");
    let mut reader = BufReader::new(stream.try_clone().expect("an open socket"));
    for _ in 0..2 {
        let mut line = String::new();
        reader.read_line(&mut line).expect("the node answers");
        assert_eq!(line.trim(), "+OK");
    }
    let thread = std::thread::spawn(move || {
        let lines = reader.lines().map_while(Result::ok);
        lines.filter(|line| line.contains(&from)).filter_map(|line| at(&line)).collect()
    });
    (stream, thread)
}

/// Parses the time from a line such as `+1700000000.123456 [0 10.88.0.20:5000] "EVALSHA" …`.
fn at(line: &str) -> Option<u64> {
    let (stamp, rest) = line.strip_prefix('+')?.split_once(" [")?;
    let (seconds, micros) = stamp.split_once('.')?;
    let is_script = rest.split_once("] ")?.1.starts_with("\"EVALSHA\"");
    is_script.then_some(seconds.parse::<u64>().ok()? * 1_000_000 + micros.parse::<u64>().ok()?)
}
