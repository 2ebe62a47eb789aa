//! A release that is announced while a round is under way is not lost.

use test_support::BRIEF;
use test_support::assert_safe;
use test_support::*;

/// A release notification that arrives during a lock check makes the standby repeat the check at once
/// (rules 19 and 20).
///
/// The replies to the standby's lock check are held back until the leader has released and the wake-up has arrived.
/// They report that the lock is held for almost a TTL, so only the wake-up reveals the release.
#[test]
#[ignore = "needs redis"]
fn a_wake_up_during_a_round_makes_the_next_lock_check_immediate() {
    let servers = Servers::start(3);
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let args = ["--ttl", "3s", "--node-timeout", "500ms"];
    let leader = ReplicaOptions::new("job", "leader", &servers.urls()).args(args).start();
    let elected = leader.wait_elected(1, BRIEF);

    // Only the standby uses the proxies, so the leader's release is not delayed.
    let proxy_urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let standby = ReplicaOptions::new("job", "standby", &proxy_urls).args(args).start();
    standby.wait_for_log("the standby sees the holder", BRIEF, |line| line.message() == "holder changed");

    // The held replies become outdated when the leader releases the lock.
    let holds: Vec<Hold> = proxies.iter().map(|proxy| proxy.hold(Direction::Reply, b"seen")).collect();
    for hold in &holds {
        hold.caught(BRIEF);
    }

    // A new request would mean that the round had ended, and the standby could then find the lock free by itself.
    let before: usize = proxies.iter().map(|proxy| proxy.count("EVALSHA")).sum();
    leader.term();
    let stepped_down = leader.wait_for_message("stepped down", 1, BRIEF);
    assert_eq!(leader.wait_exit(BRIEF), 0);
    let after: usize = proxies.iter().map(|proxy| proxy.count("EVALSHA")).sum();
    assert_eq!(after, before, "the round is still under way");

    // A standby that relied on these replies would sleep for about half a TTL.
    for hold in holds {
        hold.release();
    }
    let won = standby.wait_elected(1, BRIEF);

    let boot_ms = |line: &LogLine| line.number("boot_ms").unwrap();
    let gap = boot_ms(&won) - boot_ms(&stepped_down);
    figure(
        "wake-up during a round",
        &format!("the standby leads {gap} ms after the release; its next lock check is at least 1,200 ms away"),
    );
    assert!(gap < 600, "the standby missed the wake-up, and led after {gap} ms");
    assert_safe!(won.number("token") > elected.number("token"));
}
