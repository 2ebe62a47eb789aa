//! The latency cost of one hung node out of three. Measurements with and without the hung node alternate.

use crate::numbers::{Taken, compared, table};
use crate::page::Text;
use crate::window::{STEPS, Turn, Window, distance, forget, learn};
use test_support::{Flavour, Servers, scale};

/// The sides and their display names.
const SIDES: [(&str, &str); 2] = [("election", "election"), ("mutex", "`Mutex`")];
/// The number of steps to report. The release is left out, because an election's release waits for every node.
const MEASURED: usize = 2;

pub fn measure() -> Text {
    let mut servers = Servers::of(Flavour::Redis70, 3);
    learn(&servers.addresses());
    let (mut lines, mut headline) = (Vec::new(), String::new());
    for away in [0, 1, 20] {
        println!("{away} ms away");
        let sides = sides(&mut servers, away);
        if away == 0 {
            let [[well, hung], _] = &sides;
            headline = format!(
                "With one of 3 nodes hung, an election acquires a lock in {} ms (all healthy: {}) and extends it in \
                 {} ms ({}).",
                hung[0].median(),
                well[0].median(),
                hung[1].median(),
                well[1].median()
            );
        }
        for ((_, side), [well, hung]) in SIDES.iter().zip(&sides) {
            for (step, (well, hung)) in STEPS.iter().zip(well.iter().zip(hung)).take(MEASURED) {
                let line = [format!("{step}, {side}"), format!("{away} ms")];
                lines.push(line.into_iter().chain(compared(hung, well)).collect());
            }
        }
    }
    let body = format!(
        "\
An election and the library's `Mutex` run on 3 nodes, as in the part `rounds`.
One node is paused or resumed after each window, so both columns cover the same period.
While it is paused, a quorum needs both remaining nodes instead of the fastest two of three.
Times are milliseconds.

{}",
        table(&["step", "delay", "one hung", "all healthy", "ratio", "samples"], &lines)
    );
    Text { title: "One hung Redis node", headline, body }
}

/// Returns each side's samples with all nodes healthy and with one hung.
fn sides(servers: &mut Servers, away: u64) -> [[[Taken; 3]; 2]; 2] {
    let last = servers.len() - 1;
    let (addresses, _proxy) = distance(servers, servers.len(), away);
    let (turn, turns) = if away > 10 {
        (Turn { length: 600, rest: 60_000 }, scale().pick(10, 100))
    } else {
        (Turn { length: 500, rest: 10_000 }, scale().pick(30, 300))
    };
    let mut windows = SIDES.map(|(name, _)| Window::new(name, &addresses, turn));
    let mut taken = SIDES.map(|_| <[[Taken; 3]; 2]>::default());
    for _ in 0..turns {
        for is_hung in [false, true] {
            if is_hung {
                servers[last].stop();
            }
            let sound = if is_hung { &servers[..last] } else { &servers[..] };
            for (window, taken) in windows.iter_mut().zip(&mut taken) {
                window.measure(sound, 2);
                for (all, found) in taken[usize::from(is_hung)].iter_mut().zip(std::mem::take(&mut window.steps)) {
                    assert_eq!(found.trouble, None);
                    all.samples.extend(found.samples);
                }
            }
            if is_hung {
                servers[last].cont();
                forget(&servers[last], &SIDES.map(|(name, _)| name));
            }
        }
    }
    taken
}
