//! Two replicas of a site that runs one of the guide's recipes, and the runs of its job.

use std::time::Duration;

use test_support::fixed_rate::FixedRate;
use test_support::python_client::{MEMORY_RECIPE, Runs, Tick, Ticks, kill_workers, python, site_with_recipe};
use test_support::witness::children;
use test_support::{
    HttpClient, LONG, Port, Postgres, Process, Released, Replica, ReplicaOptions, Servers, TempDir, eventually, run,
    scale, wait_until,
};

/// Only a failing test waits this long. Eight workers start slowly on a busy host.
pub const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipe {
    MemoryStore,
    SharedStore,
    Check,
    Coroutine,
    AsyncScheduler,
}

impl Recipe {
    fn heading(self) -> &'static str {
        match self {
            Self::MemoryStore => MEMORY_RECIPE,
            Self::SharedStore => "A scheduler with a shared store",
            Self::Check => "A check at each tick",
            Self::Coroutine => "A coroutine in FastAPI",
            Self::AsyncScheduler => "AsyncIOScheduler in FastAPI",
        }
    }

    fn is_async(self) -> bool {
        matches!(self, Self::Coroutine | Self::AsyncScheduler)
    }

    fn file(self) -> &'static str {
        if self.is_async() { "main.py" } else { "gunicorn.conf.py" }
    }

    fn server(self, port: &Port) -> String {
        if self.is_async() {
            // By default, uvicorn kills a worker that takes 5 s to start, as one does on a busy host.
            format!("uvicorn main:app --no-access-log --timeout-worker-healthcheck 120 --port {}", port.number())
        } else {
            format!("gunicorn myapp.wsgi --bind {}", port.address())
        }
    }
}

/// The differences from a recipe as printed, on two replicas of this version.
#[derive(Clone, Copy, Default)]
pub struct Variant {
    /// More flags for the server.
    pub flags: &'static [&'static str],
    /// More flags for the leader's sidecar.
    pub sidecar_flags: &'static [&'static str],
    /// The standby has the sidecar of the last release, if that has been built.
    pub has_older_sidecar: bool,
    /// The clock of the standby's scheduler is 0.5 s behind.
    pub has_clock_skew: bool,
    /// A plain check of `/leader` stands in for the package.
    pub has_plain_check: bool,
    /// Text of the recipe, and its replacement.
    pub mutation: Option<(&'static str, &'static str)>,
}

/// Two replicas of a site, with their servers.
pub struct Trial {
    /// The first of them leads at the start.
    pub pods: [Pod; 2],
    _nodes: Servers,
    database: Option<Postgres>,
}

impl Trial {
    /// Starts both replicas, and waits until they serve.
    pub fn start(recipe: Recipe, variant: Variant) -> Self {
        let nodes = Servers::start(3);
        let database = (recipe == Recipe::SharedStore).then(migrated_database);

        // The instance lock is shared by all tests on this host, so the lock's name has to be unique.
        let lock = format!("recipes-{}", nodes[0].port());
        let leader = ReplicaOptions::new(&lock, "a", &nodes.urls()).args(variant.sidecar_flags.iter().copied()).start();
        leader.wait_elected(1, LONG);
        let mut standby = ReplicaOptions::new(&lock, "b", &nodes.urls());
        if variant.has_older_sidecar {
            standby = standby.binary(Released::newest().binary().unwrap_or_else(test_support::binary));
        }

        let pods = [
            Pod::start(leader, recipe, Variant { has_clock_skew: false, ..variant }, database.as_ref()),
            Pod::start(standby.start(), recipe, variant, database.as_ref()),
        ];
        for pod in &pods {
            wait_until("the server answers", TIMEOUT, || request(&pod.port.address()).is_ok());
        }
        Self { pods, _nodes: nodes, database }
    }

    pub fn database(&self) -> &Postgres {
        self.database.as_ref().expect("the recipe has a shared store")
    }

    /// Returns the lines that the jobs have printed, each with the name of its pod.
    pub fn lines(&self) -> Vec<(String, String)> {
        let mut lines = Vec::new();
        for pod in &self.pods {
            let name = pod.sidecar.identity();
            lines.extend(pod.server.stdout().into_iter().map(|line| (name.to_owned(), line.text)));
        }
        lines
    }

    pub fn ticks(&self) -> Ticks {
        Ticks::parse(self.lines())
    }

