//! The check that a step-down is final for every reader (rule 12).
//!
//! The gate, the hooks, the wrapper, `/readyz` and `Elector::lead` all evaluate [`Belief::over`] at times of their own.
//! A published belief can only turn from leading to over as time passes. So a reader can see a leadership return only
//! at a publication, and it is enough to assume one that read the previous belief at that very moment.

use redleader_core::leadership::Belief;
use redleader_core::moment::Moment;

/// The readers of one process.
#[derive(Default)]
pub struct Readers {
    shown: Option<Belief>,
}

impl Readers {
    /// Publishes a belief, and returns an error if it takes back what a reader could have concluded before.
    pub fn publish(&mut self, now: Moment, belief: Option<&Belief>) -> Result<(), String> {
        let before = std::mem::replace(&mut self.shown, belief.cloned());
        let Some((before, after)) = before.zip(belief).filter(|(before, after)| before.token == after.token) else {
            return Ok(());
        };
        match (before.over(now), after.over(now)) {
            (Some(seen), None) => Err(format!("a step-down ({}) was taken back", seen.as_str())),
            // Readers give the work more time in a voluntary step-down, and report it as no failure.
            (Some(seen), Some(reason)) if seen.is_voluntary() != reason.is_voluntary() => {
                Err(format!("a step-down ({}) was taken back and became {}", seen.as_str(), reason.as_str()))
            }
            (Some(_), Some(_)) | (None, _) => Ok(()),
        }
    }
}
