//! Reports each stall of the app's named work in the log, and to `status` and `doctor`.

use std::time::Duration;

use tracing::{info, warn};

use crate::clock::millis;
use crate::driver::watch::Watch;
use crate::named_work::{NamedWork, WorkStatus};
use crate::replica::app_findings::SharedFindings;
use crate::util::backoff::sleep;

/// A stall begins without a request, so only a timer can notice it.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Follows the work forever. It sets no timer until the app has named some.
pub(crate) async fn report(work: NamedWork, watch: Watch, findings: SharedFindings) {
    work.first_name().await;

    loop {
        let (leadership, now) = watch.snapshot();
        let statuses = work.statuses(&leadership, now);
        let before = findings.current();
        for status in &statuses {
            log_change(status, before.stalled_work.contains(&status.name));
        }

        let stalled = Vec::from_iter(statuses.into_iter().filter(WorkStatus::is_stalled).map(|status| status.name));
        if stalled != before.stalled_work {
            findings.update(|app| app.stalled_work = stalled);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

fn log_change(status: &WorkStatus, was_stalled: bool) {
    let work = &status.name;
    if status.is_stalled() && !was_stalled {
        let hint = "no other replica does this work: see docs/runbooks/RedleaderWorkStalled.md";
        warn!(work, limit_ms = millis(status.stalls_after), hint, "work stalled");
    } else if was_stalled && !status.is_stalled() && status.silence.is_some() {
        info!(work, "work no longer stalled");
    }
}
