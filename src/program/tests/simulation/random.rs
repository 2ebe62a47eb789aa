//! Seeded histories, in which faults overlap, and begin and end at any time.

use std::time::Duration;

use super::fault::Fault;
use super::replica::Shutdown;
use super::scenario::{DEFECTS, Outcome, RESTARTS_AFTER, recover, warm_up};
use super::setup::{SHORT_GRACE, SLOW_START, Setup, USUAL_GRACE, USUAL_START};
use super::verdict::Verdict;
use super::world::World;
use test_model::rng::Rng64;

/// The longest pauses between two steps, in seconds. Short ones interrupt the rules, and long ones let them finish.
const PAUSES: [u64; 6] = [2, 10, 30, 100, 100, 400];

/// Plays the history with this seed.
pub(super) fn history(seed: u64) -> Outcome {
    let mut rng = Rng64::new(seed);
    let picked = rng.pick(&Setup::all());
    let setup = Setup {
        // Most rules need the selector.
        has_selector: picked.has_selector || rng.permille(500),
        adds_condition: rng.permille(700),
        adds_revision: rng.permille(700),
        replicas: rng.pick(&[2, 3]),
        has_priorities: rng.permille(500),
        app_grace: rng.pick(&[USUAL_GRACE, SHORT_GRACE]),
        app_start: rng.pick(&[Duration::ZERO, USUAL_START, SLOW_START]),
        ..picked
    };
    Outcome::of(setup, &setup.config(), rng.next(), play)
}

fn play(world: &mut World<'_>) -> Verdict {
    warm_up(world)?;

    // A replica that has led before must not rely on anything from that leadership.
    if world.rng.permille(300) {
        world.resign()?;
    }

    for _ in 0..world.rng.between(1, 12) {
        step(world)?;
        let longest = world.rng.pick(&PAUSES);
        let pause = Duration::from_millis(world.rng.between(0, longest * 1000));
        world.run(pause)?;
    }
    recover(world)
}

fn step(world: &mut World<'_>) -> Verdict {
    let count = world.replicas.len();
    let any = world.rng.index(count);
    let target = if world.rng.permille(500) { world.leader().unwrap_or(any) } else { any };
    let fault = world.rng.pick(&Fault::ALL);

    if world.setup.has_revision() && world.rng.permille(200) {
        let defect = world.rng.pick(&DEFECTS);
        world.roll_out(defect);
        return Ok(());
    }

    match world.rng.between(1, 100) {
        1..=44 => world.set_fault(target, fault, true),
        45..=50 => {
            let stopped_for = world.rng.pick(&RESTARTS_AFTER);
            world.restart_app(target, stopped_for)?;
        }
        51..=56 => (0..count).for_each(|at| world.set_fault(at, fault, true)),
        57..=76 => end_one_fault(world, any),
        77..=81 => world.heal(),
        82..=88 => {
            let shutdown = world.rng.pick(&Shutdown::ALL);
            world.delete(target, shutdown);
        }
        89..=95 => world.resign()?,
        _ => {
            let fault = world.rng.pick(&[Fault::MeshUnready, Fault::AppUnready, Fault::SecondCrashes]);
            let lasts = Duration::from_secs(world.rng.between(1, 90));
            world.heal();
            world.follow_traffic(fault, lasts);
        }
    }
    Ok(())
}

fn end_one_fault(world: &mut World<'_>, at: usize) {
    let faults = Vec::from_iter(Fault::ALL.into_iter().filter(|fault| world.replicas[at].pod.has(*fault)));
    if !faults.is_empty() {
        let fault = world.rng.pick(&faults);
        world.set_fault(at, fault, false);
    }
}
