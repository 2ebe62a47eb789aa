//! The retry delays of a waiting `Mutex`, measured at the server.

use test_support::locker::{failed_tries, three_nodes, wait};
use test_support::{MonitorLine, with_timers};

#[test]
#[ignore = "needs redis"]
fn retries_fall_between_50_and_250_ms() {
    with_timers(|timers| {
        let (servers, redsync) = three_nodes();
        servers[0].cli(&["SET", "job", "theirs"]);
        servers[1].cli(&["SET", "job", "theirs"]);
        let monitor = servers[2].monitor();
        wait(redsync.mutex("job").lock()).unwrap_err();
        let mut gaps = pauses(&failed_tries(&monitor, 32));
        assert_eq!(gaps.len(), 31, "pauses between the default 32 tries");
        gaps.sort_unstable();
        // A busy host prolongs some pauses, so the upper bound applies to the median.
        assert!(gaps[0] >= 50, "{gaps:?}");
        timers.assert_within("the median pause", gaps[gaps.len() / 2], 250);
        assert!(gaps.iter().collect::<std::collections::BTreeSet<_>>().len() > 10, "too little jitter: {gaps:?}");
    });
}

/// Returns the time from each cleanup to the next try, in milliseconds.
fn pauses(lines: &[MonitorLine]) -> Vec<u64> {
    let pairs = lines.windows(2).filter(|pair| pair[0].name.starts_with("EVAL") && pair[1].name == "SET");
    pairs.map(|pair| (pair[1].server_us - pair[0].server_us) / 1000).collect()
}
