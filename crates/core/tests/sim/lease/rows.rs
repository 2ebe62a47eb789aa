//! One small world for each gap in SPECIFICATION.md and docs/concepts/failure-modes.md that applies to a Lease. Its
//! bound is the row's formula, plus the acquisition time if there is an election.

use std::time::Duration;

use redleader_core::cas::Entry;
use redleader_core::event::StepDown;
use redleader_core::moment::micros;
use redleader_core::name::Owner;
use redleader_core::request::Request;
use redleader_core::timing::Timing;
use test_model::api_server::{Faults, Outage, Watch, Webhook};
use test_model::figures::figure;
use test_model::rng::Rng64;

use super::timers::Timers;
use super::world::World;
use super::{MILLISECOND, SECOND, Verdict, client_go, ensure};
use crate::failure_modes::{documented, pages};
use crate::run::{seeds, selected_seeds};

const TTLS: [u64; 2] = [15 * SECOND, 60 * SECOND];
const ROUND_TRIP: u64 = 10 * MILLISECOND;
const FOREVER: u64 = 3_600 * SECOND;
/// The number of redleader replicas. The slot after them is for client-go.
const REPLICAS: usize = 3;

/// A row of the page, and its world. The world injects the fault, and returns the value of the row's formula.
struct Row {
    fault: &'static str,
    gap: &'static str,
    world: fn(&mut World, Timers) -> Verdict<u64>,
}

/// The rows that apply to both backends. Their figures in seconds are those of Redis nodes.
const SHARED_ROWS: &[Row] = &[
    Row {
        fault: "The leader gets SIGTERM, or resigns.",
        gap: "Any [reported validity]",
        world: |world, t| elect(world).map(|leader| step_down(world, leader)).map(|()| t.acquisition()),
    },
    Row {
        fault: "The release notification is lost, or the ACL forbids it.",
        gap: "0.6 × TTL (4.8 s)",
        world: |world, t| {
            let (leader, time) = (elect(world)?, world.rng.between(0, 2 * t.ttl));
            world.faults.watch = Watch::Silent;
            stays(world, time)?;
            step_down(world, leader);
            Ok(t.check_interval() + t.acquisition())
        },
    },
    Row {
        fault: "The release reaches no quorum.",
        gap: "TTL (8 s)",
        world: |world, t| {
            let leader = elect(world)?;
            world.partition(leader, FOREVER);
            step_down(world, leader);
            Ok(t.ttl + t.acquisition())
        },
    },
    Row {
        fault: "The sidecar gets SIGKILL or is OOM-killed.",
        gap: "The restart time",
        world: |world, t| {
            let leader = elect(world)?;
            // The world's minimum tenure is one TTL, by a clock that is up to a second off.
            world.run_for(t.ttl + t.extend_interval())?;
            Ok(restart(world, leader, false, SECOND) + t.acquisition())
        },
    },
    Row {
        fault: "The sidecar dies in its first minute as leader.",
        gap: "TTL (8 s)",
        world: |world, t| {
            elect(world).map(|leader| restart(world, leader, false, SECOND)).map(|_| t.ttl + t.acquisition())
        },
    },
    Row {
        fault: "The wrapper dies under a shell, cron or runit, alone or with the watchdog.",
        gap: "0 s",
        world: |world, t| elect(world).map(|leader| restart(world, leader, true, 0)).map(|_| t.acquisition()),
    },
    Row {
        fault: "The leader's host or Kubernetes node is lost.",
        gap: "TTL (8 s)",
        world: |world, t| elect(world).map(|leader| world.kill(leader)).map(|()| t.ttl + t.acquisition()),
    },
    Row {
        fault: "The leader is stopped or suspended.",
        gap: "TTL (8 s)",
        world: |world, t| {
            let time = world.rng.between(t.ttl / 2, 2 * t.ttl);
            elect(world).map(|leader| world.pause(leader, time)).map(|()| t.ttl + t.acquisition())
        },
    },
    Row {
        fault: "The leader's app is unhealthy.",
        gap: "Handover delay or reported validity",
        world: |world, t| {
            let request = Request::Resign { reason: StepDown::AppUnhealthy, cooldown: Duration::ZERO };
            elect(world).map(|leader| world.request(leader, request)).map(|()| t.acquisition())
        },
    },
    Row {
        fault: "The leader is partitioned.",
        gap: "Grace + margin × TTL + node timeout",
        world: |world, t| {
            elect(world).map(|leader| world.partition(leader, FOREVER))?;
            world.drop_replies();
            // On a Lease, the node timeout also covers an extend of which only the reply is lost.
            Ok(t.grace() + t.margin() + t.node_timeout() + t.acquisition())
        },
    },
    Row {
        fault: "The lock name is new.",
        gap: "Quarantine (8.8 s)",
        world: |world, t| {
            (0..REPLICAS).for_each(|slot| world.start_after(slot, 0));
            Ok(t.quarantine() + t.acquisition())
        },
    },
];

