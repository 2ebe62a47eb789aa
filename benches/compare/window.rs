//! One contender's turns in a comparison. A turn acquires the lock repeatedly, then holds and extends it.

use std::time::Duration;

use crate::numbers::Taken;
use crate::side::{Asked, End};
use test_support::{Server, Servers, boot_ms, eventually};

/// The timeout for a reply that should be immediate.
pub const PATIENCE: Duration = Duration::from_secs(2);
/// The timeout for the first acquire, which waits for a quarantine of 8.8 s.
pub const FIRST: Duration = Duration::from_secs(20);
pub const STEPS: [&str; 3] = ["acquire", "extend", "release"];

/// The length of each half of a turn in milliseconds, and the pause before each extend in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    pub length: u64,
    pub rest: u64,
}

/// Returns the node addresses for a contender, and a proxy that adds `away` ms of round-trip time to the first `there`
/// nodes.
pub fn distance(servers: &Servers, there: usize, away: u64) -> (Vec<String>, Option<Asked>) {
    let mut addresses = servers.addresses();
    if away == 0 {
        return (addresses, None);
    }
    let words = ["proxy".to_owned(), (away * 500).to_string()].into_iter().chain(addresses[..there].iter().cloned());
    let proxy = Asked::start("contender", &words.collect::<Vec<_>>());
    let own = proxy.line(PATIENCE).expect("the proxy prints its addresses");
    for (place, address) in own.split(' ').enumerate() {
        address.clone_into(&mut addresses[place]);
    }
    (addresses, Some(proxy))
}

/// Acquires the election's lock once, so that its quarantine is over.
pub fn learn(addresses: &[String]) {
    let (_, learned) = start("election", addresses).ask("take 0", FIRST);
    assert!(matches!(learned, End::Done), "the nodes do not learn the lock: {learned:?}");
}

/// Waits until a node that hung holds none of these contenders' locks. Delayed requests may have acquired them.
pub fn forget(server: &Server, sides: &[&str]) {
    eventually("nothing is left on the node that hung", FIRST, || {
        sides.iter().all(|name| server.cli(&["EXISTS", &key(name)]).int() == Some(0)).then_some(())
    });
}

/// Starts a contender.
pub fn start(name: &str, addresses: &[String]) -> Asked {
    let lock = key(name);
    if name == "go-redsync" {
        let words = ["side".to_owned(), lock].into_iter().chain(addresses.iter().cloned());
        return Asked::start(name, &words.collect::<Vec<_>>());
    }
    let words = ["lock".to_owned(), name.to_owned(), lock].into_iter();
    let urls = addresses.iter().map(|address| format!("redis://{address}"));
    Asked::start("contender", &words.chain(urls).collect::<Vec<_>>())
}

/// Returns the key of a contender's own lock.
fn key(name: &str) -> String {
    format!("rounds-{name}")
}

/// A contender and its samples.
pub struct Window {
    name: &'static str,
    addresses: Vec<String>,
    turn: Turn,
    asked: Asked,
    pub steps: [Taken; 3],
}

impl Window {
    pub fn new(name: &'static str, addresses: &[String], turn: Turn) -> Self {
        let mut asked = start(name, addresses);
        let (_, warm) = asked.ask("take 0", FIRST);
        let mut steps = [(); 3].map(|()| Taken::default());
        if let End::Failed(err) = warm {
            println!("{name}: {err}");
            steps.iter_mut().for_each(|taken| taken.trouble = Some("fails".to_owned()));
        }
        Self { name, addresses: addresses.to_vec(), turn, asked, steps }
    }

    /// Acquires the lock repeatedly, then holds and extends it. A step that has failed once is skipped.
    pub fn measure(&mut self, sound: &[Server], quorum: usize) {
        let Turn { length, rest } = self.turn;
        if self.steps[0].trouble.is_none() && self.steps[2].trouble.is_none() {
            self.ask(&format!("take {length}"), "release", sound);
        }
        if self.steps[1].trouble.is_some() || !self.ask(&format!("hold {rest}"), "acquire", sound) {
            return;
        }
        let held = self.expiries(sound);
        assert!(held.len() >= quorum, "{}: {} of {quorum} nodes hold the key", self.name, held.len());
        if !self.ask(&format!("extend {length}"), "extend", sound) {
            return;
        }
        let extended = self.expiries(sound).into_iter().filter(|end| *end > held[0] + length / 2).count();
        assert!(extended >= quorum, "{}: {extended} of {quorum} nodes have extended the key", self.name);
        if self.ask("free", "release", sound) {
            // On a busy host a release can time out, and the key then has to expire. While a node hangs, one
            // remaining key prevents a quorum.
            eventually("every node is free", FIRST, || self.expiries(sound).is_empty().then_some(()));
        }
    }

    /// Returns the expiry time of the key on each node that has it.
    fn expiries(&self, sound: &[Server]) -> Vec<u64> {
        let left = sound.iter().filter_map(|server| u64::try_from(server.cli(&["PTTL", &key(self.name)]).int()?).ok());
        left.map(|left| boot_ms() + left).collect()
    }

    /// Sends a request. Returns false if it fails, and records the failure under `step`.
    fn ask(&mut self, request: &str, step: &str, sound: &[Server]) -> bool {
        let place = |step: &str| STEPS.iter().position(|name| *name == step).unwrap();
        let (found, end) = self.asked.ask(request, PATIENCE + Duration::from_secs(1));
        for (step, samples) in found {
            self.steps[place(&step)].samples.extend(samples);
        }
        let trouble = match end {
            End::Done => return true,
            End::Stuck => {
                println!("{}: {request}: timed out with {} healthy nodes", self.name, sound.len());
                format!("over {} s", PATIENCE.as_secs())
            }
            End::Failed(err) => {
                println!("{}: {request}: {err}", self.name);
                "fails".to_owned()
            }
        };
        self.steps[place(step)].trouble = Some(trouble);
        // Continue with a new process and a free lock.
        self.asked = start(self.name, &self.addresses);
        for server in sound {
            server.cli(&["DEL", &key(self.name)]);
        }
        if self.name == "election" {
            // The nodes remember the grant even after the key is deleted.
            self.asked.ask("take 0", FIRST);
        }
        false
    }
}
