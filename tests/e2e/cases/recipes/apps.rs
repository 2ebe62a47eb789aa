//! The applications of the recipes: their images, their data, and a write to each.
//!
//! The tests pull no image, so each image has the packaged program at the path that the upstream image uses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;

use crate::cluster::{Cluster, copy_with_libraries, image, must_succeed, script, which};
use crate::pooled_client::Client;
use crate::release::{Release, remaining_problems};
use test_support::root_files::copy;

/// A flag for every Pushgateway under load. Its consistency check makes the cost of a push linear in the number of
/// stored metrics, so on a slow host the writers would use all CPUs. Without the check, it acknowledges a push once
/// that is queued, and empties the queue before it saves its metrics at a stop.
pub const CHEAP_PUSHES: &str = "--push.disable-consistency-check";

/// An application that has a values file in examples/apps.
#[derive(Clone, Copy)]
pub enum App {
    Pushgateway,
    NodeRed,
    Gitea,
}

/// The means to write to an installed application, and to list what it has stored.
#[derive(Clone)]
pub struct Store {
    app: App,
    /// The API token, which only Gitea needs.
    token: String,
}

impl App {
    /// Returns the name of the values file, which also begins the name of its claim.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pushgateway => "pushgateway",
            Self::NodeRed => "node-red",
            Self::Gitea => "gitea",
        }
    }

    /// Installs Node-RED or Gitea once, and returns its directory. Pushgateway comes with the cluster's tools.
    pub fn install(self) -> PathBuf {
        PathBuf::from(script("recipe-app", &[self.name()]).trim())
    }

    /// Returns the image's name, and imports the image on first use.
    pub fn image(self, cluster: &Cluster) -> String {
        static IMPORTED: [Once; 3] = [Once::new(), Once::new(), Once::new()];
        let reference = format!("localhost/{}:1", self.name());
        IMPORTED[self as usize].call_once(|| {
            let root = cluster.root().join(format!("{}-image", self.name()));
            for program in ["sh", "sleep"] {
                copy_with_libraries(&which(program), &root, &format!("bin/{program}"));
            }
            self.add_program(&root);
            image(&reference, &root, self.entrypoint());
            std::fs::remove_dir_all(&root).expect("the directory is ours");
        });
        reference
    }

    fn entrypoint(self) -> &'static str {
        match self {
            Self::Pushgateway => "/bin/pushgateway",
            Self::NodeRed => "/bin/dumb-init",
            Self::Gitea => "/app/gitea/gitea",
        }
    }

    fn add_program(self, root: &Path) {
        match self {
            Self::Pushgateway => {
                copy_with_libraries(&which("prometheus-pushgateway"), root, "bin/pushgateway");
                let assets = "usr/share/prometheus/pushgateway/template.html";
                copy(&Path::new("/").join(assets), &root.join(assets));
            }
            Self::NodeRed => {
                let installed = self.install();
                copy_with_libraries(&installed.join("bin/node"), root, "usr/local/bin/node");
                copy_with_libraries(&which("dumb-init"), root, "bin/dumb-init");
                // conda-forge's programs search for their libraries relative to their own path.
                let libraries = installed.join("lib");
                std::os::unix::fs::symlink(libraries, root.join("usr/local/lib")).expect("a writable directory");
                std::fs::create_dir_all(root.join("usr/src")).expect("a writable directory");
                let mut cp = Command::new("cp");
                cp.arg("-r").arg(installed.join("app")).arg(root.join("usr/src/node-red"));
                must_succeed("cp", cp.output().expect("cp is there"));
            }
            Self::Gitea => {
                copy_with_libraries(&self.install().join("bin/gitea"), root, "app/gitea/gitea");
                copy_with_libraries(&which("git"), root, "bin/git");
                std::fs::create_dir_all(root.join("etc")).expect("a writable directory");
                let user = "git:x:1000:1000::/var/lib/gitea/git:/bin/sh\n";
                std::fs::write(root.join("etc/passwd"), user).expect("a writable directory");
            }
        }
    }

    /// Puts the files of an existing installation on the volume.
    pub fn seed(self, volume: &Path) {
        let (name, content) = match self {
            Self::Pushgateway => return,
            Self::NodeRed => ("flows.json", include_str!("flows.json")),
            Self::Gitea => ("app.ini", include_str!("app.ini")),
        };
        std::fs::write(volume.join(name), content).expect("a writable volume");
        std::os::unix::fs::chown(volume.join(name), Some(1000), None).expect("the tests run as root");
    }

    /// Prepares a running application for writes.
    pub fn open(self, release: &Release<'_>, leader: &str, client: &Client) -> Store {
        let Self::Gitea = self else { return Store { app: self, token: String::new() } };
        let command = "/app/gitea/gitea --work-path /var/lib/gitea --config /var/lib/gitea/app.ini admin user create \
                       --admin --username tester --email tester@example.com --random-password --access-token";
        let report = must_succeed("gitea", release.exec(leader, "app", &command.split(' ').collect::<Vec<_>>()));
        let token = report.lines().find(|line| line.starts_with("Access token")).and_then(|it| it.rsplit(' ').next());
        let store = Store { app: self, token: token.unwrap_or_else(|| panic!("no token in {report}")).to_owned() };
        store.post_json(client, "/api/v1/orgs", r#"{"username": "shop"}"#).expect("Gitea creates an organization");
        store
    }
}

impl Store {
    /// Stores the name `write_ID`: as a metric, a key of the flow's context, or a label.
    pub fn write(&self, client: &Client, id: u64) -> Result<(), String> {
        let answer = match self.app {
            App::Pushgateway => client.post("/metrics/job/test", &[], &format!("write_{id} 1\n")),
            App::NodeRed => client.post(&format!("/writes/{id}"), &[], ""),
            App::Gitea => {
                let label = format!(r#"{{"name": "write_{id}", "color": "00aabb"}}"#);
                self.post_json(client, "/api/v1/orgs/shop/labels", &label)
            }
        };
        answer.map(drop)
    }

    /// Returns the acknowledged writes that the application has not stored. The latest ones may still be in its queue.
    pub fn lost(&self, client: &Client, acknowledged: &[u64]) -> Vec<u64> {
        remaining_problems(|| {
            let written = self.written(client);
            acknowledged.iter().copied().filter(|id| !written.contains(id)).collect()
        })
    }

    /// Returns the IDs of all stored writes.
    fn written(&self, client: &Client) -> BTreeSet<u64> {
        let path = match self.app {
            App::Pushgateway => "/metrics",
            App::NodeRed => "/writes",
            App::Gitea => "/api/v1/orgs/shop/labels?page=1&limit=100000",
        };
        let listing = client.get(path).expect("the app lists its data");
        let id = |rest: &str| rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok();
        listing.split("write_").skip(1).filter_map(id).collect()
    }

    fn post_json(&self, client: &Client, path: &str, body: &str) -> Result<String, String> {
        let authorization = format!("token {}", self.token);
        client.post(path, &[("Authorization", &authorization), ("Content-Type", "application/json")], body)
    }
}
