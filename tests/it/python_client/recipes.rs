//! The guide's recipes for work inside a web server, as printed, on two replicas with four workers each.

use std::time::Duration;

use rustix::process::Signal;

use test_support::fixed_rate::FixedRate;
use test_support::python_client::{MEMORY_RECIPE, PERIOD, Tick, Ticks, python, site_with_recipe};
use test_support::witness::{children, signal};
use test_support::{
    HttpClient, LONG, Port, Postgres, Process, Released, Replica, ReplicaOptions, Servers, TempDir, eventually, figure,
    let_time_pass, run, wait_until,
};

const WORKERS: usize = 4;
/// Only a failing test waits this long. Eight workers start slowly on a busy host.
const TIMEOUT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "needs Python's libraries"]
fn a_store_in_memory_runs_each_tick_once() {
    runs_each_tick_once(Recipe::MemoryStore, &[]);
}

#[test]
#[ignore = "needs Python's libraries"]
fn a_store_in_memory_runs_each_tick_once_with_preload() {
    runs_each_tick_once(Recipe::MemoryStore, &["--preload"]);
}

#[test]
#[ignore = "needs Python's libraries"]
fn a_store_in_memory_runs_each_tick_once_under_gevent() {
    runs_each_tick_once(Recipe::MemoryStore, &["--worker-class=gevent"]);
}

#[test]
#[ignore = "needs Python's libraries and PostgreSQL"]
fn a_shared_store_runs_each_tick_once() {
    runs_each_tick_once(Recipe::SharedStore, &[]);
}

#[test]
#[ignore = "needs Python's libraries and PostgreSQL"]
fn a_shared_store_runs_each_tick_once_with_preload() {
    runs_each_tick_once(Recipe::SharedStore, &["--preload"]);
}

#[test]
#[ignore = "needs Python's libraries"]
fn a_coroutine_runs_each_tick_once() {
    runs_each_tick_once(Recipe::Coroutine, &[]);
}

#[test]
#[ignore = "needs Python's libraries"]
fn a_store_in_memory_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::MemoryStore);
}

#[test]
#[ignore = "needs Python's libraries and PostgreSQL"]
fn a_shared_store_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::SharedStore);
}

#[test]
#[ignore = "needs Python's libraries"]
fn a_coroutine_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::Coroutine);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Recipe {
    MemoryStore,
    SharedStore,
    Coroutine,
}

impl Recipe {
    fn site(self) -> TempDir {
        match self {
            Self::MemoryStore => site_with_recipe(MEMORY_RECIPE, "gunicorn.conf.py"),
            Self::SharedStore => site_with_recipe("A scheduler with a shared store", "gunicorn.conf.py"),
            Self::Coroutine => site_with_recipe("A coroutine in FastAPI", "main.py"),
        }
    }

    fn server(self, port: &Port) -> String {
        match self {
            Self::MemoryStore | Self::SharedStore => format!("gunicorn myapp.wsgi --bind {}", port.address()),
            Self::Coroutine => format!("uvicorn main:app --no-access-log --port {}", port.number()),
        }
    }
}

fn runs_each_tick_once(recipe: Recipe, flags: &[&str]) {
    let trial = Trial::start(recipe, flags, |_| {});
    trial.next_tick();
    let at_rest = trial.next_tick();

    let_time_pass("the next tick is as far away as the last", PERIOD / 2);
    signal(at_rest.pid, Signal::KILL);
    let after_kill = trial.next_tick();
    assert_ne!(after_kill.pid, at_rest.pid);
    assert_eq!(after_kill.pod, at_rest.pod, "the work has left the pod");

    let leader = trial.pod(&after_kill);
    let requests = trial.start_requests();
    let long_job = leader.site.write("long-job", "");
    wait_until("a long job runs", TIMEOUT, || !long_job.exists());
    let workers = trial.pods.each_ref().map(Pod::workers);
    assert_eq!(leader.sidecar.command(&["resign"]).code, 0);

    wait_until("the other pod works", TIMEOUT, || trial.next_tick().pod != after_kill.pod);
    trial.next_tick();
    let calls = requests.finish_without_failure();
    assert_eq!(trial.pods.each_ref().map(Pod::workers), workers, "the handover has ended a worker");

    let ticks = trial.ticks();
    ticks.assert_none_doubled();
    figure(&format!("{recipe:?} {flags:?}, a kill and a handover"), &format!("{ticks}; {calls}"));
}

