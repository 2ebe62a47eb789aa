//! The requests that the servers in `tests/programs/apps` log, and the checks for repeated and overlapping ones.

use std::collections::{BTreeMap, BTreeSet};

/// One execution of a request by an app. Times are microseconds on the wall clock.
#[derive(Clone, Debug)]
pub struct Execution {
    pub id: String,
    pub pod: String,
    /// The header `Redleader-Token`, or 0 if the request did not pass an `http` proxy port.
    pub token: u64,
    /// The time at which the client sent the request, with which its ID ends.
    pub sent: u64,
    pub start: u64,
    /// Equal to `start` while the request runs, or if the app was killed.
    pub end: u64,
}

/// Parses the lines `start ID TOKEN MICROSECONDS` and `end ID TOKEN MICROSECONDS`, and panics on any other.
pub fn parse(pod: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<Execution> {
    let mut all: Vec<Execution> = Vec::new();
    for line in lines {
        let line = line.as_ref();
        let number = |word: &str| word.parse::<u64>().unwrap_or_else(|err| panic!("{pod} logged {line:?}: {err}"));
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["start", id, token, at] => all.push(Execution {
                id: id.to_owned(),
                pod: pod.to_owned(),
                token: number(token),
                sent: number(id.rsplit_once('-').map_or(id, |(_, sent)| sent)),
                start: number(at),
                end: number(at),
            }),
            ["end", id, _, at] => {
                let started = all.iter_mut().rfind(|execution| execution.id == id);
                started.unwrap_or_else(|| panic!("{pod} logged no start of {id}")).end = number(at);
            }
            _ => panic!("{pod} logged {line:?}"),
        }
    }
    all
}

/// Returns the executions that repeat another one.
pub fn duplicated(executions: &[Execution]) -> Vec<&Execution> {
    let mut seen = BTreeSet::new();
    executions.iter().filter(|execution| !seen.insert(&execution.id)).collect()
}

/// Returns the executions during which another pod started one, or that ended after one with a higher token started.
pub fn overlapping(executions: &[Execution]) -> Vec<&Execution> {
    let mut sorted: Vec<&Execution> = executions.iter().collect();
    sorted.sort_by_key(|execution| (execution.start, execution.end));
    let mut first_starts = BTreeMap::new();
    for execution in &sorted {
        first_starts.entry(execution.token).or_insert(execution.start);
    }
    let overlaps = |(at, execution): &(usize, &&Execution)| {
        let mut during = sorted[at + 1..].iter().take_while(|later| later.start < execution.end);
        let mut newer = first_starts.range(execution.token + 1..).map(|(_, start)| *start);
        during.any(|later| later.pod != execution.pod)
            || execution.token > 0 && newer.any(|start| start < execution.end)
    };
    sorted.iter().enumerate().filter(overlaps).map(|(_, execution)| *execution).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the IDs of the overlapping executions in the logs of two pods.
    fn overlapping_ids(first: &[&str], second: &[&str]) -> Vec<String> {
        let executions = [parse("a", first), parse("b", second)].concat();
        overlapping(&executions).into_iter().map(|execution| execution.id.clone()).collect()
    }

    #[test]
    fn a_request_overlaps_if_another_pod_starts_one_before_its_end() {
        let first = ["start 1 0 10", "start 2 0 11", "end 2 0 12", "end 1 0 20"];
        assert_eq!(overlapping_ids(&first, &["start 3 0 19"]), ["1"]);
        assert!(overlapping_ids(&first, &["start 3 0 20"]).is_empty());
    }

    #[test]
    fn a_request_overlaps_if_it_ends_after_a_newer_leadership_has_started_one() {
        let late = ["start 1 7 30", "end 1 7 40"];
        assert_eq!(overlapping_ids(&late, &["start 2 8 10", "end 2 8 20"]), ["1"]);
        assert!(overlapping_ids(&late, &["start 2 6 10", "end 2 6 20"]).is_empty());
        assert_eq!(overlapping_ids(&["start 1 7 10", "start 2 8 15", "end 1 7 20"], &[]), ["1"]);
    }

    #[test]
    fn a_request_that_starts_twice_is_duplicated() {
        let executions = parse("a", ["start 1 0 10", "start 2 0 11", "start 1 0 12"]);
        assert_eq!(duplicated(&executions).iter().map(|execution| execution.start).collect::<Vec<_>>(), [12]);
    }
}
