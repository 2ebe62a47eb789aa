//! Reaps the orphans that this process adopts as a subreaper or as PID 1 of a container.

use std::collections::HashSet;
use std::io;
use std::time::Duration;

use rustix::process::Pid;
use tokio::signal::unix::{SignalKind, signal};

use super::descendants;
use crate::clock::{self, BootTimer};

/// The time after which a zombie counts as an orphan. The code that starts a process reaps it much sooner.
const ORPHANED_AFTER: Duration = Duration::from_millis(300);

/// Reaps orphans until the process exits. It cannot use `waitpid(-1)`, which would steal the exit status of processes
/// that other code waits for.
pub(super) async fn reap() -> io::Result<()> {
    let mut ended = signal(SignalKind::child())?;
    let timer = BootTimer::new()?;
    let mut last: HashSet<Pid> = HashSet::new();
    while ended.recv().await.is_some() {
        loop {
            timer.arm(clock::now() + ORPHANED_AFTER)?;
            timer.fired().await?;
            let zombies: HashSet<Pid> = descendants::own_zombies().into_iter().collect();
            zombies.intersection(&last).copied().for_each(descendants::reap_one);
            last = zombies.difference(&last).copied().collect();
            if last.is_empty() {
                break;
            }
        }
    }
    Ok(())
}
