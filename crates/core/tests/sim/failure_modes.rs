//! Enforces the gaps of SPECIFICATION.md and docs/concepts/failure-modes.md. Each row has a small world here, whose
//! bound is the row's formula, or names the test of real processes that has this bound.

mod scene;
mod worlds;

use crate::lease;
use crate::run::{seeds, selected_seeds};
use scene::Scene;
use test_model::figures::figure;

/// The test that enforces a row.
#[derive(Clone, Copy)]
enum Test {
    World(fn(u64) -> Scene),
    /// The file below `tests` and the function, for a fault that the simulator cannot express.
    Processes(&'static str, &'static str),
}

use Test::{Processes, World};

const WRAPPER: Test = Processes("timing/wrapper.rs", "each_wrapper_fault_stays_within_its_gap");
const EXPIRES: &str = "TTL (8 s)";

/// The first and the last column of each row. A change of a page needs the same change here, and in the bound of the
/// row's test, which adds the acquisition time. A row with two tests is listed twice.
#[rustfmt::skip]
const ROWS: &[(&str, &str, Test)] = &[
    ("The wrapper dies under a shell, cron or runit, alone or with the watchdog.", "0 s", WRAPPER),
    ("The wrapper's whole systemd unit dies.",
        "0 s with [the documented unit](../guides/systemd-and-cron.md#running-a-systemd-service)",
        Processes("it/crash/proof.rs", "release_lock_in_the_control_subgroup_checks_the_whole_unit_as_root")),
    ("The container dies, and the wrapper is its PID 1.", "The restart time", World(worlds::container_restart)),
    ("The wrapper dies under dumb-init, `docker run --init` or pm2.", EXPIRES, World(worlds::crash)),
    ("The sidecar panics.", "0 s",
        Processes("it/crash/sidecar.rs",
            "a_sidecar_recovers_from_a_panic_in_the_same_process_unless_it_has_just_started")),
    ("The sidecar gets SIGKILL or is OOM-killed.", "The restart time", World(worlds::sidecar_restart)),
    ("The sidecar dies in its first minute as leader.", EXPIRES, World(worlds::early_sidecar_crash)),
    ("The sidecar dies again within 10 minutes, so the kubelet delays its restart.", EXPIRES, World(worlds::crash)),
    ("A Rust program that uses the library dies.", "TTL (8 s), or 0 s if a panic unwinds `main`",
        Processes("it/crash/sidecar.rs", "a_panic_of_a_rust_program_waits_for_the_release")),
    ("A Rust program that uses the library dies.", "TTL (8 s), or 0 s if a panic unwinds `main`", World(worlds::crash)),
    ("The leader's host or Kubernetes node is lost.", EXPIRES, World(worlds::crash)),
    ("The leader gets SIGTERM, or resigns.",
        "Any [reported validity](docs/reference/http.md#validity-reported-to-apps) (up to 7.2 s) and, for \
         `resign`, the handover delay", World(worlds::step_down)),
    ("The release notification is lost, or the ACL forbids it.", "0.6 × TTL (4.8 s)", World(worlds::lost_notification)),
    ("The release reaches no quorum.", EXPIRES, World(worlds::lost_release)),
    ("The leader is stopped or suspended.", EXPIRES, World(worlds::stopped_leader)),
    ("The leader's election loop hangs.", EXPIRES, World(worlds::hung_loop)),
    ("The leader is partitioned.",
        "Grace + margin × TTL + node timeout (2.2 s); one extend interval more if only replies are lost",
        World(worlds::partitioned_leader)),
    ("The leader's app is unhealthy.",
        "Handover delay or reported validity, after [detection](docs/reference/checks.md#health-check)",
        World(worlds::unhealthy_app)),
    ("All apps are unhealthy.",
        "`--app-grace` + 0.6 × TTL (65 s), until an unhealthy replica leads anyway. It steps down after each \
         `--app-grace`, for a further gap of 0.75 × TTL (6 s). Add the handover delay to each gap.",
        World(worlds::all_apps_unhealthy)),
    ("A replica's wall clock is stepped.", "None",
        Processes("it/protocol/own_clocks.rs", "setting_the_wall_clock_of_a_leader_has_no_effect")),
    ("Nothing reads stderr.", "None",
        Processes("it/monitoring/log_readers.rs", "dropped_lines_are_counted_and_reported_once_the_log_is_read")),
    ("The leadership file is not writable.", "None",
        Processes("it/http/leadership_file.rs", "a_missing_directory_causes_a_warning_and_no_step_down")),
    ("A plain Redsync client holds the lock.", "Until its key expires; or until it unlocks, + 0.6 × TTL (4.8 s)",
        World(worlds::redsync_holder)),
    ("The child exits or is killed.", "0 s", WRAPPER),
    ("The child ignores its stop signal.",
        "Stop timeout (10 s, or [35 s with the chart](docs/reference/chart.md#stop-timeout))", WRAPPER),
    ("The wrapper is stopped or hangs.", EXPIRES, WRAPPER),
    ("Only the wrapper's main thread is blocked.", "2 × TTL (16 s)",
        Processes("it/wrapper/stalls.rs",
            "a_standby_leads_within_two_ttls_even_during_a_step_down_with_strace_as_root")),
    ("The watchdog is killed or stopped.", "0 s", WRAPPER),
    ("A process survives SIGKILL.", "Until the process has exited", World(worlds::surviving_process)),
    ("`--on-elected` fails or times out.", "0 s", WRAPPER),
    ("A minority of the Redis nodes fails in any way.", "None", World(worlds::minority_fails)),
    ("No quorum is available.", "The outage + [reconnection](#reconnection-time) (2 s)",
        World(worlds::no_quorum)),
    ("A quorum has reached its connection limit.", "The outage + reconnection (2 s)", World(worlds::connection_limit)),
    ("Connections are closed, reset or silently dropped.", "None while a quorum is reachable",
        World(worlds::lost_connections)),
    ("Messages are lost, delayed or reordered.", "None while a quorum replies", World(worlds::lossy_network)),
    ("One node restarts or is flushed.", "None", World(worlds::one_node_loses_data)),
    ("A majority restarts or is flushed within one quarantine.",
        "Downtime + reconnection + quarantine (downtime + 10.8 s)", World(worlds::majority_loses_data)),
    ("A majority loses a key with [a longer TTL](#rule-21-quarantine-length), such as a stray key that \
         `FLUSHALL` removes.", "0.6 × TTL + (1 + margin) × the recorded TTL (up to 93 s for a stray key)",
        World(worlds::long_key_is_flushed)),
    ("The lock name is new.", "Quarantine (8.8 s)", World(worlds::new_lock)),
    ("One node fails over, and its old primary no longer responds.",
        "None; with a single Redis node, quarantine + extend interval", World(worlds::failover)),
    ("The address of a single Redis node moves, and the old server still responds.",
        "Quarantine + extend interval",
        Processes("it/network/moving_address.rs", "a_forwarder_that_is_pointed_at_another_server_gives_one_leader")),
    ("One node is demoted and promoted again.",
        "None; with a single node, until its promotion, + quarantine + 0.6 × TTL (18 s)", World(worlds::demotion)),
    ("A node gains or loses Redis replicas.", "None",
        Processes("it/servers/histories/replication.rs",
            "the_leader_survives_replica_changes_expired_backlogs_and_closed_connections")),
    ("The lock's key is deleted or evicted.", "None", World(worlds::deleted_key)),
    ("A node's memory is full.", "None; on a majority, no successor until memory is free, + TTL / 4 (2 s)",
        World(worlds::full_memory)),
    ("The lock's key holds other data.", "None; on a quorum, until you delete the key, + TTL / 4 (2 s)",
        World(worlds::other_data)),
    ("One node has a stray key or a damaged state.", "None", World(worlds::one_damaged_node)),
    ("A node's clock steps back or stops.",
        "None, or TTL after a crash; if a majority stepped, quarantine (8.8 s), and 0.6 × TTL more after a crash",
        World(worlds::clock_steps_back)),
    ("Two addresses lead to one server.", "None", World(worlds::duplicate_address)),
    ("The clocks of a majority jump forward.", "quarantine + acquisition.", World(worlds::clocks_jump_forward)),
    ("A Redis node receives older data, or an older copy of it returns.", "quarantine + 0.6 × TTL + acquisition.",
        World(worlds::older_data)),
];

