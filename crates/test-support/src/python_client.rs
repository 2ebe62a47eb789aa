//! The package in clients/python, as built and installed by pip, and the recipes that the manual gives for it.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::markdown::code_block;
use crate::witness::{children, signal};
use crate::{Process, TempDir, assert_safe, cache, repository};

/// The period of the recipes' schedules.
pub const PERIOD: Duration = Duration::from_secs(5);
/// The heading of the recipe for a Django site without django-apscheduler.
pub const MEMORY_RECIPE: &str = "A scheduler with its store in memory";

/// Runs a shell command in which `pip` is that of the tests, and can reach no registry.
#[track_caller]
pub fn run_pip(directory: &Path, line: &str) {
    let mut command = Command::new("bash");
    command.args(["-ec", &format!("pip() {{ python3 -m pip --disable-pip-version-check \"$@\"; }}\n{line}")]);
    command.current_dir(directory).env("PYTHONPATH", cache().join("web"));
    command.env("PIP_NO_INDEX", "1").env("PIP_FIND_LINKS", cache().join("build-backend"));

    // The cluster cases call this before they enter their network namespace, so it must not start a `Process`.
    let output = command.output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the directory in which the wheel is installed. The first test that needs it builds it for all.
pub fn installed() -> PathBuf {
    let sources = repository().join("clients/python");
    let mut hasher = DefaultHasher::new();
    for file in files_in(&sources).into_iter().chain(files_in(&sources.join("redleader_client"))) {
        (file.file_name(), std::fs::read(&file).unwrap()).hash(&mut hasher);
    }
    let directory = repository().join(format!("target/python-client/{:x}", hasher.finish()));

    std::fs::create_dir_all(&directory).unwrap();
    let lock = File::open(&directory).unwrap();
    lock.lock().unwrap();
    if !directory.join("installed").exists() {
        run_pip(&sources, &format!("pip wheel --no-deps --wheel-dir {} .", crate::quoted(&directory)));
        run_pip(&directory, "rm -rf new && pip install --target new ./*.whl && mv new installed");
    }
    directory.join("installed")
}

/// Kills the workers of a server, which would outlive it. The server is frozen first, or it would replace them.
pub fn kill_workers(server: &Process) {
    if server.ended().is_some() {
        return;
    }

    server.freeze();
    for (pid, _) in children(server.pid()) {
        signal(pid, Signal::KILL);
    }
}

/// Returns the regular files of a directory, sorted by name.
pub fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut files = Vec::from_iter(entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()));
    files.sort();
    files
}

/// Returns Python with the installed client, the web servers and the database driver.
pub fn python() -> Command {
    let paths = [installed(), cache().join("web"), cache().join("singleton")];
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", std::env::join_paths(paths).unwrap()).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

/// Returns the site of tests/programs/web in a new directory, with the guide's recipe under this heading in `file`.
pub fn site_with_recipe(heading: &str, file: &str) -> TempDir {
    let directory = TempDir::new();
    let mut copy = Command::new("cp");
    copy.arg("-r").arg(repository().join("tests/programs/web/myapp")).arg(directory.path());
    assert!(copy.status().unwrap().success());

    directory.write(file, &code_block("docs/guides/python-recipes.md", heading, "python"));
    directory
}

/// One run of the job in tests/programs/web.
#[derive(Clone, Debug)]
pub struct Tick {
    /// The number of the period in which it began, counted from the epoch.
    pub period: u64,
    pub pod: String,
    pub pid: u32,
}

/// The runs of the job on all replicas, in the order of their periods.
#[derive(Debug)]
pub struct Ticks(pub Vec<Tick>);

impl Ticks {
    /// Reads the lines `tick SECONDS PID` among these, each of which comes with the name of its pod.
    pub fn parse(lines: impl IntoIterator<Item = (String, String)>) -> Self {
        let parse = |(pod, line): (String, String)| {
            let (seconds, pid) = line.strip_prefix("tick ")?.split_once(' ')?;
            Some(Tick { period: seconds.parse::<u64>().unwrap() / PERIOD.as_secs(), pod, pid: pid.parse().unwrap() })
        };

        let mut ticks = Vec::from_iter(lines.into_iter().filter_map(parse));
        ticks.sort_by_key(|tick| tick.period);
        Self(ticks)
    }

    fn by_period(&self) -> BTreeMap<u64, Vec<&Tick>> {
        let mut periods: BTreeMap<u64, Vec<&Tick>> = BTreeMap::new();
        for tick in &self.0 {
            periods.entry(tick.period).or_default().push(tick);
        }
        periods
    }

    /// Returns the number of periods with more than one run.
    pub fn doubled(&self) -> usize {
        self.by_period().values().filter(|runs| runs.len() > 1).count()
    }

    /// Asserts that no period has more than one run.
    #[track_caller]
    pub fn assert_none_doubled(&self) {
        assert!(!self.0.is_empty(), "no tick has run");
        for runs in self.by_period().values() {
            // A stalled host can delay one process's run into its next period.
            let is_one_process = runs.iter().all(|run| run.pod == runs[0].pod && run.pid == runs[0].pid);
            assert_safe!(is_one_process, "several processes have run one tick: {runs:?}");
            assert_eq!(runs.len(), 1, "{runs:?}");
        }
    }
}

impl fmt::Display for Ticks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let periods = match (self.0.first(), self.0.last()) {
            (Some(first), Some(last)) => last.period - first.period + 1,
            _ => 0,
        };
        let lost = periods - self.by_period().len() as u64;
        write!(f, "{} runs in {periods} periods, {} doubled, {lost} lost", self.0.len(), self.doubled())
    }
}

/// The time in which one run of the job has worked, in seconds on the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Run {
    pub pid: u32,
    pub began: f64,
    pub last_heartbeat: f64,
}

impl Run {
    pub fn duration(self) -> Duration {
        Duration::from_secs_f64(self.last_heartbeat - self.began)
    }
}

/// The runs of the job on all replicas, in the order of their starts.
#[derive(Debug)]
pub struct Runs(pub Vec<Run>);

impl Runs {
    /// Reads the lines `busy BEGAN NOW PID` among these.
    pub fn parse(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut runs = BTreeMap::new();
        for line in lines {
            if let ["busy", began, now, pid] = Vec::from_iter(line.as_ref().split(' '))[..] {
                let run = Run {
                    pid: pid.parse().unwrap(),
                    began: began.parse().unwrap(),
                    last_heartbeat: now.parse().unwrap(),
                };
                runs.insert((run.pid, began.to_owned()), run);
            }
        }

        let mut runs = Vec::from_iter(runs.into_values());
        runs.sort_by(|left, right| left.began.total_cmp(&right.began));
        Self(runs)
    }

    /// Returns the first two runs that have worked at the same time.
    pub fn overlap(&self) -> Option<[Run; 2]> {
        self.0.array_windows().find(|[earlier, later]| later.began < earlier.last_heartbeat).copied()
    }

    /// Returns the duration of the longest run.
    pub fn longest(&self) -> Duration {
        self.0.iter().map(|run| run.duration()).max().unwrap_or_default()
    }
}
