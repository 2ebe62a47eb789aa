//! A slow backend raises a warning while the leader still leads, and harmless delays raise none.

use std::time::Duration;

use super::MINUTE;
use super::recording::Recording;
use super::replicas::{CHART_TIMERS, on_redis};
use test_support::{Mode, Proxy, SOON, Servers, wait_until};

const ALERT: &str = "RedleaderExtendMarginLow";
/// Half of a round trip of 300 ms.
const DELAY: Duration = Duration::from_millis(150);

#[test]
#[ignore = "needs prometheus"]
fn a_slow_quorum_warns_and_one_slow_redis_node_does_not() {
    let servers = Servers::start(3);
    let (proxies, urls) = Proxy::before(&servers);
    let replicas = on_redis(&urls, CHART_TIMERS);

    proxies[0].delay(DELAY);
    let one_slow = Recording::of(&replicas, 4).repeated_for(8 * MINUTE);

    for proxy in &proxies {
        proxy.delay(DELAY);
    }
    let all_slow = Recording::of(&replicas, 4).repeated_for(8 * MINUTE);

    one_slow.scraped().assert_silent();
    one_slow.repeated_for(5 * MINUTE).then(&all_slow).scraped().assert_fires_from(ALERT, 11 * MINUTE);
}

#[test]
#[ignore = "needs prometheus"]
fn recurring_stalls_warn_and_one_stall_does_not() {
    let servers = Servers::start(3);
    let (proxies, urls) = Proxy::before(&servers);
    let replicas = on_redis(&urls, CHART_TIMERS);
    let healthy = Recording::of(&replicas, 4);

    // Two timeouts take most of a second.
    let failures = || replicas[0].metric("extend_attempts_total", &[("outcome", "no-quorum")]);
    let set_all = |mode| proxies.iter().for_each(|proxy| proxy.set(mode));
    let stall = Recording::during(&replicas, 1, |_| {
        let before = failures();
        set_all(Mode::Stall);
        wait_until("two extends fail", SOON, || failures() >= before + 2.0);
        set_all(Mode::Pass);
    });

    let once = healthy.repeated_for(MINUTE).then(&stall).then(&healthy.repeated_for(7 * MINUTE));
    once.scraped().assert_silent();

    let recurring = healthy.repeated_for(19).then(&stall).repeated_for(8 * MINUTE);
    recurring.scraped().assert_fires_from(ALERT, 6 * MINUTE);
}

#[test]
#[ignore = "needs prometheus"]
fn a_long_extend_interval_does_not_warn() {
    // This interval leaves no room for a grace of 3 s.
    let servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), ["--ttl", "8s", "--renew-every", "4s"]);

    let extend = Recording::during(&replicas, 1, |_| replicas[0].wait_for_extend(SOON));

    extend.repeated_for(8 * MINUTE).scraped().assert_silent();
}
