//! Images and releases of the servers in tests/programs/apps.

use std::path::Path;
use std::sync::Once;

use serde_json::Value;

use crate::caller::get;
use crate::cluster::{
    Cluster, copy_libraries_of_last_release, copy_with_libraries, image, must_succeed, package, which,
};
use crate::pod::{address, name, role};
use crate::pooled_client::Client;
use crate::release::{LONG, Release};
use test_support::go_build;
use test_support::root_files::copy;
use test_support::wait::eventually;

/// An HTTP server that is unaware of redleader, and exits at once on SIGTERM.
#[derive(Clone, Copy)]
pub enum Server {
    Go,
    NodeJs,
}

impl Server {
    pub fn name(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::NodeJs => "nodejs",
        }
    }

    /// Prepares a release of this server, and imports its image on first use.
    pub fn release<'a>(self, cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
        static IMPORTED: [Once; 2] = [Once::new(), Once::new()];
        let reference = format!("localhost/{}:1", self.name());
        IMPORTED[self as usize].call_once(|| {
            let root = cluster.root().join(format!("{}-image", self.name()));
            self.install(&root);
            image(&reference, &root, "/server");
        });
        let command = match self {
            Self::Go => "app.command={/server}",
            Self::NodeJs => "app.command={/server,/server.mjs}",
        };
        Release::new(cluster, name, &[&[&format!("app.image={reference}"), command], values].concat())
    }

    /// Installs the server in a root file system, as `/server`.
    pub fn install(self, root: &Path) {
        let sources = package().join("tests/programs/apps");
        match self {
            Self::Go => {
                build_go("server.go", &root.join("server"));
                copy_libraries_of_last_release(root);
            }
            Self::NodeJs => {
                copy_with_libraries(&which("node"), root, "server");
                copy(&sources.join("server.mjs"), &root.join("server.mjs"));
            }
        }
    }
}

/// Builds a static binary from a file in tests/programs/apps.
pub fn build_go(file: &str, binary: &Path) {
    let mut go = go_build();
    go.arg("-o").arg(binary).arg(package().join("tests/programs/apps").join(file));
    must_succeed("go build", go.output().expect("go is there"));
}

/// Returns the leader's pod if these replicas are all that exist, each is Ready, and only the leader has the label.
pub fn settled_leader(release: &Release<'_>, replicas: usize) -> Option<Value> {
    let (pods, leader) = (release.all_pods(), release.leading()?);
    let labelled: Vec<String> = pods.iter().filter(|pod| role(pod) == Some("leader")).map(name).collect();
    (pods.len() == replicas && release.ready().len() == replicas && labelled == [name(&leader)]).then_some(leader)
}

/// Waits until there is a [`settled_leader`] whose server answers, and returns its name.
#[track_caller]
pub fn steady(release: &Release<'_>, replicas: usize) -> String {
    eventually("the release is steady", LONG, || {
        let leader = settled_leader(release, replicas)?;
        let answers = |to: &str| get(to, "/").is_some_and(|(status, _)| status == 200);
        (answers(&format!("{}:8080", address(&leader))) && answers(&release.service())).then(|| name(&leader))
    })
}

/// Sends a request that the server logs, and on which it works for up to 40 ms.
pub fn post(client: &Client, id: u64) -> Result<(), String> {
    let answer = client.post(&format!("/?id={id}&ms={}", id * 7 % 40), &[], "x")?;
    if answer == format!("{id} 1") { Ok(()) } else { Err(format!("wrong answer: {answer}")) }
}
