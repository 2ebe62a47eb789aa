//! Runs a subcommand of redleader to its end.

use std::path::Path;
use std::process::Command;

use crate::{Output, SOON, binary, run};

/// Runs the tested binary with these arguments and further environment variables.
pub fn redleader(words: &[&str], env: &[(&str, &str)]) -> Output {
    redleader_at(&binary(), words, env)
}

/// Runs another binary in the same way, such as that of the last release.
pub fn redleader_at(binary: &Path, words: &[&str], env: &[(&str, &str)]) -> Output {
    let mut command = Command::new(binary);
    // The tests may themselves run in a pod.
    for variable in ["POD_NAME", "POD_NAMESPACE", "POD_UID", "KUBERNETES_SERVICE_HOST"] {
        command.env_remove(variable);
    }
    command.args(words).envs(env.iter().copied());
    run("redleader", command, SOON)
}
