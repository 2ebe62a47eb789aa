//! The measured binary, and the resource usage of a process, read from `/proc`.

use std::path::PathBuf;

use test_support::setting;

/// Returns the static binary that a release ships.
pub fn release_binary() -> PathBuf {
    setting("REDLEADER_RELEASE_BIN").expect("scripts/bench names the binary").into()
}

/// Returns the CPU time of a process, in milliseconds.
pub fn busy_ms(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let ticks = stat.rsplit(')').next().unwrap().split_whitespace().skip(11).take(2);
    // `USER_HZ` is 100 on all supported platforms.
    ticks.map(|ticks| ticks.parse::<u64>().unwrap() * 10).sum()
}

/// Returns the CPU time of a process's present threads, in milliseconds. The ticks of [`busy_ms`] are too coarse for an
/// idle process.
pub fn threads_busy_ms(pid: u32) -> f64 {
    let of_thread = |thread: std::io::Result<std::fs::DirEntry>| {
        let stat = std::fs::read_to_string(thread.unwrap().path().join("schedstat")).unwrap();
        stat.split(' ').next().unwrap().parse::<f64>().unwrap() / 1e6
    };
    std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().map(of_thread).sum()
}

/// Returns the resident memory of a process, in KiB.
pub fn resident_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap()
}

/// Sums the `smaps_rollup` fields with this prefix, such as `Anonymous`, in KiB.
pub fn mapped_kib(pid: u32, kind: &str) -> f64 {
    let sums = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap();
    let lines = sums.lines().filter(|line| line.starts_with(kind));
    lines.map(|line| line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap()).reduce(|a, b| a + b).unwrap()
}
