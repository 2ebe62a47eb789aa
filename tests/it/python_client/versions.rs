//! The client and the sidecar, each with the last release of the other, and that release's scheduler recipes.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;

use test_support::executions::{Execution, overlapping};
use test_support::markdown::code_block;
use test_support::python_client::python;
use test_support::wait::wall_micros;
use test_support::{LONG, Postgres, Released, TempDir, assert_safe, binary, figure, let_time_pass, repository, run};

use super::faults::app::{PROGRAMS, Program, name_of};
use super::faults::world::{Leadership, PodSpec, World};

const ALL_FUNCTIONS: &str = "leader_token while_leading start_while_leading async_while_leading";
const FAST_TASKS: &str = "while_leading:fast start_while_leading:fast async_while_leading:fast";

/// The least wait for a task's promise of 4 s, whose last request may be up to a second old.
const TASK_PROMISE: Duration = Duration::from_secs(3);

#[test]
#[ignore = "needs Python's libraries and the last release"]
fn the_client_and_the_sidecar_each_work_with_the_last_release_of_the_other() {
    let new_client = Program::worker(&format!("leader_token {FAST_TASKS}"), "--stalls-after=60");
    let old_client = with_last_client(Program::worker(ALL_FUNCTIONS, ""));
    let mut world = World::start([
        PodSpec { sidecar: last_sidecar(), apps: vec![new_client] },
        PodSpec { sidecar: binary(), apps: vec![old_client] },
    ]);

    let mut leader = world.wait_for_work();
    for _ in 0..2 {
        // The older sidecar answers a withdrawal with an error, which is no reason for a warning.
        let app = &mut world.pods[leader.pod].apps[0];
        let earlier_lines = app.process.stderr().len();
        app.process.signal(Signal::TERM);
        assert_eq!(app.process.wait_exit(LONG), 0);
        assert!(app.process.stderr_from(earlier_lines).is_empty(), "{:?}", app.process.stderr());

        app.restart();
        leader = hand_over_after(&world, world.wait_for_work(), TASK_PROMISE);
    }
}

#[test]
#[ignore = "needs Python's libraries and the last release"]
fn the_client_shares_a_pod_with_that_of_the_last_release() {
    const SHARED: &str = "start_while_leading";
    let new_client = Program::worker("start_while_leading:fast async_while_leading:fast", "--stalls-after=60");
    let old_client = with_last_client(Program::worker("start_while_leading while_leading", ""));
    let spec = PodSpec { sidecar: binary(), apps: vec![new_client, old_client] };
    let mut world = World::start([spec.clone(), spec]);

    // The shared name moves from either client to the other.
    let leader = world.wait_for_work();
    let mut holders = Vec::new();
    for _ in 0..2 {
        let apps = &world.pods[leader.pod].apps;
        let has_name = |app: &usize| apps[*app].present_executions().iter().any(|work| name_of(work) == SHARED);
        let holder = (0..2).find(has_name).unwrap();
        holders.push(holder);

        apps[holder].process.kill();
        world.wait_for_start(leader, SHARED);
        world.pods[leader.pod].apps[holder].restart();
        world.wait_for_work();
    }
    assert_ne!(holders[0], holders[1]);

    // The new client's withdrawals must leave the old client's promise.
    hand_over_after(&world, leader, TASK_PROMISE);

    let mut shared = world.executions();
    shared.retain(|execution| name_of(execution) == SHARED);
    let by_execution = Vec::from_iter(shared.into_iter().map(|work| Execution { pod: work.id.clone(), ..work }));
    assert_safe!(overlapping(&by_execution).is_empty(), "two processes had one name: {by_execution:?}");
}

#[test]
#[ignore = "needs Python's libraries and the last release"]
fn the_recipe_of_the_last_release_for_a_store_in_memory_keeps_its_promise() {
    IN_MEMORY.keeps_its_promise(Version::Current);
}

#[test]
#[ignore = "needs Python's libraries, PostgreSQL and the last release"]
fn the_recipe_of_the_last_release_for_a_shared_store_keeps_its_promise() {
    SHARED_STORE.keeps_its_promise(Version::Current);
}

/// The controls of the two tests above.
mod soak {
    use test_support::{SOON, binary, wait_until};

    use super::{IN_MEMORY, SHARED_STORE, Site, Version, World};

    #[test]
    #[ignore = "needs Python's libraries, PostgreSQL and the last release"]
    fn the_recipes_keep_the_same_promises_on_the_last_release() {
        IN_MEMORY.keeps_its_promise(Version::Last);
        SHARED_STORE.keeps_its_promise(Version::Last);
    }

    #[test]
    #[ignore = "needs Python's libraries, PostgreSQL and the last release"]
    fn the_recipe_of_the_last_release_for_a_shared_store_would_overlap_with_a_fast_handover() {
        let code = SHARED_STORE.code().replace(", lead)", ", lead, fast_handover=True)");
        let site = Site::new(&SHARED_STORE, &code);
        let world = World::of(binary(), site.program.clone()).unchecked();

        world.hand_over(SHARED_STORE.wait_for_resignation_time(&world));
        wait_until("the jobs overlap", SOON, || !world.overlaps().is_empty());
    }
}

/// Hands over, and asserts that the successor begins its work no sooner than `promise` after the request.
#[track_caller]
fn hand_over_after(world: &World, leader: Leadership, promise: Duration) -> Leadership {
    let resigned = wall_micros();
    let successor = world.hand_over(leader);

    let executions = world.pods[successor.pod].present_executions();
    let began = executions.iter().filter(|work| work.token == successor.token).map(|work| work.start).min().unwrap();
    let waited = Duration::from_micros(began - resigned);
    assert!(waited >= promise, "the successor began after {waited:?}");
    successor
}

