//! Predicts the outages that the cluster case `unreachable-times` measures.

use std::fmt::Write as _;
use std::time::Duration;

use super::fault::Fault;
use super::scenario::warm_up;
use super::setup::{Backend, Check, Mode, Setup};
use super::verdict::Verdict;
use super::world::World;
use test_model::figures::setting;

const TABLE: &str = "tests/fixtures/handover-times.txt";
const LIMIT: Duration = Duration::from_secs(100);

/// Runs a leader for longer than one app grace.
fn age(world: &mut World<'_>) -> Verdict {
    warm_up(world)?;
    world.run(world.setup.usable_grace())
}

/// Returns the time until the Service is served again, from a fault or else from the end of its last endpoint.
fn outage(world: &mut World<'_>, fault: Fault) -> Duration {
    let leader = world.leader().unwrap();
    world.set_fault(leader, fault, true);
    if fault == Fault::KubeletStops {
        world.run_until(LIMIT, |world| !world.is_served()).unwrap();
    }
    world.run_until(LIMIT, |world| world.is_served() && world.leader() != Some(leader)).unwrap()
}

#[test]
fn the_table_has_the_simulated_times() {
    let path = test_support::repository().join(TABLE);
    let recorded = std::fs::read_to_string(&path).unwrap();
    let mut table: String = recorded.split_inclusive('\n').filter(|line| line.starts_with('#')).collect();

    for check in [Check::Off, Check::Dependency] {
        for (mode, backend) in
            [(Mode::Label, Backend::Redis), (Mode::Readiness, Backend::Redis), (Mode::Label, Backend::Lease)]
        {
            let setup = Setup { mode, backend, check, ..Setup::USUAL };
            let config = setup.config();
            for fault in [Fault::AppUnready, Fault::AppCrashes, Fault::SecondUnready, Fault::SecondCrashes] {
                let mut world = World::new(setup, &config, 0);
                age(&mut world).unwrap();
                let seconds = outage(&mut world, fault).as_secs();

                let [mode, backend, fault] = [format!("{mode:?}"), format!("{backend:?}"), format!("{fault:?}")];
                writeln!(table, "{mode:<11}{backend:<9}{:<7}{fault:<17}{seconds}", check != Check::Off).unwrap();
            }
        }
    }

    if setting("UPDATE").is_some() {
        return std::fs::write(path, table).unwrap();
    }
    assert_eq!(recorded, table, "{TABLE} is out of date: run this test with UPDATE=1");
}

#[test]
fn a_leader_whose_kubelet_stops_skips_the_preferred_standby_on_its_kubernetes_node() {
    for mode in [Mode::Label, Mode::Readiness, Mode::Gate] {
        let setup = Setup { mode, replicas: 3, has_priorities: true, ..Setup::USUAL };
        let config = setup.config();
        let mut world = World::new(setup, &config, 0);
        age(&mut world).unwrap();
        assert_eq!(world.leader(), Some(0));

        let outage = outage(&mut world, Fault::KubeletStops);
        assert!(outage <= Duration::from_secs(30), "{}", world.timeline.join("\n"));
    }
}
