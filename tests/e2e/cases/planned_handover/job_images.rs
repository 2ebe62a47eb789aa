//! The images of the apps with Spring Boot and with the frameworks for Node.js.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::{Cluster, image, must_succeed, set_up};
use test_support::job_clients::JVM_FLAGS;
use test_support::root_files::{copy, copy_libraries};
use test_support::{cache, quoted};

/// Builds the apps while a registry is reachable.
pub fn install() {
    set_up(&["--frameworks"]);
}

/// Imports an image of tests/programs/java-spring for each name and its arguments.
pub fn spring(cluster: &Cluster, case: &str, images: &[(String, String)]) {
    let built = cache().join("java-spring");
    let root = root_with(cluster, case, &built, "app runtime");
    for program in ["bin/java", "lib/server/libjvm.so"] {
        copy_libraries(&built.join("runtime").join(program), &root);
    }

    for (name, arguments) in images {
        image(name, &root, &format!("/runtime/bin/java {} -jar /app/app.jar {arguments}", JVM_FLAGS.join(" ")));
    }
}

/// Imports an image of a program in tests/programs/node-frameworks.
pub fn node(cluster: &Cluster, case: &str, name: &str, program: &str) {
    let root = root_with(cluster, case, &cache().join("node-frameworks"), "dist node_modules package.json");
    let found = Command::new("node").args(["--print", "process.execPath"]).output();
    let node = PathBuf::from(must_succeed("node", found.expect("node runs")).trim());
    copy(&node, &root.join("bin/node"));
    copy_libraries(&node, &root);

    image(name, &root, &format!("/bin/node /dist/{program}.js"));
}

/// Returns a new root file system with these entries of a directory, and with a writable /tmp.
fn root_with(cluster: &Cluster, case: &str, directory: &Path, entries: &str) -> PathBuf {
    let root = cluster.root().join(format!("{case}-image"));
    let script = format!("rm -rf {0} && mkdir -p {0}/tmp && chmod 1777 {0}/tmp && cp -r {entries} {0}", quoted(&root));
    must_succeed("cp", Command::new("sh").args(["-c", &script]).current_dir(directory).output().expect("sh runs"));
    root
}
