//! Compares redleader with other implementations in one run, and writes benches/RESULTS.md. Run it with `make bench` or
//! `make bench PART=rounds`.
//!
//! This binary starts servers and contenders, sends them requests in turn, and collects their timings. The measured
//! code runs in separate processes, which `scripts/bench` builds.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a bench may panic and print, and nothing here is anyone's API"
)]

mod costs;
mod crowd;
mod hung;
mod leases;
mod many;
mod numbers;
mod page;
mod process;
mod proxy;
mod proxy_tcp;
mod readyz;
mod release;
mod rounds;
mod scripts;
mod side;
mod window;
mod wrk;

/// A part of the page: its name on the command line, and the function that measures it.
type Part = (&'static str, fn() -> page::Text);

const PARTS: [Part; 11] = [
    ("rounds", rounds::nearby),
    ("far", rounds::far_or_broken),
    ("hung", hung::measure),
    ("crowd", crowd::measure),
    ("leases", leases::measure),
    ("many", many::measure),
    ("readyz", readyz::measure),
    ("proxy", proxy::measure),
    ("proxy-tcp", proxy_tcp::measure),
    ("release", release::measure),
    ("release-scripts", scripts::measure),
];

fn main() {
    // Ignore the arguments that `cargo bench` adds for the standard harness.
    let wanted: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with("--")).collect();
    let is_known = |word: &String| PARTS.iter().any(|(name, _)| name == word);
    if let Some(unknown) = wanted.iter().find(|word| !is_known(word)) {
        panic!("no part is called {unknown}: {:?}", PARTS.map(|(name, _)| name));
    }
    for (name, measure) in PARTS.iter().filter(|(name, _)| wanted.is_empty() || wanted.iter().any(|word| word == name))
    {
        page::write(name, &measure());
    }
}