/// The rows of the table "Gaps on a Lease".
const LEASE_ROWS: &[Row] = &[
    Row {
        fault: "An API server outage is within [the tolerance](docs/concepts/timing.md#timers-and-defaults).",
        gap: "None",
        world: |world, t| {
            let kind = world.rng.pick(&Outage::ALL);
            elect(world)?;
            outage(world, kind, t.outage_tolerance()).map(|()| 0)
        },
    },
    Row {
        fault: "An API server outage lasts longer.",
        gap: "The outage + 1.25 × TTL + node timeout (outage + 22 s)",
        world: |world, t| {
            let (kind, time) = (world.rng.pick(&Outage::ALL), world.rng.between(t.ttl / 2, 4 * t.ttl));
            world.faults.watch = world.rng.pick(&[Watch::Prompt, Watch::Silent]);
            elect(world)?;
            outage(world, kind, time)?;
            world.measure_from_now();
            Ok(t.ttl * 5 / 4 + t.node_timeout() + t.acquisition())
        },
    },
    Row {
        fault: "The API server throttles or fails 40 % of the requests.",
        gap: "None",
        world: |world, t| {
            elect(world)?;
            let (throttled_permille, failed_permille) = world.rng.pick(&[(400, 0), (0, 400), (200, 200)]);
            world.set_faults(Faults { throttled_permille, failed_permille, ..Faults::default() });
            world.run_for(16 * t.ttl).map(|()| 0)
        },
    },
    Row {
        fault: "A release is throttled once.",
        gap: "50 ms",
        world: |world, t| {
            let leader = elect(world)?;
            world.run_until(t.ttl, |world| world.now > world.write_sent_at + ROUND_TRIP)?;
            world.faults.throttles_next = 1;
            step_down(world, leader);
            Ok(50 * MILLISECOND + t.acquisition())
        },
    },
    Row {
        fault: "Each write takes up to 1.5 × node timeout, as behind a slow webhook.",
        gap: "None; up to TTL + two writes (24 s) in a handover",
        world: |world, t| {
            let delay = world.rng.pick(&[9, 10, 11, 15]) * t.node_timeout() / 10;
            (world.faults.admission_delay, world.faults.reply_delay) = world.rng.pick(&[(delay, 0), (0, delay)]);
            let leader = elect(world)?;
            stays(world, 4 * t.ttl)?;
            step_down(world, leader);
            // An extend that is still in flight makes the release fail.
            Ok(t.ttl + 2 * delay + t.acquisition())
        },
    },
    Row {
        fault: "The reply to a write is lost, while each call takes a third of the node timeout.",
        gap: "None",
        world: |world, t| {
            (world.faults.watch, world.extra_latency) = (Watch::Silent, t.node_timeout() * 11 / 60);
            elect(world)?;
            world.faults.drops_next = 1;
            Ok(0)
        },
    },
    Row {
        fault: "Another controller changes the Lease's labels or annotations.",
        gap: "None; TTL (15 s) after a crash",
        world: |world, t| {
            let (leader, every) = (elect(world)?, world.rng.between(t.ttl / 10, t.ttl * 2 / 3));
            (0..10).try_for_each(|_| stays(world, every).map(|()| world.annotate()))?;
            world.kill(leader);
            (0..20).try_for_each(|_| world.run_for(every).map(|()| world.annotate()))?;
            Ok(t.ttl + t.acquisition())
        },
    },
    Row {
        fault: "The watch lags, is silent or is forbidden.",
        gap: "None; 1.6 × TTL (24 s) after a crash",
        world: |world, t| {
            let (leader, lag) = (elect(world)?, world.rng.between(1, 4 * t.ttl));
            world.faults.watch = world.rng.pick(&[Watch::Lags(lag), Watch::Silent]);
            stays(world, 5 * t.ttl)?;
            world.kill(leader);
            Ok(t.check_interval() + t.ttl + t.acquisition())
        },
    },
    Row {
        fault: "A webhook replaces the Lease's annotations.",
        gap: "None, but no successor until it is removed, + 1.25 × TTL (19 s)",
        world: |world, t| {
            let leader = elect(world)?;
            world.faults.webhook = Some(Webhook::ReplacesAnnotations);
            stays(world, 4 * t.ttl)?;
            step_down(world, leader);
            backs_off(world)
        },
    },
    Row {
        fault: "A webhook changes the Lease's duration or `renewTime`.",
        gap: "Until it is removed, + 1.25 × TTL (19 s)",
        world: |world, _| {
            let leader = elect(world)?;
            world.faults.webhook = Some(world.rng.pick(&[Webhook::KeepsRenewTime, Webhook::ShortensDuration]));
            step_down(world, leader);
            backs_off(world)
        },
    },
    Row {
        fault: "The Lease is deleted, or restored with its current holder.",
        gap: "None; if the leader is gone, 0.6 × TTL + quarantine (26 s)",
        world: |world, t| {
            world.faults.watch = world.rng.pick(&[Watch::Prompt, Watch::Silent]);
            let (first, backup) = (elect(world)?, world.content());
            for content in [None, backup] {
                world.recreate(content);
                stays(world, 2 * t.ttl)?;
            }
            // A deletion just after the winning acquire must not let the loser's acquire create the Lease.
            let (writes, leaderships) = (world.writes, world.leaderships);
            step_down(world, first);
            world.run_until(t.ttl, |world| world.writes == writes + 2)?;
            world.recreate(None);
            world.run_until(2 * t.ttl, |world| world.leaderships > leaderships)?;
            world.run_for(t.ttl)?;
            world.kill(world.leader().ok_or("no leader after a deletion during a handover")?);
            world.recreate(None);
            world.measure_from_now();
            Ok(t.check_interval() + t.quarantine() + t.acquisition())
        },
    },
    Row {
        fault: "The Lease is restored with a former holder.",
        gap: "0.6 × TTL + quarantine (26 s)",
        world: restore_former_holder,
    },
    Row {
        fault: "Another elector holds the Lease, and dies.",
        gap: "1.5 × its duration (23 s with client-go's 15 s)",
        world: |world, t| {
            world.start_after(REPLICAS, 0);
            world.run_for(SECOND)?;
            elect(world).map(|leader| world.kill(leader))?;
            Ok(micros(client_go::DURATION) * 3 / 2 + t.acquisition())
        },
    },
    Row {
        fault: "Another elector releases the Lease by leaving it blank.",
        gap: "0 s; quarantine (17 s) if a replica reads the Lease before its watch shows the release",
        world: |world, t| {
            world.start_after(REPLICAS, 0);
            world.run_for(SECOND)?;
            elect(world).map(|leader| world.kill(leader))?;
            let is_read_under_way = world.now < world.read_sent_at + ROUND_TRIP;
            world.make_blank();
            world.run_for(ROUND_TRIP)?;
            let is_raced = is_read_under_way || world.now < world.read_sent_at + ROUND_TRIP && world.leader().is_none();
            Ok(if is_raced { t.quarantine() } else { 0 } + t.acquisition())
        },
    },
    Row {
        fault: "A replica's Lease is made blank.",
        gap: "None; if the leader is gone, 0.6 × TTL + quarantine (26 s)",
        world: blank_under_leader,
    },
    Row {
        fault: "The API server's clock is stepped.",
        gap: "None",
        world: |world, _| {
            elect(world)?;
            world.epoch = world.rng.pick(&[world.epoch - FOREVER, world.epoch + FOREVER]);
            Ok(0)
        },
    },
];

