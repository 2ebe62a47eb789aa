//! A simulation of the lock on a Kubernetes Lease (protocol rule 26): histories with random faults, and one small world
//! for each row of the failure table.

mod client_go;
mod observe;
mod random;
mod replica;
mod rows;
mod server;
mod timers;
mod world;

use test_model::mutant::Mutant;
use world::World;

const MILLISECOND: u64 = 1_000;
const SECOND: u64 = 1_000_000;

/// The absence of a violation, or its description.
type Verdict<T = ()> = Result<T, String>;

fn ensure(holds: bool, message: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(message()) }
}

/// Runs the random history of one seed. Returns the final world and the violation, if any.
pub fn history(seed: u64, mutant: Option<Mutant>) -> (World, Option<String>) {
    let (mut world, kind) = random::new_world(seed);
    world.omits_uid = mutant == Some(Mutant::RecordWithoutUid);
    let violation = random::run(&mut world, kind).err();
    let message = violation.map(|message| format!("seed {seed}, at {} ms: {message}", world.now / MILLISECOND));
    (world, message)
}

/// Runs the failure table's worlds and the random history of one seed, and returns the first violation.
pub fn failure(seed: u64, mutant: Mutant) -> Option<String> {
    rows::failure(seed).or_else(|| history(seed, Some(mutant)).1)
}
