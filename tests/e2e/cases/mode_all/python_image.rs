//! The image of a Python app, to which the manual's command and Dockerfile lines add the client.

use crate::cluster::{package, script};
use test_support::TempDir;
use test_support::markdown::code_block;
use test_support::python_client::run_pip;

const PAGE: &str = "docs/reference/python.md";
const HEADING: &str = "Adding it to an image";

/// Builds an image of the files in `site` with these libraries, and returns the path of its archive.
pub fn build(image: &str, site: &TempDir, libraries: &[&str]) -> String {
    let build = code_block(PAGE, HEADING, "sh").replace("../my-app", &site.path().to_string_lossy());
    // The image is cached by its files, so the wheel must not depend on the time.
    run_pip(package(), &format!("export SOURCE_DATE_EPOCH=1800000000\n{build}"));

    let all = include_str!("../../../programs/web/requirements.txt").lines();
    let needed = all.filter(|line| line.split_once("==").is_some_and(|(name, _)| libraries.contains(&name)));
    site.write("requirements.txt", &Vec::from_iter(needed).join("\n"));

    let dockerfile = include_str!("Dockerfile").replace("# CLIENT\n", &code_block(PAGE, HEADING, "dockerfile"));
    site.write("Dockerfile", &dockerfile);
    script("python-image", &[&site.path().to_string_lossy(), image]).trim().to_owned()
}
