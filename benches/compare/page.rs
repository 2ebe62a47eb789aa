//! Writes benches/RESULTS.md. All sections come from one run, so that one stamp describes them.

use std::process::Command;

use test_support::scale;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/RESULTS.md");

const HEAD: &str = "\
# Benchmark results

`make bench` generates this page, which compares redleader with other lock implementations and with HAProxy on one host.
[Performance](../docs/reference/performance.md) has the downtime that clients see.
";

const METHOD: &str = "
All contenders in a table use the same nodes and alternate in short windows, so background load affects them equally.
A pair of figures is p50 / p99; for fewer than 100 samples, only p50 is given.
A ratio of times below 1 means that redleader is faster.
";

/// A section of the page.
pub struct Text {
    pub title: &'static str,
    /// The one-line summary at the top of the page.
    pub headline: String,
    pub body: String,
}

impl Text {
    pub fn print(&self) {
        println!("{}: {}\n\n{}", self.title, self.headline, self.body);
    }
}

/// Writes the page with these sections, each of which has the name of its part.
pub fn write(sections: &[(&str, Text)]) {
    let mut headlines = String::new();
    let mut bodies = String::new();
    for (name, Text { title, headline, body }) in sections {
        let anchor = title.to_lowercase().replace(' ', "-");
        headlines += &format!("- [{title}](#{anchor}): {headline}\n");
        bodies += &format!("\n## {title}\n\n{body}\n`make bench PART={name}` prints this section.\n");
    }

    std::fs::write(PATH, format!("{HEAD}{}\n\n{headlines}{METHOD}{bodies}", stamp())).unwrap();
}

/// Returns the date, the hardware and the versions.
fn stamp() -> String {
    let scale = scale().pick("", " with `SCALE=soak`");
    let memory = output_of("sh", &["-c", "awk '/MemTotal/ { printf \"%.0f GiB\", $2 / 1048576 }' /proc/meminfo"]);
    let model = output_of("sh", &["-c", "sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1"]);
    let date = output_of("date", &["-u", "+%F"]);
    let cores = std::thread::available_parallelism().unwrap();
    format!(
        "Measured on {date}{scale} on {cores} cores ({model}) and {memory}, shared by all processes; {}.",
        versions().join(", ")
    )
}

fn versions() -> Vec<String> {
    let root = env!("CARGO_MANIFEST_DIR");
    let of_crate = |name: &str| {
        let lock: toml::Table = std::fs::read_to_string(format!("{root}/Cargo.lock")).unwrap().parse().unwrap();
        let package = lock["package"].as_array().unwrap().iter().find(|package| package["name"].as_str() == Some(name));
        format!("{name} {}", package.unwrap()["version"].as_str().unwrap())
    };
    let of_module = |directory: &str, module: &str| {
        let modules = std::fs::read_to_string(format!("{root}/{directory}/go.mod")).unwrap();
        let version = modules.lines().find_map(|line| line.trim().strip_prefix(module)?.strip_prefix(" v"));
        version.unwrap().to_owned()
    };
    let git = |words: &[&str]| output_of("git", &[&["-c", "safe.directory=*", "-C", root], words].concat());
    let commit = git(&["rev-parse", "--short", "HEAD"]);
    // Ignore this page, which an earlier run may have written.
    let is_changed = !git(&["status", "--porcelain", "--", ".", ":!benches/RESULTS.md"]).is_empty();
    let changed = if is_changed { " with changes" } else { "" };
    let server = output_of("redis-server", &["--version"]);
    let server = server.split_whitespace().find_map(|word| word.strip_prefix("v=")).unwrap_or_default().to_owned();
    vec![
        format!("{} (commit {commit}{changed})", of_crate("redleader")),
        format!("Redis {server}"),
        format!("go-redsync {}", of_module("tests/programs/go-redsync", "github.com/go-redsync/redsync/v4")),
        format!("client-go {}", of_module("benches/client-go", "k8s.io/client-go")),
        of_crate("rslock"),
        output_of("rustc", &["--version"]).split(" (").next().unwrap().to_owned(),
        output_of("go", &["env", "GOVERSION"]).replace("go", "Go "),
    ]
}

/// Runs a program and returns its standard output, which is empty if the program is missing.
pub fn output_of(program: &str, words: &[&str]) -> String {
    let output = Command::new(program).args(words).output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output).trim().to_owned()
}
