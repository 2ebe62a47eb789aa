//! The sources and charts of a release, from the history of this checkout.

use std::path::PathBuf;

use crate::case::not_run;
use test_support::Released;

/// Returns the sources of a release, or skips the case.
pub fn root_of(released: Released) -> PathBuf {
    released.sources().unwrap_or_else(|| not_run("with the history of the last release: git fetch --unshallow"))
}

/// Returns the chart of a release, or skips the case.
pub fn chart_of(released: Released) -> PathBuf {
    root_of(released).join("charts/redleader")
}

/// Returns the chart value that selects this redleader image.
pub fn tag(image: &str) -> String {
    format!("image.tag={}", image.split_once(':').expect("the image has a tag").1)
}
