//! `demo`: runs an election with three replicas on three Redis nodes, and shows how it handles failures.
//!
//! Nothing is simulated: the replicas are `redleader run` processes, and the Redis nodes are real servers. Each fact is
//! printed only after a replica has logged or reported it. Every wait has a timeout, after which the demo exits with 1.
//!
//! The demo cleans up after itself. Its Redis nodes write no files, every process dies with this one
//! ([`crate::program::commands::die_with_parent`]), and it deletes the lock's keys from Redis nodes that the user
//! provided.

mod error;
mod load;
mod logs;
mod ports;
mod processes;
mod scenario;
mod screen;

use std::pin::pin;
use std::time::Duration;

use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::clock;
use crate::program::commands::CommandOutput;
use crate::program::config::{DemoConfig, Output};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use crate::program::output::log;

use error::DemoError;
use processes::Processes;
use scenario::Scenario;
use screen::Screen;

/// The number of times that the demo starts again because one of its ports was taken.
const MAX_RESTARTS: u32 = 2;

/// Runs the demo. The exit code is 1 if any step fails.
pub async fn demo(config: DemoConfig) -> CommandOutput {
    let mut interrupted = pin!(interrupted());
    let mut restarts_left = MAX_RESTARTS;
    loop {
        let began = clock::now();
        let mut screen = Screen::new(config.plain, config.output);
        let mut processes = match Processes::new(&config) {
            Ok(processes) => processes,
            Err(error) => return end(ExitCode::Degraded, config.output, &[format!("demo: {error}")]),
        };

        let shown = tokio::select! {
            biased;
            reason = &mut interrupted => {
                restarts_left = 0;
                Err(DemoError(reason.to_owned()))
            }
            shown = Scenario::new(&mut processes, &mut screen).run() => shown,
        };
        let took = clock::now().since(began);
        let ended = processes.end().await;
        screen.clear();

        match shown {
            // Every replica has the ports of the Redis nodes, so a single process cannot move to another one.
            Err(error) if processes.has_lost_a_port() && ended.is_ok() && restarts_left > 0 => {
                log::print(format_args!("demo: a port was taken, so the demo starts again ({error})"));
                restarts_left -= 1;
            }
            Ok(()) | Err(_) => return conclude(shown, ended, took, config.output),
        }
    }
}

/// Describes the results of the scenario and of the clean-up.
fn conclude(
    shown: Result<(), DemoError>,
    ended: Result<(), DemoError>,
    took: Duration,
    output: Output,
) -> CommandOutput {
    let cleanup = match &ended {
        Ok(()) => "All processes of the demo have exited, and nothing is left behind.".to_owned(),
        Err(error) => format!("The clean-up failed: {error}"),
    };
    let (code, lines) = match (shown, ended) {
        (Ok(()), Ok(())) => {
            (ExitCode::Success, vec![format!("   {cleanup}"), format!("   The demo took {:.1} s.", took.as_secs_f64())])
        }
        (Ok(()), Err(_)) => (ExitCode::Degraded, vec![format!("demo: {cleanup}")]),
        (Err(error), _) => (ExitCode::Degraded, vec![format!("demo: {error}"), cleanup]),
    };
    end(code, output, &lines)
}

fn end(code: ExitCode, output: Output, lines: &[String]) -> CommandOutput {
    if output == Output::Text {
        return CommandOutput::result(code, Lines::from_iter(lines));
    }
    let message = lines.iter().map(|line| line.trim_start()).collect::<Vec<_>>().join(" ");
    CommandOutput::answer(code, output, &message, json!({"well": code == ExitCode::Success}))
}

/// Waits for a signal that ends the demo.
async fn interrupted() -> &'static str {
    let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()), signal(SignalKind::hangup()));
    let (Ok(mut interrupt), Ok(mut terminate), Ok(mut hangup)) = signals else {
        return "cannot handle signals";
    };
    tokio::select! {
        _ = interrupt.recv() => "stopped by SIGINT",
        _ = terminate.recv() => "stopped by SIGTERM",
        _ = hangup.recv() => "stopped by SIGHUP",
    }
}