/// Starts the replicas, and runs to a random phase of the leader's extends. Half of the phases lie within an extend.
/// Returns the leader, and starts the measurement.
fn elect(world: &mut World) -> Verdict<usize> {
    let most = world.rng.pick(&[world.timers.round_trip, world.timers.extend_interval()]);
    let phase = world.rng.between(0, most);
    elect_at(world, phase)
}

fn elect_at(world: &mut World, phase: u64) -> Verdict<usize> {
    let t = world.timers;
    (0..REPLICAS).for_each(|slot| world.start_after(slot, 0));
    world.run_until(2 * t.ttl, |world| world.leader().is_some())?;
    world.run_for(t.extend_interval())?;
    let before = world.write_sent_at;
    world.run_until(t.ttl, |world| world.write_sent_at > before)?;
    world.run_for(phase)?;
    world.measure_from_now();
    world.leader().ok_or_else(|| "no leader was elected".to_owned())
}

/// Runs for `time`, during which the leader must keep working.
fn stays(world: &mut World, time: u64) -> Verdict {
    world.run_for(time)?;
    ensure(world.gap() == 0, || "the leader lost its leadership".to_owned())
}

fn step_down(world: &mut World, leader: usize) {
    let resign = Request::Resign { reason: StepDown::Resign, cooldown: Duration::from_micros(FOREVER) };
    let request = if world.rng.permille(500) { resign } else { Request::Shutdown };
    world.request(leader, request);
}

