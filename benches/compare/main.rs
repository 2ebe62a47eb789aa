//! Compares redleader with other implementations in one run, and writes benches/RESULTS.md. Run it with `make bench`.
//! `make bench PART=rounds` only prints one part.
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
mod detection;
mod hung;
mod leases;
mod loopback;
mod many;
mod numbers;
mod page;
mod process;
mod proxies;
mod proxy;
mod proxy_bodies;
mod proxy_tcp;
mod readyz;
mod release;
mod rounds;
mod scripts;
mod side;
mod tasks;
mod window;
mod wrk;

/// A benchmark: its name on the command line, and the function that measures it.
type Part = (&'static str, fn() -> page::Text);

/// The sections of the page.
const PUBLISHED: [Part; 7] = [
    ("rounds", rounds::nearby),
    ("far", rounds::far_or_broken),
    ("crowd", crowd::measure),
    ("leases", leases::measure),
    ("many", many::measure),
    ("proxy", proxy::measure),
    ("proxy-bodies", proxy_bodies::measure),
];

/// These compare redleader with itself or its last release to find regressions, so their results are only printed.
const PRINTED: [Part; 7] = [
    ("hung", hung::measure),
    ("readyz", readyz::measure),
    ("proxy-tcp", proxy_tcp::measure),
    ("release", release::measure),
    ("release-detection", detection::measure),
    ("release-scripts", scripts::measure),
    ("work", tasks::measure),
];

fn main() {
    // Ignore the arguments that `cargo bench` adds for the standard harness.
    let wanted: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with("--")).collect();
    let names: Vec<&str> = PUBLISHED.iter().chain(&PRINTED).map(|(name, _)| *name).collect();
    if let Some(unknown) = wanted.iter().find(|word| !names.contains(&word.as_str())) {
        panic!("no part is called {unknown}: {names:?}");
    }

    let is_wanted = |(name, _): &Part| wanted.is_empty() || wanted.iter().any(|word| word == name);
    let mut sections = Vec::new();
    for (name, measure) in PUBLISHED.into_iter().filter(is_wanted) {
        let text = measure();
        text.print();
        sections.push((name, text));
    }
    if sections.len() == PUBLISHED.len() {
        page::write(&sections);
    }

    for (_, measure) in PRINTED.into_iter().filter(is_wanted) {
        measure().print();
    }
}
