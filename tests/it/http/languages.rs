//! Lints the programs of examples/languages, and runs them unchanged alongside a sidecar.

mod long_tasks;
mod overlap;
mod short_tasks;
mod sidecar;
mod sockets;
mod warnings;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use self::sidecar::Sidecar;
use self::sockets::{Relay, Store};
use test_support::job_clients::jar;
use test_support::python_client::installed;
use test_support::{
    Port, Process, ReplicaOptions, Servers, TempDir, cache, eventually, quoted, repository, run, setting, wait_until,
};

/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Go may have to compile its standard library first.
const BUILD_TIMEOUT: Duration = Duration::from_secs(600);
const LOCK: &str = "my-job";
/// The shortest TTL of which the programs' 2000 ms are at most half.
const TTL: &str = "4s";
/// The task as the samples have it.
const LONG_TASK: Units = Units::Task { steps: 100 };

#[test]
#[ignore = "needs python-libraries"]
fn python_works_only_while_it_leads() {
    works_only_while_it_leads(&python(Units::AsDocumented));
}

#[test]
#[ignore = "needs python-libraries"]
fn python_never_overlaps() {
    overlap::never_overlaps(&python(Units::Longest), &[]);
}

#[test]
#[ignore = "needs go"]
fn go_works_only_while_it_leads() {
    works_only_while_it_leads(&go(Units::AsDocumented));
}

#[test]
#[ignore = "needs go"]
fn go_never_overlaps() {
    overlap::never_overlaps(&go(Units::Longest), &[]);
}

#[test]
#[ignore = "needs dotnet"]
fn dotnet_works_only_while_it_leads() {
    works_only_while_it_leads(&dotnet(Units::AsDocumented));
}