/// Shows that the test above can fail, because a plain check of `/leader` gives every worker the token.
fn doubles_ticks_without_the_package(recipe: Recipe) {
    // The working directory comes first in Python's search path.
    let trial = Trial::start(recipe, &[], |site| {
        site.write("redleader_client.py", include_str!("../../programs/web/plain_check.py"));
    });
    wait_until("two ticks are doubled", TIMEOUT, || trial.ticks().doubled() >= 2);
    figure(&format!("{recipe:?} with a plain check"), &trial.ticks().to_string());
}

/// Two replicas of a site, with their servers.
struct Trial {
    pods: [Pod; 2],
    _nodes: Servers,
    _database: Option<Postgres>,
}

impl Trial {
    /// Starts both replicas, and waits until they serve. `prepare` can add files to each site.
    fn start(recipe: Recipe, flags: &[&str], prepare: impl Fn(&TempDir)) -> Self {
        let nodes = Servers::start(3);
        // The instance lock is shared by all tests on this host, so the lock's name has to be unique.
        let lock = format!("recipes-{}", nodes[0].port());
        let options = |name| ReplicaOptions::new(&lock, name, &nodes.urls());
        // The package must work with the sidecar of the last release too, if that has been built.
        let older = Released::newest().binary().unwrap_or_else(test_support::binary);
        let sidecars = [options("a").start(), options("b").binary(older).start()];

        let database = (recipe == Recipe::SharedStore).then(migrated_database);
        let pods = sidecars.map(|sidecar| {
            let site = recipe.site();
            prepare(&site);
            Pod::start(sidecar, site, recipe, flags, database.as_ref())
        });
        for pod in &pods {
            wait_until("the server answers", TIMEOUT, || request(&pod.port.address()).is_ok());
        }
        Self { pods, _nodes: nodes, _database: database }
    }

    fn ticks(&self) -> Ticks {
        Ticks::parse(
            self.pods.iter().flat_map(|pod| {
                pod.server.stdout().into_iter().map(|line| (pod.sidecar.identity().to_owned(), line.text))
            }),
        )
    }

    #[track_caller]
    fn next_tick(&self) -> Tick {
        let before = self.ticks().0.len();
        eventually("the job runs", TIMEOUT, || self.ticks().0.into_iter().skip(before).next_back())
    }

    fn pod(&self, tick: &Tick) -> &Pod {
        self.pods.iter().find(|pod| pod.sidecar.identity() == tick.pod).unwrap()
    }

    /// Sends requests to both replicas in turn.
    fn start_requests(&self) -> FixedRate {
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
    let mut migrate = python();
    migrate.args(["-m", "django", "migrate", "--settings=myapp.settings"]).current_dir("tests/programs/web");
    migrate.env("DATABASE_URL", database.connection());

    let output = run("migrate", migrate, TIMEOUT);
    assert_eq!(output.code, 0, "{}", output.stderr);
    database
}

struct Pod {
    sidecar: Replica,
    server: Process,
    port: Port,
    site: TempDir,
}

impl Pod {
    fn start(sidecar: Replica, site: TempDir, recipe: Recipe, flags: &[&str], database: Option<&Postgres>) -> Self {
        let port = Port::claim();
        let mut command = python();
        command.arg("-m").args(recipe.server(&port).split(' ')).arg(format!("--workers={WORKERS}")).args(flags);
        command.current_dir(site.path()).env("REDLEADER_URL", format!("http://{}", sidecar.address()));
        // gunicorn puts its control socket into one of these directories.
        command.env("HOME", site.path()).env("XDG_RUNTIME_DIR", site.path());
        match database {
            Some(database) => command.env("DATABASE_URL", database.connection()),
            None => command.env_remove("DATABASE_URL"),
        };

        Self { sidecar, server: Process::start("server", command), port, site }
    }

    fn workers(&self) -> Vec<u32> {
        children(self.server.pid()).into_iter().map(|(pid, _)| pid).collect()
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        // The workers would outlive a killed server, and a running one would replace them.
        self.server.freeze();
        for pid in self.workers() {
            signal(pid, Signal::KILL);
        }
    }
}
