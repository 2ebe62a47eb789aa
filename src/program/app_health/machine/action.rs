//! The output of the state machine.

use std::time::Duration;

use crate::program::app_health::cause::Cause;
use redleader_core::request::Request;

/// An effect of an observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Request(Request),
    Log(Event),
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Healthy,
    NotHealthy { failure: String, failures: u32, is_first_result: bool },
    Starting(Cause),
    NotServing(Cause),
    Serving { after: Duration },
    LivenessFailed { failure: String, failures: u32, threshold: u32 },
    SteppingDown { cause: Cause, failures: u32 },
}
