//! `label-leader`: labels the leader's pod in a Helm release whose pods do not publish the label yet. A Helm hook runs
//! it.

use std::time::Duration;

use serde_json::json;

use crate::api_server::Api;
use crate::clock;
use crate::program::commands::{CommandOutput, rbac};
use crate::program::config::LabelLeaderConfig;
use crate::program::kubernetes::FirstLabel;
use crate::program::output::exit::ExitCode;
use crate::util::backoff::sleep;

/// The retry interval.
const PERIOD: Duration = Duration::from_millis(500);

/// Labels the only Ready pod. Retries until the timeout while the leader is unclear or the API request fails.
pub async fn label_leader(config: LabelLeaderConfig) -> CommandOutput {
    let LabelLeaderConfig { selector, timeout, cluster, output } = config;
    let api = match Api::connect(&cluster) {
        Ok(api) => api,
        Err(error) => return CommandOutput::error(ExitCode::Refused, error.to_string()),
    };
    if let Some(missing) = rbac::still_missing(async || selector.missing_permissions(&api).await).await {
        return CommandOutput::error(ExitCode::Refused, missing);
    }

    let answer = |message: String, pod: Option<String>| {
        CommandOutput::answer(ExitCode::Success, output, &message, json!({"pod": pod}))
    };
    let nothing_to_do = |reason: &str| answer(format!("nothing to do: {reason}"), None);

    let deadline = clock::now() + timeout;
    loop {
        let (is_final, output) = match selector.label_leader(&api).await {
            Ok(FirstLabel::Set(pod)) => (true, answer(format!("labelled {pod}"), Some(pod))),
            Ok(FirstLabel::NotNeeded(reason)) => (true, nothing_to_do(&reason)),
            Ok(FirstLabel::Unclear(reason)) => (false, nothing_to_do(&reason)),
            Err(failure) => (false, CommandOutput::error(ExitCode::Refused, failure.to_string())),
        };
        if is_final || clock::now() >= deadline {
            return output;
        }
        sleep(PERIOD).await;
    }
}
