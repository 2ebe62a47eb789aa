//! A restarted sidecar continues to lead, and a Rust program that panics releases its lock.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use redleader::Elector;

use super::{recovery_outcomes, start_standby, unique_lock};
use test_support::{
    Flavour, LONG, Port, Proxy, Replica, Server, ServerOptions, Servers, TempDir, Timers, assert_safe, boot_ms,
    eventually, figure, let_time_pass, mutant_binary, setting, wait_until, with_timers,
};

/// Waits until the leader has led for so long that its death does not count as a crash loop, and returns its token.
pub(super) fn wait_past_crash_loop_window(leader: &Replica, timers: Timers) -> u64 {
    let elected = leader.wait_elected(1, LONG);
    let left = (elected.at() + (10 * timers.ttl).min(60_000) + timers.renew).saturating_sub(boot_ms());
    let_time_pass("the crash loop window passes", Duration::from_millis(left));
    elected.number("token").unwrap()
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_restarted_sidecar_leads_with_a_larger_token_and_no_other_leader_in_between() {
    with_timers(|timers| {
        let nodes = Flavour::ALL.map(|flavour| Server::start(flavour, ServerOptions::new()));
        let (urls, directory, lock) = (nodes.each_ref().map(Server::url), TempDir::new(), unique_lock("restart"));
        let file = directory.join("leader.json");
        let options = timers.replica(&lock, "a", &urls).args(["--leadership-file", file.to_str().unwrap()]);
        let options = options.port(&Port::claim().into());
        let first = options.clone().start();
        first.wait_elected(1, LONG);
        let released = setting("REDLEADER_LAST_BIN").map(|last| timers.replica(&lock, "c", &urls).binary(last.into()));
        let others: Vec<_> =
            [timers.replica(&lock, "b", &urls)].into_iter().chain(released).map(start_standby).collect();
        let token = wait_past_crash_loop_window(&first, timers);
        first.kill9();

        let restarted = options.start();
        let next = eventually("the file has the next token", LONG, || {
            let report: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
            assert_eq!(report["leading"], true, "{report}");
            report["token"].as_u64().filter(|next| *next != token)
        });
        assert_safe!(next > token, "{next} after {token}");
        // The log can lag behind the file.
        let took = restarted.wait_elected(1, LONG).at() - restarted.started_at();
        assert_eq!(recovery_outcomes(&restarted), ["moved"]);
        assert_eq!(restarted.metric("former_locks_total", &[("outcome", "moved")]), 1.0);
        restarted.wait_for_extend(LONG);
        assert!(others.iter().all(|other| other.logged("elected").is_empty()));
        figure("a restarted sidecar", &format!("leads {took} ms after its start"));
    });
}

#[test]
#[ignore = "needs mutants"]
fn a_crash_loop_loses_the_lock() {
    with_timers(|timers| {
        for (binary, outcome) in [(test_support::binary(), "left"), (mutant_binary("CrashLoopKeeps"), "moved")] {
            let (nodes, lock) = (Servers::start(3), unique_lock("loop"));
            let options = timers.replica(&lock, "a", &nodes.urls()).binary(binary).port(&Port::claim().into());
            let first = options.clone().start();
            first.wait_elected(1, LONG);
            let other = start_standby(timers.replica(&lock, "b", &nodes.urls()));
            first.kill9();
            let again = options.start();
            let (winner, loser) = if outcome == "left" { (&other, &again) } else { (&again, &other) };
            winner.wait_elected(1, LONG);
            assert!(loser.logged("elected").is_empty());
            assert_eq!(recovery_outcomes(&again), [outcome]);
        }
    });
}

#[test]
#[ignore = "needs mutants"]
fn a_sidecar_recovers_from_a_panic_in_the_same_process_unless_it_has_just_started() {
    with_timers(|timers| {
        let (nodes, lock) = (Servers::start(3), unique_lock("panic"));
        let leader = timers.replica(&lock, "a", &nodes.urls()).binary(mutant_binary("PanicOnDrain")).start();
        leader.wait_elected(1, LONG);
        let other = start_standby(timers.replica(&lock, "b", &nodes.urls()));
        let token = wait_past_crash_loop_window(&leader, timers);
        let _ = leader.command(&["drain"]);
        let again = leader.wait_elected(2, LONG);
        assert_safe!(again.number("token").unwrap() > token);
        assert!(other.logged("elected").is_empty());
        let took = again.at().saturating_sub(leader.logged("panicked")[0].at());
        figure("a sidecar that panics", &format!("leads again after {took} ms"));
        // Connecting and moving the lock take three more rounds.
        timers.assert_within("the recovery", took, 3 * timers.node_timeout + timers.acquisition);

        let _ = leader.command(&["drain"]);
        assert_eq!(leader.wait_exit(LONG), 70);
    });
}

#[test]
#[ignore = "needs redis"]
fn a_panic_of_a_rust_program_waits_for_the_release() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let (proxies, urls) = Proxy::before(&nodes);
        let mut timing = redleader::election::timing::TimingConfig::with_ttl(Duration::from_millis(timers.ttl));
        timing.node_timeout = Some(Duration::from_millis(timers.node_timeout));
        let elector = Elector::builder("job", &urls).timing(timing).start().unwrap();
        wait_until("it leads", LONG, || elector.is_leading());
        // With this delay, the release arrives in time only if the drop waits for it.
        proxies.iter().for_each(|proxy| proxy.delay(Duration::from_millis(timers.node_timeout / 4)));
        let unwound = catch_unwind(AssertUnwindSafe(move || {
            let _elector = elector;
            std::panic::resume_unwind(Box::new("the program fails"));
        }));
        assert!(unwound.is_err());
        assert_eq!(nodes.values("job"), [None, None, None]);
    });
}
