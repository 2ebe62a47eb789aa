//! A collector of a namespace's complete container logs, including those of deleted pods.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use test_support::Repeated;
use test_support::executions::{self, Execution};

/// Interval between scans for new logs. It is shorter than the time that any container needs to become leader.
const INTERVAL: Duration = Duration::from_millis(50);

/// A running collector.
pub struct ContainerLogs(Repeated<BTreeMap<PathBuf, File>>);

/// The output of one run of a container.
pub struct ContainerLog {
    /// The pod's name.
    pub pod: String,
    /// The lines of both output streams.
    pub lines: Vec<String>,
}

impl ContainerLog {
    /// Returns the requests that a server in `tests/programs/apps` has logged. A process wrapper writes to the same
    /// log.
    pub fn executions(&self) -> Vec<Execution> {
        let lines = self.lines.iter().filter(|line| line.starts_with("start ") || line.starts_with("end "));
        executions::parse(&self.pod, lines)
    }
}

impl ContainerLogs {
    /// Starts collecting the logs of containers with this name in this namespace.
    pub fn start(cluster: &Cluster, namespace: &str, container: &str) -> Self {
        let places = ["node1", "node2"].map(|node| cluster.root().join(node).join("pods"));
        let (of, container) = (format!("{namespace}_"), container.to_owned());
        Self(Repeated::start(INTERVAL, move |logs: &mut BTreeMap<PathBuf, File>| {
            places.iter().for_each(|place| open_new(logs, place, &of, &container));
        }))
    }

    /// Stops collecting, and reads the logs.
    pub fn finish(self) -> Vec<ContainerLog> {
        self.0.finish().into_iter().map(|(path, file)| read(&path, file)).collect()
    }
}

/// Opens new logs at NAMESPACE_POD_UID/CONTAINER/N.log. An open file stays readable after its pod is deleted.
fn open_new(logs: &mut BTreeMap<PathBuf, File>, place: &Path, of: &str, container: &str) {
    let Ok(pods) = std::fs::read_dir(place) else { return };
    for pod in pods.flatten().filter(|pod| pod.file_name().to_string_lossy().starts_with(of)) {
        let Ok(files) = std::fs::read_dir(pod.path().join(container)) else { continue };
        for path in files.flatten().map(|file| file.path()) {
            if !logs.contains_key(&path)
                && let Ok(file) = File::open(&path)
            {
                logs.insert(path, file);
            }
        }
    }
}

/// Reads a log, without the time, stream and flag that the runtime puts before each line.
fn read(path: &Path, mut file: File) -> ContainerLog {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).unwrap_or_else(|err| panic!("{}: {err}", path.display()));
    let text = String::from_utf8_lossy(&bytes);
    let pod = path.ancestors().nth(2).and_then(|pod| pod.file_name()).expect("a log is in a pod's directory");
    let pod = pod.to_string_lossy().split('_').nth(1).unwrap_or_default().to_owned();
    ContainerLog { pod, lines: text.lines().filter_map(|line| line.splitn(4, ' ').nth(3)).map(str::to_owned).collect() }
}
