//! The load that a standby puts on the Redis nodes.

use test_support::candidates::{LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::{Proxy, Scale, Seen, Servers, boot_ms, figure, let_time_pass, scale, with_timers};

/// A standby sleeps for a random 0.4 to 0.6 TTL between lock checks.
const MAX_CHECKS_PER_TTL: f64 = 2.5;
const CHECKS_PER_SURVEY: usize = 10;
const REQUESTS_PER_SURVEY: usize = 2;
/// The limit of the mean rate. The random sleeps even out only over the soak's many TTLs.
const MAX_MEAN_PER_TTL: f64 = 2.4;

fn is_check(request: &Seen) -> bool {
    request.name == "EVALSHA"
}

/// Returns the longest time without a lock check between two boot times, in milliseconds.
fn longest_pause(requests: &[Seen], began: u64, ended: u64) -> u64 {
    let mut times = vec![began, ended];
    times.extend(requests.iter().filter(|request| is_check(request)).map(|check| check.boot_ms));
    times.sort_unstable();
    times.array_windows().map(|[earlier, later]| later - earlier).max().unwrap()
}

#[test]
#[ignore = "needs redis"]
fn a_standby_at_rest_asks_each_node_about_twice_in_a_ttl() {
    with_timers(|timers| {
        let servers = Servers::start(3);
        let (proxies, urls) = Proxy::before(&servers);
        let leader = timers.replica(LOCK, "leader", &servers.urls()).start();
        leader.wait_elected(1, PATIENCE);
        let standby = timers.replica(LOCK, "standby", &urls).start();
        standby.wait_for_holder(&leader, PATIENCE);
        let_time_pass("its first two lock checks include a survey", ms(timers.ttl));

        let began = boot_ms();
        proxies.iter().for_each(Proxy::clear);
        let_time_pass("requests are counted", ms(timers.ttl * scale().pick(4, 300)));
        let ended = boot_ms();
        let seen: Vec<_> = proxies.iter().map(Proxy::seen).collect();
        let ttls = (boot_ms() - began) as f64 / timers.ttl as f64;

        for requests in &seen {
            // A lock check takes at most a node timeout, and the sleep follows it.
            let max_pause = timers.node_timeout + timers.ttl * 3 / 5;
            timers.assert_within("a pause between lock checks", longest_pause(requests, began, ended), max_pause);

            let checks = requests.iter().filter(|request| is_check(request)).count();
            // Counting may begin just before a lock check or a survey.
            let max_checks = MAX_CHECKS_PER_TTL * ttls + 1.0;
            let max_others = REQUESTS_PER_SURVEY * (checks / CHECKS_PER_SURVEY + 1);
            assert!((1.0..=max_checks).contains(&(checks as f64)), "{checks} lock checks in {ttls} ttl");
            let others = requests.len() - checks;
            assert!(others <= max_others, "{others} other requests alongside {checks} lock checks");
        }

        let mean = seen.iter().map(Vec::len).max().unwrap() as f64 / ttls;
        if scale() == Scale::Soak {
            assert!(mean < MAX_MEAN_PER_TTL, "{mean} requests per ttl");
        }
        figure("a standby's requests to each node", &format!("{mean:.1} in a ttl"));
    });
}