/// Kills a process, starts it again after `delay`, and returns the delay.
fn restart(world: &mut World, slot: usize, is_wrapper: bool, delay: u64) -> u64 {
    world.slots[slot].is_wrapper = is_wrapper;
    world.kill(slot);
    world.start_after(slot, delay);
    delay
}

fn outage(world: &mut World, kind: Outage, time: u64) -> Verdict {
    let before = world.faults;
    world.set_faults(Faults { outage: Some(kind), ..before });
    world.drop_replies();
    world.run_for(time)?;
    world.set_faults(before);
    Ok(())
}

/// Checks that each standby tries once per TTL while a webhook alters the writes, and then removes the webhook.
fn backs_off(world: &mut World) -> Verdict<u64> {
    let (t, before) = (world.timers, (world.writes, world.leaderships));
    let time = world.rng.between(4 * t.ttl, 5 * t.ttl);
    world.run_for(time)?;
    ensure(world.leaderships == before.1, || "an altered acquire has won".to_owned())?;
    // The leader's last extend and its release are followed by one acquire and one release for each try.
    let (writes, most) = (world.writes - before.0, 2 + 2 * (REPLICAS as u64 - 1) * (time / t.ttl + 1));
    ensure(writes <= most, || format!("no leader, and {writes} writes instead of at most {most}"))?;
    world.faults.webhook = None;
    world.measure_from_now();
    Ok(t.ttl * 5 / 4 + t.acquisition())
}