/// Returns the text of the two pages that list gaps.
pub fn pages() -> String {
    ["SPECIFICATION.md", "docs/concepts/failure-modes.md"].map(read).join("\n")
}

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
}

/// Returns the fault and the gap of each row that has one. Outside the guarantee, the gap is part of the symptom.
pub fn documented(page: &str) -> Vec<(&str, &str)> {
    let mut rows = Vec::new();
    for table in page.split("\n\n").filter(|block| block.starts_with('|')) {
        let mut lines = table.lines().map(|line| line.trim_matches('|').split('|').map(str::trim).collect::<Vec<_>>());
        let header = lines.next().unwrap();
        for cells in lines.skip(1) {
            let gap = match header[header.len() - 1] {
                "Gap" => cells.last().copied(),
                _ => cells.iter().find_map(|cell| Some(cell.split_once("there is no leader for ")?.1)),
            };
            rows.extend(gap.map(|gap| (cells[0], gap)));
        }
    }
    rows
}

#[test]
fn every_documented_gap_has_a_test() {
    // The worlds in `lease/rows.rs` enforce the remaining section.
    let pages = pages();
    let pages = pages.replace(lease::documented_section(&pages), "");
    let mut documented = documented(&pages);
    let mut tested: Vec<_> = ROWS.iter().map(|(fault, gap, _)| (*fault, *gap)).collect();
    documented.sort_unstable();
    tested.sort_unstable();
    tested.dedup();
    let untested: Vec<_> = documented.iter().filter(|row| !tested.contains(row)).collect();
    assert!(untested.is_empty(), "add these rows to ROWS, with a test of their bound: {untested:#?}");
    assert_eq!(documented, tested);
    for (_, _, test) in ROWS {
        if let Processes(file, name) = test {
            assert!(read(&format!("tests/{file}")).contains(&format!("\nfn {name}() {{")), "{file} has no {name}");
        }
    }
}

