//! The background tasks of a replica: publishing to Kubernetes, and the leadership file.

use crate::program::config::Config;
use crate::program::http::Endpoints;
use crate::program::kubernetes::Publishing;
use crate::program::leadership_file::LeadershipFile;

/// The handles of the tasks that report leadership. No background task can terminate or block the process.
pub(super) struct Reporting {
    publishing: Option<Publishing>,
    file: Option<LeadershipFile>,
}

impl Reporting {
    /// Starts the leadership file's task. Must be called inside a tokio runtime.
    pub(super) fn start(publishing: Option<Publishing>, config: &Config, endpoints: &Endpoints) -> Self {
        let file = config.leadership_file.clone().map(|path| LeadershipFile::start(path, endpoints.clone()));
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
