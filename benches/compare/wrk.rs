//! HTTP load from wrk, and the CPU affinity of the processes under that load.

use std::process::Command;
use std::time::Duration;

use test_support::{SOON, TempDir, run};

/// A script that prints unrounded results. It defines no other hook, so wrk runs no Lua for each request.
const REPORT: &str = r#"
function done(summary, latency)
    local e = summary.errors
    local errors = e.connect + e.read + e.write + e.status + e.timeout
    print("result", summary.requests, summary.duration, latency:percentile(50), latency:percentile(99), errors)
end
"#;

/// The way in which wrk uses its connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reuse {
    KeepAlive,
    /// Each request has `Connection: close`, and the next one opens a new connection.
    Never,
}

impl Reuse {
    /// Returns the end of a row's name in a table.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::KeepAlive => "",
            Self::Never => ", no keep-alive",
        }
    }
}

/// The requests of one run.
#[derive(Clone, Copy)]
pub struct Traffic {
    pub path: &'static str,
    /// The size of each request's body. Without one, the method is GET.
    pub upload: usize,
    pub connections: u32,
    pub reuse: Reuse,
    pub seconds: u64,
}

/// The result of one run.
pub struct Load {
    pub requests: f64,
    pub duration_us: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

impl Traffic {
    /// Runs wrk on one CPU. Panics if a request fails, because a quick error would count as throughput.
    pub fn send(self, address: &str, cpu: u32) -> Load {
        let directory = TempDir::new();
        let mut script = REPORT.to_owned();
        if self.upload > 0 {
            script += &format!("wrk.method = 'POST'\nwrk.body = string.rep('x', {})\n", self.upload);
        }

        let mut command = Command::new("taskset");
        command.args(["--cpu-list", &cpu.to_string(), "wrk", "--threads", "1"]);
        command.args(["--connections", &self.connections.to_string(), "--duration", &self.seconds.to_string()]);
        command.arg("--script").arg(directory.write("report.lua", &script));
        if self.reuse == Reuse::Never {
            command.args(["--header", "Connection: close"]);
        }
        command.arg(format!("http://{address}{}", self.path));
        let output = run("wrk", command, Duration::from_secs(self.seconds) + SOON);

        let result = output.stdout.lines().find_map(|line| line.strip_prefix("result")).unwrap_or_default();
        let numbers: Vec<f64> = result.split_whitespace().map(|number| number.parse().unwrap()).collect();
        match numbers[..] {
            [requests, duration_us, p50_us, p99_us, 0.0] if requests > 0.0 => {
                Load { requests, duration_us, p50_us, p99_us }
            }
            _ => panic!("wrk or one of its requests failed:\n{}{}", output.stdout, output.stderr),
        }
    }
}

/// Returns the first two CPUs that this process may use.
pub fn two_cpus() -> [u32; 2] {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap();
    let mut cpus = list.trim().split(',').flat_map(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        first.parse::<u32>().unwrap()..=last.parse().unwrap()
    });
    [(); 2].map(|()| cpus.next().expect("this benchmark needs two CPUs"))
}

/// Restricts all threads of a process to one CPU.
pub fn pin(pid: u32, cpu: u32) {
    let mut command = Command::new("taskset");
    command.args(["--all-tasks", "--cpu-list", "--pid", &cpu.to_string(), &pid.to_string()]);
    let output = run("taskset", command, SOON);
    assert_eq!(output.code, 0, "{}", output.stderr);
}