/// Restores a backup that names a dead wrapper. Its restarted process must not release the Lease, and a standby that
/// last saw the backup's content must wait again, because the current leader may not have noticed the restore.
fn restore_former_holder(world: &mut World, t: Timers) -> Verdict<u64> {
    let former = elect(world)?;
    world.slots[former].is_wrapper = true;
    world.kill(former);
    world.run_for(SECOND)?;
    let (backup, standby, leader) = (world.content(), (former + 1) % REPLICAS, (former + 2) % REPLICAS);
    world.partition(standby, 2 * t.ttl);
    world.run_for(2 * t.ttl)?;
    world.measure_from_now();
    match world.rng.between(0, 2) {
        0 => world.partition(standby, FOREVER),
        1 => world.partition(leader, FOREVER),
        _ => {
            world.partition(leader, FOREVER);
            world.start_after(former, 0);
        }
    }
    let backup = backup.map(|backup| age_backup(world, backup));
    world.recreate(backup);
    Ok(t.check_interval() + t.quarantine() + t.acquisition())
}

/// Makes the Lease blank under a partitioned leader, which keeps working. A standby last saw that leader, a foreign
/// holder from a backup, or the foreign holder that preceded the leader.
fn blank_under_leader(world: &mut World, t: Timers) -> Verdict<u64> {
    world.start_after(REPLICAS, 0);
    world.run_for(SECOND)?;
    let (foreign, backup) = (elect(world)?, world.content());
    let variant = world.rng.between(0, 3);
    if variant == 0 {
        world.partition(0, FOREVER);
    }
    world.kill(foreign);
    world.run_for(micros(client_go::DURATION) * 3 / 2 + t.ttl)?;
    world.slots[0].cut_until = 0;
    if variant != 0 {
        world.measure_from_now();
        world.make_blank();
        stays(world, 2 * t.ttl)?;
    }
    world.partition(world.leader().ok_or("no replica has succeeded the other elector")?, FOREVER);
    if variant == 1 {
        world.recreate(backup);
    }
    world.make_blank();
    world.measure_from_now();
    Ok(t.check_interval() + t.quarantine() + t.acquisition())
}

/// Returns the backup as it is, or as if it were from a time with a shorter TTL or with another elector.
fn age_backup(world: &mut World, backup: Entry) -> Entry {
    let duration = Duration::from_secs(world.timers.ttl / 4 / SECOND);
    match world.rng.between(0, 3) {
        0 => Entry { duration, ..backup },
        1 => Entry { holder: Some(Owner::found("client-go")), duration, token: 0, ..backup },
        _ => backup,
    }
}

/// Runs the world of a row, and returns its gap and its bound.
fn run(row: &Row, ttl: u64, seed: u64, omits_uid: bool) -> Verdict<(u64, u64)> {
    let timers = Timers { ttl, round_trip: ROUND_TRIP };
    let mut world = World::new(Rng64::new(seed), timers, REPLICAS, 1);
    world.omits_uid = omits_uid;
    let result = (row.world)(&mut world, timers).and_then(|bound| {
        world.run_for(bound + 2 * ttl)?;
        let gap = world.gap();
        ensure(gap <= bound, || {
            format!("no leader for {} ms instead of {} ms", gap / MILLISECOND, bound / MILLISECOND)
        })?;
        Ok((gap, bound))
    });
    result.map_err(|message| format!("{} TTL {} s, seed {seed}: {message}", row.fault, ttl / SECOND))
}

/// Runs all rows with one seed, and returns the first violation.
pub fn failure(seed: u64, omits_uid: bool) -> Option<String> {
    SHARED_ROWS
        .iter()
        .chain(LEASE_ROWS)
        .find_map(|row| TTLS.iter().find_map(|ttl| run(row, *ttl, seed, omits_uid).err()))
}

