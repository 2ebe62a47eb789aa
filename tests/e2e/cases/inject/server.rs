//! The Go server of tests/programs/apps, with ordinary manifests and an entrypoint that works only once in a container.

use std::os::unix::fs::PermissionsExt;
use std::sync::Once;

use super::shell::{APP, Shell};
use crate::cases::proxy::servers::{Server, post};
use crate::cluster::{Cluster, copy_with_libraries, image, package, which};
use crate::pooled_client::Client;
use crate::release::LONG;
use test_support::fixed_rate::FixedRate;
use test_support::root_files::copy;
use test_support::wait::eventually;

/// Requests a second.
const RATE: u64 = 20;

/// Imports the server's image on first use.
pub fn import_image(cluster: &Cluster) {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| import(cluster));
}

/// Writes `app.yaml` for this revision, and imports its image.
pub fn write_manifests(shell: &Shell<'_>, revision: &str) {
    import_image(shell.release.cluster);
    let manifests = include_str!("server.yaml").replace("revision: first", &format!("revision: {revision}"));
    shell.directory.write("app.yaml", &manifests);
}

/// Waits until the app answers its Service, and starts callers that never retry.
pub fn callers(shell: &Shell<'_>) -> FixedRate {
    let client = Client::new(&shell.release.service_named(APP), LONG);
    eventually("the app answers its Service", LONG, || client.get("/").ok());
    let callers = client.at_fixed_rate(RATE, post);
    callers.wait_served();
    callers
}

fn import(cluster: &Cluster) {
    let root = cluster.root().join("once-image");
    Server::Go.install(&root);
    for program in ["sh", "ln"] {
        copy_with_libraries(&which(program), &root, &format!("bin/{program}"));
    }
    copy(&package().join("tests/e2e/cases/inject/once.sh"), &root.join("entrypoint.sh"));
    std::fs::create_dir(root.join("tmp")).expect("a writable directory");
    std::fs::set_permissions(root.join("tmp"), PermissionsExt::from_mode(0o1777)).expect("the directory is ours");
    image("localhost/once:1", &root, "/entrypoint.sh");
}
