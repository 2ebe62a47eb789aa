//! The image that the charts and manifests of a release name. scripts/release/try-push also pushes and pulls them.

use std::process::Command;

use crate::compatibility::{MAIN, render};
use test_support::{LONG, Output, TempDir, run};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn pack(registry: &str, directory: &TempDir) -> Output {
    let mut command = Command::new("scripts/release/manifests");
    command.arg(directory.path()).env("REGISTRY", registry);
    run("manifests", command, LONG)
}

#[test]
#[ignore = "needs checkout, helm"]
fn packed_charts_and_manifests_name_the_pushed_image() {
    let dist = TempDir::new();
    let packed = pack("registry.example:5000/owner", &dist);
    assert_eq!(packed.code, 0, "{packed:?}");

    let pushed = "registry.example:5000/owner/redleader";
    for name in ["redleader", "redleader-injector"] {
        let chart = dist.join(&format!("{name}-{VERSION}.tgz")).display().to_string();
        for (values, repository) in [
            ("ttl=8s", pushed),
            ("image.repository=null", pushed),
            ("global.imageRegistry=mirror.example", "mirror.example/redleader"),
            ("global.imageRegistry=mirror.example,image.repository=own.example/r", "own.example/r"),
            ("image.repository=redleader", "redleader"),
        ] {
            let manifest = render(&chart, &["mode=label,redis.addresses={a}", values]).unwrap();
            assert!(manifest.contains(&format!("\"{repository}:{VERSION}")), "{name}, {values}: {manifest}");
        }
    }
    assert!(render(MAIN, &["ttl=8s"]).unwrap().contains(&format!("\"redleader:{VERSION}\"")));

    let mut tar = Command::new("tar");
    tar.arg("-xOf").arg(dist.join(&format!("redleader-{VERSION}-kustomize.tar.gz")));
    let text = run("tar", tar, LONG).stdout;
    assert!(text.contains(&format!("image: {pushed}:{VERSION}")) && !text.contains("image: redleader:"));
}

#[test]
#[ignore = "needs checkout"]
fn a_registry_that_no_image_can_name_is_rejected() {
    for registry in ["https://registry.example", "registry.example/Owner", "registry.example/"] {
        assert!(pack(registry, &TempDir::new()).stderr.starts_with("REGISTRY must be"), "{registry}");
    }
}