    #[track_caller]
    pub fn next_tick(&self) -> Tick {
        let before = self.ticks().0.len();
        eventually("the job runs", TIMEOUT, || self.ticks().0.into_iter().skip(before).next_back())
    }

    /// Waits until another pod than that of this tick has run the job twice.
    #[track_caller]
    pub fn wait_for_successor(&self, last: &Tick) {
        wait_until("the other pod works", TIMEOUT, || self.next_tick().pod != last.pod);
        self.next_tick();
    }

    /// Selects the duration of the leader's next run by a name in `jobs.py`, and waits until that run begins.
    #[track_caller]
    pub fn begin_job(&self, kind: &str) -> Tick {
        let marker = self.pod(&self.next_tick()).site.write(kind, "");
        let tick = self.next_tick();
        assert!(!marker.exists(), "{tick:?} is not the {kind}");
        tick
    }

    pub fn runs(&self) -> Runs {
        Runs::parse(self.lines().into_iter().map(|(_, line)| line))
    }

    pub fn pod(&self, tick: &Tick) -> &Pod {
        self.pods.iter().find(|pod| pod.sidecar.identity() == tick.pod).unwrap()
    }

    /// Sends requests to both replicas in turn.
    pub fn start_requests(&self) -> FixedRate {
        let [first, second] = self.pods.each_ref().map(|pod| pod.port.address());
        FixedRate::start(20, move |position, _| request(if position.is_multiple_of(2) { &first } else { &second }))
    }
}

/// Requests a page that FastAPI serves without a route, and that the Django site serves like any other.
fn request(address: &str) -> Result<(), String> {
    let response = HttpClient::new(address, LONG).get("/docs").map_err(|err| err.to_string())?;
    if response.status == 200 { Ok(()) } else { Err(format!("status {}", response.status)) }
}

fn migrated_database() -> Postgres {
    let database = Postgres::start();
    run_with_django(&database, &["-m", "django", "migrate"]);
    database
}

/// Runs Python with these arguments and the site's settings.
#[track_caller]
pub fn run_with_django(database: &Postgres, args: &[&str]) {
    let mut command = python();
    command.args(args).current_dir("tests/programs/web");
    command.env("DJANGO_SETTINGS_MODULE", "myapp.settings").env("DATABASE_URL", database.connection());

    let output = run("Django", command, TIMEOUT);
    assert_eq!(output.code, 0, "{}", output.stderr);
}

fn create_site(recipe: Recipe, variant: Variant) -> TempDir {
    let site = site_with_recipe(recipe.heading(), recipe.file());
    if variant.has_plain_check {
        // The working directory comes first in Python's search path.
        site.write("redleader_client.py", include_str!("../../../programs/web/plain_check.py"));
    }

    if let Some((text, replacement)) = variant.mutation {
        let printed = std::fs::read_to_string(site.join(recipe.file())).unwrap();
        assert!(printed.contains(text), "{recipe:?} lacks {text}");
        site.write(recipe.file(), &printed.replace(text, replacement));
    }
    site
}

pub struct Pod {
    pub sidecar: Replica,
    pub server: Process,
    port: Port,
    site: TempDir,
}

impl Pod {
    fn start(sidecar: Replica, recipe: Recipe, variant: Variant, database: Option<&Postgres>) -> Self {
        let site = create_site(recipe, variant);
        let port = Port::claim();

        let mut command = python();
        command.arg("-m").args(recipe.server(&port).split(' '));
        command.arg(format!("--workers={}", scale().pick(2, 4))).args(variant.flags);
        command.current_dir(site.path()).env("REDLEADER_URL", format!("http://{}", sidecar.address()));
        // gunicorn puts its control socket into one of these directories.
        command.env("HOME", site.path()).env("XDG_RUNTIME_DIR", site.path());
        match database {
            Some(database) => command.env("DATABASE_URL", database.connection()),
            None => command.env_remove("DATABASE_URL"),
        };
        if variant.has_clock_skew {
            command.env("CLOCK_BEHIND", "0.5");
        }

        Self { sidecar, server: Process::start("server", command), port, site }
    }

    pub fn workers(&self) -> Vec<u32> {
        children(self.server.pid()).into_iter().map(|(pid, _)| pid).collect()
    }

    #[track_caller]
    pub fn resign(&self) {
        assert_eq!(self.sidecar.command(&["resign"]).code, 0);
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        kill_workers(&self.server);
    }
}
