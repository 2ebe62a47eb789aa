//! Injects and heals each kind of fault.

use std::time::Duration;

use crate::kind::{CandidateFault, NodeFault, PathFault};
use crate::schedule::Fault;
use crate::world::{State, World};
use test_support::{Data, Direction, Flavour, Hold, Mode, Proxy, Server, ServerOptions};

/// The action that heals a fault.
pub enum Undo {
    /// No action is needed.
    Nothing,
    /// Starts a new process in the slot.
    Fill(usize),
    /// Resumes the process in the slot.
    Continue(usize),
    /// Restarts the nodes.
    Start(Vec<usize>, Data),
    /// Resumes the node.
    ContinueNode(usize),
    /// Sends a command to the node.
    Send(usize, &'static [&'static str]),
    /// Steps the node's clock by this many microseconds.
    StepClock(usize, i64),
    /// Heals the slot's network paths to these nodes.
    Heal(usize, Vec<usize>),
    /// Releases the held messages.
    Release(Vec<Hold>),
}

/// Heals a fault. Returns false if the fault never took effect.
pub fn heal(world: &mut World, undo: Undo) -> bool {
    match undo {
        Undo::Nothing => {}
        Undo::Fill(slot) => world.fill(slot),
        Undo::Continue(slot) => {
            world.at(slot).resume();
            world.slots[slot].state = State::Running;
        }
        Undo::Start(nodes, data) => world.start_nodes(&nodes, data),
        Undo::ContinueNode(node) => world.servers[node].cont(),
        Undo::Send(node, words) => send(&world.servers[node], words),
        Undo::StepClock(node, by) => step(world, node, by),
        Undo::Heal(slot, nodes) => {
            world.slots[slot].has_path_fault = false;
            on_paths(&world.slots[slot].paths, &nodes, |path| {
                path.delay(Duration::ZERO);
                path.set(Mode::Pass);
            });
        }
        Undo::Release(holds) => {
            let caught = holds.iter().any(Hold::is_caught);
            holds.into_iter().for_each(Hold::release);
            return caught;
        }
    }
    true
}

/// Injects a fault into a candidate's process.
pub fn inject_into_candidate(world: &mut World, fault: &Fault, of: CandidateFault, slot: usize) -> Undo {
    let process = world.slots[slot].process;
    let replica = &world.processes[process];
    match of {
        CandidateFault::Killed => {
            replica.kill9();
            world.killed.push(process);
            world.slots[slot].state = State::Gone;
            Undo::Fill(slot)
        }
        CandidateFault::Ended => {
            replica.term();
            world.ended.push(process);
            world.slots[slot].state = State::Gone;
            Undo::Fill(slot)
        }
        CandidateFault::Resigned => {
            let resign = replica.begin(&["resign", "--for", &format!("{}ms", fault.lasts)]);
            world.commands.push(resign);
            Undo::Nothing
        }
        CandidateFault::PausedShort | CandidateFault::PausedLong => {
            replica.stop();
            world.slots[slot].state = State::Paused;
            Undo::Continue(slot)
        }
    }
}

