//! Watches a single object, and restarts the watch whenever it ends.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tracing::debug;

use super::client::{Api, Objects};
use super::failure::{Failure, within};
use crate::util::backoff::{Backoff, sleep, spread};
use redleader_core::api_code::Code;

/// The nominal duration of a watch. Each new watch starts with the full object, which acts as a periodic resync. A
/// silently dropped connection is detected by then, or earlier if another request times out or shows a newer state.
const WATCH_PERIOD: Duration = Duration::from_secs(600);
/// The extra time that the server gets to end a watch before the client times out.
const WATCH_OVERRUN: Duration = Duration::from_secs(10);
/// The pause after a watch that ended as planned.
const PAUSE: Duration = Duration::from_secs(1);
/// The maximum backoff after failures. Without a watch, everything still works, but external changes are noticed late.
const MAX_PAUSE: Duration = Duration::from_secs(8);
/// The maximum backoff after a 403.
const MAX_PAUSE_WITHOUT_PERMISSIONS: Duration = Duration::from_secs(300);

/// Calls `on_change` with each state of an object, or with `None` when it is deleted. Its second argument is the state
/// that was directly replaced, if the same watch has shown it. Never returns.
pub(crate) async fn keep_watching(
    api: &Api,
    objects: &Objects<'_>,
    name: &str,
    on_change: impl Fn(Option<Value>, Option<Value>) -> serde_json::Result<()>,
) {
    let mut backoff = Backoff::new(PAUSE * 2);
    let mut pause = PAUSE;
    let mut reconnects = api.reconnects();

    loop {
        reconnects.mark_unchanged();
        tokio::select! {
            ended = watch_once(objects, name, &on_change) => match ended {
                Ok(()) => {
                    backoff.reset();
                    pause = PAUSE;
                }
                Err(failure) => {
                    debug!(reason = %failure, "a watch has ended");
                    let is_forbidden = failure.code == Code::Forbidden;
                    pause = backoff.pause(if is_forbidden { MAX_PAUSE_WITHOUT_PERMISSIONS } else { MAX_PAUSE });
                }
            },
            // The watch's connection may be dead.
            _ = reconnects.changed() => {}
        }

        sleep(spread(pause, 0.5)).await;
    }
}

/// Runs one watch, which starts with the full object and lasts until the server ends it.
async fn watch_once(
    objects: &Objects<'_>,
    name: &str,
    on_change: &impl Fn(Option<Value>, Option<Value>) -> serde_json::Result<()>,
) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Event {
        #[serde(rename = "type")]
        kind: String,
        object: Value,
    }

    // Add ±25% jitter, so that the replicas' watches do not all restart at once.
    let period = spread(WATCH_PERIOD * 5 / 4, 0.6);
    let mut lines = objects.watch(name, period).await?;
    let watch = lines.name.clone();

    let read = async {
        let mut last = None;
        while let Some(line) = lines.next().await? {
            let parse_error = |what, err| Failure::new(Code::Other, format!("{watch}: not {what}: {err}"));
            let event: Event = serde_json::from_slice(&line).map_err(|err| parse_error("an event", err))?;
            let object = match event.kind.as_str() {
                "ADDED" | "MODIFIED" => Some(event.object),
                "DELETED" => None,
                // The server no longer has the history for this watch. The next watch starts with the full object.
                "ERROR" => return Err(Failure::new(Code::Other, format!("{watch}: {}", event.object))),
                _ => continue,
            };

            let previous = std::mem::replace(&mut last, object.clone());
            on_change(object, previous).map_err(|err| parse_error("the expected object", err))?;
        }
        Ok(())
    };

    within(period + WATCH_OVERRUN, &watch, read).await
}