fn worlds() -> impl Iterator<Item = (&'static str, fn(u64) -> Scene)> {
    ROWS.iter().filter_map(|(fault, _, test)| if let World(world) = test { Some((*fault, *world)) } else { None })
}

/// Runs a world. Returns its longest gap in percent of the bound.
fn run((fault, world): (&str, fn(u64) -> Scene), seed: u64) -> Result<u64, String> {
    world(seed).finish(fault).map_err(|failure| format!("{fault} Seed {seed}, {failure}"))
}

/// Returns the first violation in any world, for the search for a mutant.
pub fn first_failure() -> Option<String> {
    (1..=100).find_map(|seed| worlds().find_map(|world| run(world, seed).err()))
}

#[test]
fn histories_of_each_failure_mode_stay_within_the_documented_gap() {
    let mut rows: Vec<_> = worlds().map(|world| (world, Vec::new())).collect();
    for seed in selected_seeds((seeds() / 20).max(3)) {
        rows.iter_mut().for_each(|(world, results)| results.push(run(*world, seed)));
    }
    let mut failures = Vec::new();
    for ((fault, _), results) in &rows {
        let longest = results.iter().flatten().max().unwrap_or(&0);
        let splits = results.iter().flatten().filter(|percent| **percent > 100).count();
        println!("{longest:>4} % of the bound, {splits} delayed by a split vote: {fault}");
        failures.extend(results.iter().filter_map(|result| result.clone().err()).take(3));
        if splits > 1 + results.len() / 100 {
            failures.push(format!("{fault} Split votes are not rare: {splits} in {} seeds", results.len()));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    let text = format!("{} rows with {} seeds each: 0 violations", rows.len(), rows[0].1.len());
    figure("simulation of failure modes", &text);
}
