//! The state of the gate that other threads use: the wrapper opens it, and the app's monitor reports on the app.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};

use crate::clock::{self, Moment};
use redleader_core::reply::Token;

/// The time for which a refused connection shows that a port is closed. Held requests try again well within it.
const REFUSAL_COUNTS_FOR: Duration = Duration::from_millis(150);

/// The event that shows that the app has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Startup {
    /// There is none, because the app runs independently of the leadership.
    Unobserved,
    /// CMD opens a port.
    OpenPort,
    /// The startup check and the readiness check pass. The gate admits nothing before that.
    Check,
}

/// The process that works on the gate's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppWork {
    /// The app runs independently of the leadership, so nothing but the gate ends its requests.
    Elsewhere,
    /// The app is CMD, which is stopped at a step-down.
    Command,
}

/// The state of the leader's app. The texts give the reason why it does not serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AppState {
    /// It accepts connections, and has passed its startup check and its readiness check.
    Serving,
    /// It gets requests, but has failed its last liveness check.
    Failing(String),
    /// It may still become ready, so requests wait longer.
    Starting(String),
    /// It refuses connections, although it has had the time to start.
    Refusing(String),
}

impl AppState {
    /// Returns the state of an app that has not been checked yet.
    #[must_use]
    pub(crate) fn starting() -> Self {
        Self::Starting("the app is starting".to_owned())
    }
}

/// The state of CMD in the leadership that the gate was last opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Absent,
    /// It runs, or may be started again.
    Present,
    /// Its last process had exited at this time.
    Gone(Moment),
}

/// The switch that opens the gate.
#[derive(Debug)]
pub(crate) struct GateSwitch {
    pub(super) startup: Startup,
    /// The leadership that the gate was opened for, until its last work has ended.
    pub(super) opened: watch::Sender<Option<Token>>,
    /// False from the opening until the gate is empty, or the drain timeout of its step-down is over.
    pub(super) is_drained: watch::Sender<bool>,
    pub(super) command: watch::Sender<Command>,
    /// The last leadership that the gate was opened for, and the state of the app in it.
    app: watch::Sender<(Option<Token>, AppState)>,
    /// The time at which the app has been serving for its start budget, while it serves.
    started_up_at: Mutex<Option<Moment>>,
    /// The app's addresses that have refused their last connection, each with the time.
    refusals: Mutex<HashMap<SocketAddr, Moment>>,
    refused: Notify,
}

impl GateSwitch {
    pub(super) fn new(startup: Startup) -> Self {
        Self {
            startup,
            opened: watch::Sender::default(),
            is_drained: watch::Sender::new(true),
            command: watch::Sender::new(Command::Absent),
            app: watch::Sender::new((None, AppState::Serving)),
            started_up_at: Mutex::default(),
            refusals: Mutex::default(),
            refused: Notify::new(),
        }
    }

    /// Opens the gate until the leadership with this token ends.
    pub(crate) fn open(&self, token: Token, work: AppWork) {
        let state = if self.startup == Startup::Unobserved { AppState::Serving } else { AppState::starting() };
        self.app.send_replace((Some(token), state));
        self.command.send_replace(if work == AppWork::Command { Command::Present } else { Command::Absent });
        self.is_drained.send_replace(false);
        self.opened.send_replace(Some(token));
    }

    /// Notes that CMD's last process has exited, and that this leadership starts no other.
    pub(crate) fn note_command_gone(&self) {
        self.command.send_modify(|command| {
            if *command == Command::Present {
                *command = Command::Gone(clock::now());
            }
        });
    }

    /// Returns true if a step-down no longer delays CMD's stop signal for requests in flight.
    #[must_use]
    pub(crate) fn is_drained(&self) -> bool {
        *self.is_drained.borrow()
    }

    /// Waits until [`GateSwitch::is_drained`] is true.
    pub(crate) async fn drained(&self) {
        // The channel cannot close, because `self` is its sender.
        let _ = self.is_drained.subscribe().wait_for(|is_drained| *is_drained).await;
    }

    /// Waits until the gate is closed and the app has no work left from it.
    pub(crate) async fn emptied(&self) {
        // The channel cannot close, because `self` is its sender.
        let _ = self.opened.subscribe().wait_for(Option::is_none).await;
    }

    /// Waits until the gate has been opened for another leadership than `last`, and returns its token.
    pub(crate) async fn opened_after(&self, last: Option<Token>) -> Token {
        let mut app = self.app.subscribe();
        // The channel cannot close, because `self` is its sender.
        app.wait_for(|(token, _)| *token != last).await.map_or(last, |app| app.0).unwrap_or_default()
    }

    /// Sets the app's state, unless the gate has been opened for another leadership.
    pub(crate) fn set_app_state(&self, of: Token, new: AppState) {
        self.app.send_modify(|(token, state)| {
            if *token == Some(of) {
                *state = new;
            }
        });
    }

    /// Sets the time from which [`GateSwitch::is_started_up`] is true.
    pub(crate) fn set_started_up_at(&self, at: Option<Moment>) {
        *self.started_up_at.lock().unwrap_or_else(PoisonError::into_inner) = at;
    }

    /// Returns true if the app has been serving for its start budget, so that it will open no further port.
    #[must_use]
    pub(crate) fn is_started_up(&self) -> bool {
        self.started_up_at.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|at| at <= clock::now())
    }

    pub(super) fn app_state(&self) -> AppState {
        self.app.borrow().1.clone()
    }

    pub(super) fn note_refusal(&self, app: SocketAddr) {
        self.refusals().insert(app, clock::now());
        self.refused.notify_one();
    }

    pub(super) fn note_connection(&self, app: SocketAddr) {
        self.refusals().remove(&app);
    }

    /// Returns true if the app has just refused the gate's last connection to this address.
    #[must_use]
    pub(crate) fn has_refused(&self, app: SocketAddr) -> bool {
        self.refusals().get(&app).is_some_and(|at| clock::now().since(*at) < REFUSAL_COUNTS_FOR)
    }

    /// Waits until the app has refused a connection since the last call.
    pub(crate) async fn refusal(&self) {
        self.refused.notified().await;
    }

    fn refusals(&self) -> MutexGuard<'_, HashMap<SocketAddr, Moment>> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