// The last release

fn last_sidecar() -> PathBuf {
    Released::newest().binary().expect("scripts/build-binaries has built the last release")
}

fn last_sources() -> PathBuf {
    Released::newest().sources().expect("the Git history has the last release")
}

fn with_last_client(program: Program) -> Program {
    let client = last_sources().join("clients/python");
    Program { command: Arc::new(move || with_modules((program.command)(), client.clone())), ..program }
}

/// Puts a directory first in the search path of a command from [`python`].
fn with_modules(mut command: Command, directory: PathBuf) -> Command {
    let (_, paths) = command.get_envs().find(|(name, _)| *name == "PYTHONPATH").unwrap();
    let paths = std::iter::once(directory).chain(std::env::split_paths(paths.unwrap()));
    let joined = std::env::join_paths(paths).unwrap();
    command.env("PYTHONPATH", joined);
    command
}

// Its recipes, which run a job every 5 s

/// The name under which `scheduled_job.py` logs.
const JOB: &str = "clean-up";

/// The version of both the client and the sidecar.
#[derive(Clone, Copy, Debug)]
enum Version {
    Current,
    Last,
}

struct Recipe {
    heading: &'static str,
    needs_database: bool,
    job: Duration,
    /// The time from the start of a job to the resignation.
    resigns_after: Duration,
    /// The least time from the start of that job to the next election.
    protected: Duration,
}

/// The check before each job protects its first second.
const IN_MEMORY: Recipe = Recipe {
    heading: "A scheduler with its store in memory",
    needs_database: false,
    job: Duration::from_secs(1),
    resigns_after: Duration::ZERO,
    protected: Duration::from_secs(1),
};

/// The task ends at once, and only its promise keeps the successor from running the next tick during the job.
const SHARED_STORE: Recipe = Recipe {
    heading: "A scheduler with a shared store",
    needs_database: true,
    job: Duration::from_secs(6),
    resigns_after: Duration::from_millis(3500),
    protected: Duration::from_millis(3500).saturating_add(TASK_PROMISE),
};

impl Recipe {
    fn code(&self) -> String {
        code_block(last_sources().join("docs/guides/singleton-work.md"), self.heading, "python")
    }

    fn keeps_its_promise(&self, version: Version) {
        let site = Site::new(self, &self.code());
        let world = match version {
            Version::Current => World::of(binary(), site.program.clone()),
            Version::Last => World::of(last_sidecar(), with_last_client(site.program.clone())),
        };

        let leader = self.wait_for_resignation_time(&world);
        let job = world.pods[leader.pod].present_executions().pop().unwrap();
        let successor = world.hand_over(leader);

        let elected = world.pods[successor.pod].sidecar.wait_for_log("its election", LONG, |line| {
            line.message() == "elected" && line.number("token") == Some(successor.token)
        });
        let elected_at = humantime::parse_rfc3339(elected.text("timestamp")).unwrap();
        let protected = elected_at.duration_since(std::time::UNIX_EPOCH + Duration::from_micros(job.start)).unwrap();

        let name = format!("{} of the last release, on {version:?}", self.heading);
        figure(&name, &format!("the successor was elected {protected:.1?} after the start of the job"));
        assert!(protected >= self.protected, "{name}: {protected:?}");
    }

    /// Waits until the leader is as far into a job as this recipe's test needs.
    fn wait_for_resignation_time(&self, world: &World) -> Leadership {
        let leader = world.wait_for_work();
        // The first job may have begun between two ticks.
        world.wait_for_start(leader, JOB);
        let_time_pass("the job is under way", self.resigns_after);
        leader
    }
}

/// The last release's Django site under gunicorn, with a job that logs its executions.
struct Site {
    program: Program,
    _directory: TempDir,
    _database: Option<Postgres>,
}

impl Site {
    fn new(recipe: &Recipe, code: &str) -> Self {
        let directory = TempDir::new();
        let programs = repository().join(PROGRAMS);
        let mut copy = Command::new("cp");
        copy.arg("-r").arg(last_sources().join("tests/programs/web/myapp")).arg(directory.path());
        assert_eq!(run("cp", copy, LONG).code, 0);
        std::fs::copy(programs.join("scheduled_job.py"), directory.join("myapp/jobs.py")).unwrap();
        directory.write("gunicorn.conf.py", code);

        let database = recipe.needs_database.then(Postgres::start);
        let url = database.as_ref().map(Postgres::connection);
        let path = directory.path().to_owned();
        let seconds = recipe.job.as_secs().to_string();
        let run_module = move |arguments: &str| {
            let mut command = with_modules(python(), programs.clone());
            command.arg("-m").args(arguments.split(' ')).current_dir(&path).env("JOB_SECONDS", &seconds);
            match &url {
                Some(url) => command.env("DATABASE_URL", url),
                None => command.env_remove("DATABASE_URL"),
            };
            command
        };

        if recipe.needs_database {
            let output = run("migrate", run_module("django migrate --settings=myapp.settings"), LONG);
            assert_eq!(output.code, 0, "{}", output.stderr);
        }
        let command = Arc::new(move || run_module("gunicorn myapp.wsgi --bind=127.0.0.1:0 --no-control-socket"));
        Self { program: Program { names: vec![JOB.to_owned()], command }, _directory: directory, _database: database }
    }
}
