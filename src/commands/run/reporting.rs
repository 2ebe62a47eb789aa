//! The background tasks of a replica: app health checks, publishing to Kubernetes, and the leadership file.

use crate::app_health;
use crate::app_health::proxied::AppMonitor;
use crate::config::Config;
use crate::http::Endpoints;
use crate::kubernetes::Publishing;
use crate::leadership_file::LeadershipFile;
use crate::proxy::Proxy;

/// The handles of the tasks that report leadership. No background task can terminate or block the process.
pub(super) struct Reporting {
    publishing: Option<Publishing>,
    file: Option<LeadershipFile>,
}

impl Reporting {
    /// Starts the app's health checks and the leadership file's task. Must be called inside a tokio runtime.
    pub(super) fn start(
        publishing: Option<Publishing>,
        config: &Config,
        proxy: Option<&Proxy>,
        endpoints: &Endpoints,
    ) -> Self {
        let Endpoints { watch, metrics, reporter, requests, .. } = endpoints;
        let pod = publishing.as_ref().map(Publishing::own_pod).unwrap_or_default();
        if let Some(ready) = config.app_ready.clone() {
            let has_command = !config.work.command.is_empty();
            tokio::spawn(app_health::watch(ready, requests.clone(), watch.clone(), pod.clone(), has_command));
        }
        if let Some((app, proxy)) = config.proxied_app.clone().zip(proxy) {
            tokio::spawn(AppMonitor::new(app, proxy.gate(), watch.clone(), requests.clone(), pod).run());
        }
        let start_file = |path| LeadershipFile::start(path, watch.clone(), reporter.clone(), metrics.clone());
        let file = config.leadership_file.clone().map(start_file);
        Self { publishing, file }
    }

    /// Reports the end of leadership, with a timeout.
    pub(super) async fn finish(self) {
        if let Some(publishing) = self.publishing {
            publishing.finish().await;
        }
        if let Some(file) = self.file {
            file.finish().await;
        }
    }
}