#[test]
fn histories_of_each_row_stay_within_the_documented_gap() {
    let rows = || SHARED_ROWS.iter().chain(LEASE_ROWS).flat_map(|row| TTLS.map(|ttl| (row, ttl)));
    let mut totals = Vec::from_iter(rows().map(|_| RowTotals::default()));
    let mut count = 0;
    // With `SECONDS`, the seeds end when the time is up, so each must be used before the next is drawn.
    for seed in selected_seeds((seeds() / 8).max(3)) {
        count += 1;
        for ((row, ttl), totals) in rows().zip(&mut totals) {
            totals.add(run(row, ttl, seed, false));
        }
    }
    for ((row, ttl), totals) in rows().zip(&totals) {
        let (gap, bound) = totals.longest;
        println!("{:>6} of {:>6} ms, TTL {} s: {}", gap / MILLISECOND, bound / MILLISECOND, ttl / SECOND, row.fault);
    }
    let failures = Vec::from_iter(totals.iter().flat_map(|totals| &totals.failures));
    assert!(failures.is_empty(), "{failures:#?}");
    let rows = SHARED_ROWS.len() + LEASE_ROWS.len();
    figure("simulation of failure modes on a Lease", &format!("{rows} rows with {count} seeds each: 0 violations"));
}

/// The results of one row at one TTL.
#[derive(Default)]
struct RowTotals {
    /// The longest gap, and its bound.
    longest: (u64, u64),
    /// The first two violations.
    failures: Vec<String>,
}

impl RowTotals {
    fn add(&mut self, result: Verdict<(u64, u64)>) {
        match result {
            Ok(gap) => self.longest = self.longest.max(gap),
            Err(failure) if self.failures.len() < 2 => self.failures.push(failure),
            Err(_) => {}
        }
    }
}

#[test]
fn the_outage_tolerance_holds_at_every_phase_and_is_tight() {
    for (ttl, round_trip) in TTLS.into_iter().flat_map(|ttl| [(ttl, 2 * MILLISECOND), (ttl, 200 * MILLISECOND)]) {
        let t = Timers { ttl, round_trip };
        let survives = |kind, phase, time| {
            let mut world = World::new(Rng64::new(phase), t, REPLICAS, 0);
            world.faults.watch = world.rng.pick(&[Watch::Prompt, Watch::Silent]);
            elect_at(&mut world, phase).and_then(|_| outage(&mut world, kind, time)).unwrap();
            world.run_for(ttl).unwrap();
            world.gap() == 0
        };
        let phases = (0..200).flat_map(|step| [round_trip * step / 200, t.extend_interval() * step / 200]);
        for (kind, phase) in phases.flat_map(|phase| Outage::ALL.map(|kind| (kind, phase))) {
            assert!(survives(kind, phase, t.outage_tolerance()), "{kind:?} {phase} µs after an extend, with {t:?}");
        }
        assert!(!survives(Outage::Drops, 0, ttl * 7 / 10 - t.grace()), "the tolerance is understated with {t:?}");
    }
}

/// Checks the manual's table. A real host needs time to reconnect, so the outages here are one second longer.
#[test]
fn a_leader_survives_each_documented_outage_with_a_second_to_spare() {
    const PAGE: &str = include_str!("../../../../../docs/concepts/timing.md");
    let seconds = |cell: &str| Some(Duration::from_secs_f64(cell.trim().strip_suffix(" s")?.parse().ok()?));
    let cell = |row: &str, from_end: usize| {
        let line = PAGE.lines().find(|line| line.starts_with(row)).expect("the table has the row");
        line.rsplit('|').filter_map(seconds).nth(from_end).expect("the row has times")
    };
    // The last two columns are those of a Lease, whose guide has one more example.
    let columns = [0, 1].map(|from_end| ["| TTL | `", "| Grace |", "| **Outage"].map(|row| cell(row, from_end)));
    let example = [60.0, 7.5, 33.0].map(Duration::from_secs_f64);
    for [ttl, grace, documented] in columns.into_iter().chain([example]) {
        let timers = Timers { ttl: micros(ttl), round_trip: 2 * MILLISECOND };
        let mut config = timers.config();
        config.grace = Some(grace);
        // The worst outage begins with an extend, before or after the server has applied it.
        for (kind, phase) in (0..20).flat_map(|step| Outage::ALL.map(|kind| (kind, timers.round_trip * step / 20))) {
            let mut world = World::new(Rng64::new(phase), timers, REPLICAS, 0);
            world.slots.iter_mut().for_each(|slot| slot.timing = Timing::new(&config).unwrap());
            elect_at(&mut world, phase).unwrap();
            outage(&mut world, kind, micros(documented) + SECOND).unwrap();
            assert_eq!(stays(&mut world, timers.ttl), Ok(()), "{kind:?} for {documented:?} with a TTL of {ttl:?}");
        }
    }
}

