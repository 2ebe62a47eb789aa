//! The image of the app in probed.go.

use std::sync::Once;

use crate::cluster::{Cluster, image, must_succeed, package};
use crate::release::Release;
use test_support::go_build;

const IMAGE: &str = "localhost/probed:1";

/// Prepares a release that wraps the app, and imports its image on first use.
pub fn release<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let root = cluster.root().join("probed-image");
        let mut go = go_build();
        go.arg("-o").arg(root.join("probed"));
        go.arg(package().join("tests/e2e/cases/wrapped_probes/probed.go"));
        must_succeed("go build", go.output().expect("go is there"));
        image(IMAGE, &root, "/probed");
    });
    let own = format!("app.image={IMAGE},app.command={{/probed}},app.port=8080,wrap.enabled=true");
    Release::new(cluster, name, &[&[own.as_str()], values].concat())
}