/// Injects a fault into nodes.
pub fn inject_into_nodes(world: &mut World, fault: &Fault, of: NodeFault) -> Undo {
    let node = fault.nodes[0];
    let server = &world.servers[node];
    match of {
        NodeFault::RestartedEmpty
        | NodeFault::Down
        | NodeFault::MostRestartedEmpty
        | NodeFault::AllRestartedEmpty
        | NodeFault::RestartedWithAof => {
            fault.nodes.iter().for_each(|node| world.servers[*node].kill());
            let data = if of == NodeFault::RestartedWithAof { Data::Kept } else { Data::Lost };
            return Undo::Start(fault.nodes.clone(), data);
        }
        NodeFault::HungShort | NodeFault::HungLong => {
            server.stop();
            return Undo::ContinueNode(node);
        }
        NodeFault::ScriptsFlushed => send(server, &["SCRIPT", "FLUSH"]),
        NodeFault::OutOfMemory => {
            send(server, &["CONFIG", "SET", "maxmemory", "1"]);
            return Undo::Send(node, &["CONFIG", "SET", "maxmemory", "0"]);
        }
        NodeFault::Evicted => {
            for [name, value] in EVICTION {
                send(server, &["CONFIG", "SET", name, value]);
            }
        }
        NodeFault::ClientsKilled => {
            // Subscriptions have their own client type.
            for kind in ["normal", "pubsub"] {
                send(server, &["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]);
            }
        }
        NodeFault::PermissionsRevoked => {
            let without: &[&str] = match fault.amount % 4 {
                0 => &["-eval", "-evalsha"],
                1 => &["-info"],
                2 => &["resetchannels"],
                _ => &["resetkeys", "~other"],
            };
            send(server, &[&["ACL", "SETUSER", "default"], without].concat());
            return Undo::Send(node, &["ACL", "SETUSER", "default", "on", "nopass", "~*", "&*", "+@all"]);
        }
        NodeFault::Flushed | NodeFault::MostFlushed => {
            fault.nodes.iter().for_each(|node| send(&world.servers[*node], &["FLUSHALL"]));
        }
        NodeFault::KeyDeleted => {
            let state = format!("{{{}}}:redleader", world.lock);
            send(server, &["DEL", if fault.amount.is_multiple_of(2) { &world.lock } else { &state }]);
        }
        NodeFault::ClockForward => {
            world.wait_held_everywhere();
            step(world, node, fault.amount.cast_signed());
            return Undo::StepClock(node, -fault.amount.cast_signed());
        }
        NodeFault::ClockNudged => step(world, node, fault.amount.cast_signed()),
        NodeFault::ClockBack => step(world, node, -fault.amount.cast_signed()),
    }
    Undo::Nothing
}

/// Settings that cause brief memory pressure. The server evicts the lock's key, which has an expiry, and keeps the
/// state.
const EVICTION: [[&str; 2]; 4] =
    [["maxmemory-policy", "volatile-ttl"], ["maxmemory", "1"], ["maxmemory", "0"], ["maxmemory-policy", "noeviction"]];

/// Injects a fault into a candidate's network paths.
pub fn inject_into_paths(world: &mut World, fault: &Fault, of: PathFault, slot: usize) -> Undo {
    let lock = world.lock.clone();
    let target = &mut world.slots[slot];
    let on = |act: &(dyn Fn(&Proxy) + Sync)| on_paths(&target.paths, &fault.nodes, act);
    let hold = |direction, pattern: &str| {
        let hold = |node: &usize| target.paths[*node].hold(direction, pattern.as_bytes());
        Undo::Release(fault.nodes.iter().map(hold).collect())
    };
    match of {
        PathFault::Delayed => on(&|path| path.delay(Duration::from_millis(fault.amount))),
        PathFault::Blackhole => on(&|path| path.set(Mode::Blackhole)),
        PathFault::RepliesDropped => on(&|path| path.set(Mode::DropReplies)),
        PathFault::Stalled => on(&|path| path.set(Mode::Stall)),
        PathFault::Refused => on(&|path| path.set(Mode::Refuse)),
        PathFault::Reset => {
            on(&Proxy::reset);
            return Undo::Nothing;
        }
        PathFault::HalfClosed => {
            on(&Proxy::half_close);
            return Undo::Nothing;
        }
        PathFault::Truncated => {
            on(&|path| {
                path.truncate_next_reply(usize::try_from(fault.amount % 40).expect("the remainder fits in usize"))
            });
            return Undo::Nothing;
        }
        PathFault::RequestHeld => return hold(Direction::Request, &lock),
        // Hold an extend reply, an acquire reply, or the next reply of any kind.
        PathFault::ReplyHeld => {
            let patterns = ["extended", "granted", "\r\n"];
            return hold(
                Direction::Reply,
                patterns[usize::try_from(fault.amount % 3).expect("the remainder fits in usize")],
            );
        }
    }
    target.has_path_fault = true;
    Undo::Heal(slot, fault.nodes.clone())
}

/// Runs `act` on all these paths in parallel, because `Proxy::set` can block until the port is closed.
fn on_paths(paths: &[Proxy], nodes: &[usize], act: impl Fn(&Proxy) + Sync) {
    std::thread::scope(|scope| {
        for node in nodes {
            scope.spawn(|| act(&paths[*node]));
        }
    });
}

fn send(server: &Server, words: &[&str]) {
    let answer = server.cli(words);
    assert!(!answer.is_error(), "{words:?}: {}", answer.text());
}

fn step(world: &mut World, node: usize, by: i64) {
    world.clocks[node].as_mut().expect("clock faults target only nodes with a shifted clock").step(by);
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn an_eviction_removes_the_key_and_keeps_the_state() {
    for flavour in Flavour::ALL {
        let server = Server::start(flavour, ServerOptions::new());
        send(&server, &["SET", "key", "owner", "PX", "60000"]);
        send(&server, &["HSET", "{key}:redleader", "token", "1"]);
        for [name, value] in EVICTION {
            send(&server, &["CONFIG", "SET", name, value]);
        }
        assert!(server.cli(&["GET", "key"]).is_nil(), "{flavour:?}");
        assert_eq!(server.cli(&["HGET", "{key}:redleader", "token"]).text(), "1", "{flavour:?}");
    }
}