#[test]
#[ignore = "needs dotnet"]
fn dotnet_never_overlaps() {
    overlap::never_overlaps(&dotnet(Units::Longest), &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn python_reading_the_file_of_a_sidecar_never_overlaps() {
    overlap::never_overlaps(&file_reader(), &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn python_reading_the_file_of_a_wrapper_never_overlaps() {
    overlap::never_overlaps(&file_reader(), &["sleep", "600"]);
}

#[test]
#[ignore = "needs python-libraries"]
fn python_warns_once() {
    warnings::warn_once(&[python(Units::AsDocumented), python(LONG_TASK), python_asyncio(LONG_TASK), file_reader()]);
}

#[test]
#[ignore = "needs go"]
fn go_warns_once() {
    warnings::warn_once(&[Units::AsDocumented, LONG_TASK].map(go));
}

#[test]
#[ignore = "needs java"]
fn java_warns_once() {
    warnings::warn_once(&[java(LONG_TASK)]);
}

#[test]
#[ignore = "needs node-client"]
fn node_js_warns_once() {
    warnings::warn_once(&[node_js(LONG_TASK)]);
}

#[test]
#[ignore = "needs dotnet"]
fn dotnet_warns_once() {
    warnings::warn_once(&[dotnet(Units::AsDocumented)]);
}

#[test]
#[ignore = "needs go"]
fn go_withdraws_its_promise_only_on_request() {
    long_tasks::withdraw_their_promise(go);
    long_tasks::keep_their_promise_by_default(go);
}

#[test]
#[ignore = "needs java"]
fn java_withdraws_its_promise() {
    long_tasks::withdraw_their_promise(java);
}

#[test]
#[ignore = "needs node-client"]
fn node_js_withdraws_its_promise() {
    long_tasks::withdraw_their_promise(node_js);
}

#[test]
#[ignore = "needs node-client"]
fn node_js_ignores_the_proxy_of_its_environment() {
    let nodes = Servers::start(1);
    let sidecar = Sidecar::start(&long_tasks::lock(&nodes), TTL, &nodes.urls());

    let mut project = node_js(LONG_TASK);
    project.environment.push(("NODE_USE_ENV_PROXY", "1".to_owned()));

    project.start(&sidecar.address()).wait_for_work(&sidecar, 0);
}

/// Defines the tests of one sample's task. Further arguments name the tests in `short_tasks` that apply.
macro_rules! task_tests {
    ($module:ident, $sample:ident, $reason:literal $(, $short:ident)*) => {
        mod $module {
            use super::long_tasks::{self, CHART_TIMERS};

            #[test]
            #[ignore = $reason]
            fn never_overlap_with_the_default_timers() {
                long_tasks::never_overlap(super::$sample, &[]);
            }

            #[test]
            #[ignore = $reason]
            fn never_overlap_with_the_charts_timers() {
                long_tasks::never_overlap(super::$sample, CHART_TIMERS);
            }

            #[test]
            #[ignore = $reason]
            fn outlast_pauses_and_end_at_sigterm() {
                long_tasks::outlast_pauses_and_end_at_sigterm(super::$sample);
            }

            #[test]
            #[ignore = $reason]
            fn exit_the_process_if_they_ignore_the_cancellation() {
                long_tasks::exit_if_stubborn(super::$sample);
            }

            #[test]
            #[ignore = $reason]
            fn finish_at_a_planned_handover() {
                long_tasks::finish_at_a_planned_handover(super::$sample);
            }

            $(
                #[test]
                #[ignore = $reason]
                fn $short() {
                    super::short_tasks::$short(super::$sample);
                }
            )*
        }
    };
}

task_tests!(
    go_tasks,
    go,
    "needs go",
    may_return_at_once,
    may_return_while_a_timer_runs,
    may_throw_once,
    may_always_throw
);
task_tests!(
    python_tasks,
    python,
    "needs python-libraries",
    may_return_at_once,
    may_return_while_a_timer_runs,
    may_throw_once,
    may_always_throw
);
// A coroutine has no context through which its return could cancel a timer.
task_tests!(python_asyncio_tasks, python_asyncio, "needs python-libraries", may_return_at_once, may_always_throw);
// The unit tests of these two clients and the random faults cover jobs that return or throw.
task_tests!(node_js_tasks, node_js, "needs node-client");
task_tests!(java_tasks, java, "needs java");

#[test]
#[ignore = "needs python-libraries"]
fn python_with_a_blocked_event_loop_exits_before_its_successor_works() {
    long_tasks::exit_if_stubborn(|_| python_asyncio(Units::ShortTask("blocks")));
}

#[test]
#[ignore = "needs python-libraries"]
fn python_with_a_full_stderr_exits_before_its_successor_works() {
    const FILL_STDERR: &str = "import fcntl, os\n\
                               os.dup2(os.pipe()[1], 2)\n\
                               os.write(2, bytes(fcntl.fcntl(2, fcntl.F_GETPIPE_SZ)))\n";
    long_tasks::exit_if_stubborn(|units| python_of(&(FILL_STDERR.to_owned() + &source("app.py", units))).with(units));
}

/// Reads the source instead of running it, because another process on the host may own the default port.
#[test]
fn the_sample_without_a_client_defaults_to_the_local_sidecar() {
    let has_default = |line: &str| line.contains("REDLEADER_URL") && line.contains("http://127.0.0.1:9797");
    assert!(source("Program.cs", Units::AsDocumented).lines().any(has_default));
}

/// The duration of a sample's units of work.
#[derive(Clone, Copy)]
enum Units {
    AsDocumented,
    /// The longest that the examples allow.
    Longest,
    /// The long task, which has this many steps of 100 ms.
    Task {
        steps: usize,
    },
    /// That task of 10 s, without the request for a fast handover.
    OrdinaryTask,
    /// That task of 10 s, which ignores its cancellation.
    StubbornTask,
    /// A task that ends at once, in the way that this value of `TASK` selects.
    ShortTask(&'static str),
}

/// A wait that no interrupt ends, followed by the entry point of the Java sample.
const STUBBORN_JAVA_WAIT: &str = "void pause(long ms) {
    new CompletableFuture<>().completeOnTimeout(0, ms, TimeUnit.MILLISECONDS).join();
}
void main";

/// Returns the example with this file name.
fn source(file: &str, units: Units) -> String {
    let text = std::fs::read_to_string(Path::new("examples/languages").join(file)).unwrap();
    match units {
        Units::AsDocumented => text,
        Units::Longest => {
            let unit = text.lines().find(|line| line.ends_with("a unit of work, at most 1 s")).expect("a unit of work");
            text.replace(unit, &unit.replace("(100", "(1000").replace("(0.1", "(1.0"))
        }
        Units::Task { steps } => {
            text.replace("step < 100", &format!("step < {steps}")).replace("range(100)", &format!("range({steps})"))
        }
        Units::OrdinaryTask => text.replace(", FastHandover: true", ""),
        Units::StubbornTask => text
            .replace(" && ctx.Err() == nil; step++", "; step++")
            .replace(" && !stopping.aborted", "")
            .replace("cancelled.wait(0.1)", "threading.Event().wait(0.1)")
            .replace(" && !term.isStopping()", "")
            .replace("Thread.sleep", "pause")
            .replace("void main", STUBBORN_JAVA_WAIT),
        Units::ShortTask(_) => short_tasks::insert(file, &text),
    }
}

fn python(units: Units) -> Project {
    python_of(&source("app.py", units)).with(units)
}

fn python_of(source: &str) -> Project {
    let mut project = Project::of("app.py", source, "python3 -W error app.py");
    let client = installed().display().to_string();
    project.environment = vec![("PYTHONPATH", format!("{client}:{}", cache().join("singleton").display()))];
    project.check("python3 -m mypy --strict app.py");

    // The program needs nothing but the client.
    project.environment = vec![("PYTHONPATH", client)];
    project
}

fn python_asyncio(units: Units) -> Project {
    let mut project = python_of(include_str!("../../programs/python-client/async_app.py")).with(units);
    // The argument only tells its figures from those of the threaded form.
    project.program = "python3 -W error app.py asyncio";

    let steps = if let Units::Task { steps } = units { steps } else { 100 };
    project.environment.push(("STEPS", steps.to_string()));
    if matches!(units, Units::StubbornTask) {
        project.environment.push(("TASK", "stubborn".to_owned()));
    }
    project
}

fn file_reader() -> Project {
    Project { reads_file: true, ..python_of(&source("leadership_file.py", Units::Longest)) }
}

fn go(units: Units) -> Project {
    let project = Project::of("app.go", &source("app.go", units), "./app").with(units);
    let manifest = std::fs::read_to_string("examples/languages/go.mod").unwrap();
    project.directory.write("go.mod", &manifest.replace("../..", &repository().display().to_string()));

    let go_env = quoted(repository().join("scripts/go-env"));
    assert_eq!(project.check("gofmt -d app.go"), "");
    project.check(&format!("{go_env} go vet app.go"));
    project.check(&format!("{go_env} go build app.go"));
    project
}

fn java(units: Units) -> Project {
    // A killed JVM would leave its performance data behind.
    let program = "java -XX:-UsePerfData -XX:TieredStopAtLevel=1 App";
    let mut project = Project::of("App.java", &source("App.java", units), program).with(units);
    project.environment.push(("CLASSPATH", format!(".:{}", jar().display())));
    project.check("javac -Xlint:all -Werror App.java");
    project
}

fn node_js(units: Units) -> Project {
    // The client's thread can end the process only with SIGKILL.
    let project = Project { abort_code: 137, ..Project::of("app.mjs", &source("app.mjs", units), "node app.mjs") };
    std::os::unix::fs::symlink(cache().join("node-client/node_modules"), project.directory.join("node_modules"))
        .unwrap();
    project.check("node_modules/.bin/tsc --noEmit --checkJs --skipLibCheck --module nodenext --types node app.mjs");
    project
}

/// The project file of `dotnet new console`, for any installed SDK and with warnings as errors.
const CSPROJ: &str = r#"<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <Nullable>enable</Nullable>
    <TreatWarningsAsErrors>true</TreatWarningsAsErrors>
    <UseAppHost>false</UseAppHost>
    <NuGetAudit>false</NuGetAudit>
  </PropertyGroup>
</Project>"#;
const NO_PACKAGE_SOURCES: &str = "<configuration><packageSources><clear/></packageSources></configuration>";

fn dotnet(units: Units) -> Project {
    let mut project = Project::of("Program.cs", &source("Program.cs", units), "dotnet out/app.dll");
    project.directory.write("app.csproj", CSPROJ);
    project.directory.write("nuget.config", NO_PACKAGE_SOURCES);
    let path = format!("{}:{}", setting("PATH").unwrap(), cache().join("dotnet/lib/dotnet").display());
    // Keep dotnet from contacting other hosts and from writing outside the project directory.
    let settings = [
        ("PATH", path.as_str()),
        ("DOTNET_CLI_HOME", project.path().to_str().unwrap()),
        ("XDG_DATA_HOME", project.path().to_str().unwrap()),
        ("TMPDIR", project.path().to_str().unwrap()),
        ("DOTNET_CLI_TELEMETRY_OPTOUT", "1"),
        ("DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE", "1"),
        ("DOTNET_GENERATE_ASPNET_CERTIFICATE", "0"),
        ("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1"),
    ];
    project.environment = settings.map(|(name, value)| (name, value.to_owned())).into();
    project.check("dotnet build --disable-build-servers --output out");
    project
}

fn works_only_while_it_leads(project: &Project) {
    let nodes = Servers::start(3);
    let mut sidecar = Sidecar::start(LOCK, TTL, &nodes.urls());
    let app = project.start(&sidecar.address());
    let short_ttl = ReplicaOptions::new("short", "a", &nodes.urls()).args(["--ttl", "2s", "--node-timeout", "400ms"]);
    let short_ttl = short_ttl.start();
    short_ttl.wait_elected(1, TIMEOUT);
    project.stays_idle(&short_ttl.address(), "a leader with too little time left");
    drop(short_ttl);
    let first = app.wait_for_work(&sidecar, 0);

    let standby = ReplicaOptions::new(LOCK, "standby", &nodes.urls()).args(["--ttl", TTL]).start();
    // A drained standby cannot win if the leader loses its lock on a busy host.
    wait_until("the standby is drained, and shows the leader's token", TIMEOUT, || {
        let is_drained = standby.command(&["drain"]).code == 0;
        let status = standby.leader_json();
        if status["leading"] == true {
            standby.command(&["resign"]);
        }
        is_drained && status["leading"] == false && status["token"].is_u64()
    });
    project.stays_idle(&standby.address(), "a standby");
    drop(standby);

    sidecar.run_command(&["resign", "--for", "1h", "--timeout", "0s"]);
    app.wait_until_closed("the sidecar has resigned");
    sidecar.run_command(&["drain", "--undo"]);
    let second = app.wait_for_work(&sidecar, first);

    sidecar.signal(Signal::STOP);
    app.wait_until_closed("the sidecar hangs");
    sidecar.signal(Signal::CONT);
    // After a short hang, the same leadership continues.
    let third = app.wait_for_work(&sidecar, second - 1);

    sidecar.kill();
    app.wait_until_closed("the sidecar is dead");
    sidecar.start_again();
    app.wait_for_work(&sidecar, third);

    let expected_lines: Vec<String> = sidecar.tokens().into_iter().map(work).collect();
    for connection in app.store.connections() {
        let is_right = |line: &String| expected_lines.contains(line) && *line == connection.lines[0];
        assert!(connection.lines.iter().all(is_right), "one of {expected_lines:?} on each connection: {connection:?}");
    }
}

/// Returns the line that the programs write.
fn work(token: u64) -> String {
    format!("{token} work")
}

/// A directory with one example.
struct Project {
    directory: TempDir,
    /// The command line that starts the program.
    program: &'static str,
    /// The argument that selects the long task, if any.
    argument: Option<&'static str>,
    /// True if it reads the leadership file instead of `/leader`.
    reads_file: bool,
    /// The exit code after a task that outlasts its promise.
    abort_code: i32,
    environment: Vec<(&'static str, String)>,
    /// The port of the HTTP proxy in the environment. Nothing listens on it.
    proxy: Port,
}

impl Project {
    fn of(file: &str, source: &str, program: &'static str) -> Self {
        let directory = TempDir::new();
        directory.write(file, source);
        Self {
            directory,
            program,
            argument: None,
            reads_file: false,
            abort_code: 1,
            environment: Vec::new(),
            proxy: Port::claim(),
        }
    }

    fn with(mut self, units: Units) -> Self {
        if let Units::ShortTask(kind) = units {
            self.environment.push(("TASK", kind.to_owned()));
        }

        let is_task = !matches!(units, Units::AsDocumented | Units::Longest);
        Self { argument: is_task.then_some("long"), ..self }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(self.path()).envs(self.environment.iter().cloned());
        command
    }

    /// Runs a compiler or a linter, which has to pass, and returns its output.
    fn check(&self, line: &str) -> String {
        let output = run(line, self.command(line), BUILD_TIMEOUT);
        assert_eq!(output.code, 0, "{line}: {}{}", output.stdout, output.stderr);
        output.stdout
    }

    /// Starts the program with a store of its own, and with a proxy in its environment that it must not use.
    fn start(&self, sidecar: &str) -> App {
        self.start_with("REDLEADER_URL", &format!("http://{sidecar}/"))
    }

    fn start_with(&self, variable: &str, value: &str) -> App {
        let store = Store::start();
        let mut command = self.command(self.program);
        command.args(self.argument).env(variable, value);
        command.env("STORE_HOST", "127.0.0.1").env("STORE_PORT", store.port().to_string());
        command.env("http_proxy", format!("http://{}", self.proxy.address()));
        command.env_remove("no_proxy").env_remove("NO_PROXY");
        App { process: Process::start(self.program, command), store }
    }

    /// Asserts that the program polls this sidecar repeatedly and never connects to its store.
    fn stays_idle(&self, sidecar: &str, who: &str) {
        let relay = Relay::start(sidecar);
        let app = self.start(&relay.address());
        app.wait("the app has polled five times", || (relay.requests() >= 5).then_some(()));
        let connections = app.store.connections();
        assert!(connections.is_empty(), "the app of {who} did work: {connections:?}");
    }
}

/// A running program and its store.
struct App {
    process: Process,
    store: Store,
}

impl App {
    /// Waits for a condition, and asserts that the app keeps running, because an exit would also close its connections.
    #[track_caller]
    fn wait<T>(&self, what: &str, condition: impl Fn() -> Option<T>) -> T {
        eventually(what, TIMEOUT, || {
            let found = condition();
            assert!(self.process.ended().is_none(), "the app has exited: {what}");
            found
        })
    }

    /// Waits for several units of work with the sidecar's latest token on one open connection, and returns the token.
    #[track_caller]
    fn wait_for_work(&self, sidecar: &Sidecar, above: u64) -> u64 {
        self.wait(&format!("work arrives with a token above {above}"), || {
            let token = sidecar.tokens().pop().filter(|token| *token > above)?;
            let connection = self.store.connections().pop()?;
            (connection.is_open() && connection.lines.len() >= 3 && connection.lines[0] == work(token)).then_some(token)
        })
    }

    #[track_caller]
    fn wait_until_closed(&self, because: &str) {
        self.wait(&format!("the app closes its connection, because {because}"), || {
            self.store.connections().iter().all(|connection| !connection.is_open()).then_some(())
        });
    }
}
