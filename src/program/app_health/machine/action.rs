//! The output of the state machine.

use std::time::Duration;

use crate::program::app_health::cause::{CheckFault, FaultCause};
use redleader_core::request::Request;

/// An effect of an observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Request(Request),
    Log(HealthEvent),
    /// Stop CMD without waiting for its requests, and within this time if that is less than the stop timeout.
    StopCommand {
        termination_grace: Option<Duration>,
    },
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HealthEvent {
    Healthy,
    NotHealthy { failure: CheckFault, failures: u32, is_first_result: bool },
    NotHealthyInDrain { failure: CheckFault, failures: u32 },
    Starting(FaultCause),
    NotServing(FaultCause),
    Serving { after: Duration },
    LivenessFailed { failure: CheckFault, failures: u32, threshold: u32 },
    SteppingDown { cause: FaultCause, failures: u32 },
}
