//! Rejects other systems than Linux at the start of a build, instead of with unresolved imports at its end.

#![allow(clippy::disallowed_methods, reason = "Cargo passes the target in an environment variable")]

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=redleader runs only on Linux: on this system, follow docs/getting-started/kubernetes.md, \
             which uses kind"
        );
    }
}
