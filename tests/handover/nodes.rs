//! The Redis nodes of a test, and the lock on them.

use test_support::Servers;

/// Returns a lock name for this test process, because replicas with one lock and identity share an instance lock.
pub fn lock() -> String {
    format!("job-{}", std::process::id())
}

/// Starts three Redis nodes whose marker says that they have known the lock for a long time. They have granted
/// nothing, so this is safe, and it saves each test the quarantine before its first election.
pub fn start_nodes() -> Servers {
    let nodes = Servers::start(3);
    let state = format!("{{{}}}:redleader", lock());
    for node in nodes.iter() {
        let info = node.cli(&["INFO", "server"]).text();
        let run = info.lines().find_map(|line| line.strip_prefix("run_id:")).expect("INFO has the run ID");
        node.cli(&["HSET", &state, "run", run, "promoted", "-", "born", "1", "v", "1"]);
    }
    nodes
}