#[test]
fn a_handover_on_a_lease_needs_no_read() {
    for seed in 1..=100 {
        let timers = Timers { ttl: TTLS[0], round_trip: ROUND_TRIP };
        let mut world = World::new(Rng64::new(seed), timers, REPLICAS, 0);
        let leader = elect_at(&mut world, ROUND_TRIP).unwrap();
        world.request(leader, Request::Shutdown);
        world.run_for(SECOND).unwrap();
        // The release and its watch event take one round trip, and the acquire another.
        assert!(world.gap() <= 2 * ROUND_TRIP + MILLISECOND, "seed {seed}: no leader for {} µs", world.gap());
    }
}

/// The proxy of every other replica holds its requests until it knows the successor, and asks for lock checks meanwhile.
#[test]
fn every_replica_learns_of_a_successor_from_the_watch() {
    const ONE_WAY: u64 = 150 * MILLISECOND;
    for (seed, has_proxy) in (1..=50).flat_map(|seed| [(seed, false), (seed, true)]) {
        let timers = Timers { ttl: TTLS[0], round_trip: ROUND_TRIP };
        let mut world = World::new(Rng64::new(seed), timers, REPLICAS, 0);
        world.extra_latency = ONE_WAY;
        let former = elect_at(&mut world, 3 * ONE_WAY).unwrap();
        let leaderships = world.leaderships;
        world.request(former, Request::Yield { to: None });
        while world.leaderships == leaderships {
            if has_proxy {
                world.request(former, Request::Check);
            }
            world.run_until(50 * MILLISECOND, |world| world.leaderships > leaderships).unwrap();
        }
        let successor = world.leader().unwrap();
        let token = world.content().unwrap().token;
        // The watch event travels alongside the successor's response.
        world.run_for(ROUND_TRIP).unwrap();
        assert_eq!(world.token_seen_by(former), Some(token), "seed {seed}, proxy: {has_proxy}");
        // A rival first waits for the conflict of its own write, which it sent at about the same time.
        world.run_for(ONE_WAY).unwrap();
        for standby in (0..REPLICAS).filter(|slot| *slot != successor) {
            assert_eq!(world.token_seen_by(standby), Some(token), "seed {seed}, standby {standby}");
        }
    }
}

/// Returns the page's section on the faults of a Lease.
pub fn documented_section(page: &str) -> &str {
    page.split("\n## ").find(|section| section.starts_with("Gaps on a Lease\n")).unwrap()
}

#[test]
fn the_failure_table_has_the_rows_of_the_lease_worlds() {
    let pages = pages();
    let all_rows = documented(&pages);
    for Row { fault, gap, .. } in SHARED_ROWS {
        assert!(all_rows.iter().any(|row| row.0 == *fault && row.1.starts_with(gap)), "{fault} {gap}");
    }
    let mut documented = documented(documented_section(&pages));
    let mut tested = Vec::from_iter(LEASE_ROWS.iter().map(|row| (row.fault, row.gap)));
    documented.sort_unstable();
    tested.sort_unstable();
    assert_eq!(documented, tested);
}
