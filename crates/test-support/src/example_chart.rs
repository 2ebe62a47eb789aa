//! The example chart, ready to render.

use std::process::Command;

use crate::{TempDir, repository};

/// Copies the example chart and adds the library chart to it, so that Helm writes nothing into the repository.
pub fn example_chart() -> TempDir {
    const COPY: &str =
        r#"cp -r examples/chart/. "$0" && mkdir -p "$0/charts" && cp -r charts/redleader-lib "$0/charts""#;
    let chart = TempDir::new();

    let status = Command::new("sh").args(["-c", COPY]).arg(chart.path()).current_dir(repository()).status().unwrap();
    assert!(status.success(), "cannot copy the example chart: {status}");

    chart
}
