//! Mutants that need more than a few lines. They are kept here so that they do not obscure the rules that they break.

use super::Core;
use super::phase::Phase;
use crate::leadership::Vote;
use crate::moment::Moment;
use crate::tally::Ballot;

impl Core {
    /// Counts the grants of an aborted attempt for the current attempt.
    pub(super) fn count_dead_grants(&mut self, now: Moment) {
        let until = now + self.timing().validity();
        for node in 0..self.nodes.len() {
            let tracker = &self.nodes[node];
            if tracker.vote == Vote::Granted
                && let Some(run) = tracker.run()
                && let Phase::Acquiring(attempt) = &mut self.phase
            {
                attempt.validities.count(node, run, until);
                attempt.tally.cast(node, Ballot::Granted(run));
            }
        }
    }

    /// Returns the upper median of the nodes' fresh clock readings, where rule 18 requires the lower median.
    pub(super) fn upper_median_time(&self, now: Moment) -> Option<u64> {
        let max_age = self.timing().node_timeout() / 2;
        let mut times: Vec<u64> = self.nodes.iter().filter_map(|node| node.time_us(now, max_age)).collect();
        times.sort_unstable();
        times.get(times.len() / 2).copied()
    }
}
