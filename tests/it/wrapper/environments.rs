//! The examples of the process wrapper guides: the unit under a real systemd, and the image as a container.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use rustix::process::Signal;

use test_support::markdown::code_block;
use test_support::witness::{children, exists, signal};
use test_support::{
    Flavour, LONG, Process, SERVER_LOCALE, Server, ServerOptions, TempDir, assert_safe, binary, boot_micros, boot_ms,
    cache, eventually, figure, let_time_pass, run, wait_until,
};

pub const PASSWORD: &str = "S3cr3tT0ken";

/// Returns the guide's systemd unit.
pub fn documented_unit() -> String {
    code_block("docs/guides/systemd-and-cron.md", "Running a systemd service", "ini")
}

/// Returns the guide's Dockerfile or Compose file, by the language of its code block.
pub fn documented_container(language: &str) -> String {
    code_block("docs/guides/process-wrapper.md", "Running in a container", language)
}

/// The nodes that replace those of the page. They use Unix sockets, because each host has its own network namespace.
pub struct Nodes(Vec<Server>);

impl Nodes {
    pub fn start(password: Option<&str>) -> Self {
        let options = || password.map_or_else(ServerOptions::new, |password| ServerOptions::new().password(password));
        Self((0..3).map(|_| Server::start(Flavour::Redis70, options())).collect())
    }

    /// Returns the boot time in microseconds before which no node's key of this held lock expires.
    pub fn first_expiry(&self, lock: &str) -> u64 {
        let expiries = self.0.iter().map(|node| node.free_between(lock).0);
        expiries.filter(|expiry| *expiry > 0).min().expect("the lock is held")
    }

    /// Substitutes the addresses of these nodes into the page's text.
    pub fn in_place(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (index, server) in self.0.iter().enumerate() {
            let written = format!("://redis-{}", index + 1);
            let at = text.find(&written).expect("the page names three nodes");
            let from = text[..at].rfind("redis").expect("a scheme");
            let end = at + written.len();
            let port = if text[end..].starts_with(":6379") { ":6379".len() } else { 0 };
            text.replace_range(from..end + port, &server.unix_url());
        }
        text
    }
}

/// The job's files, which all hosts share.
pub struct Job {
    directory: TempDir,
    failures: usize,
}

/// One line of the job's output.
#[derive(Debug, PartialEq, Eq)]
struct Line {
    token: u64,
    host: String,
    argument: String,
    first: String,
}

impl Job {
    pub fn new() -> Self {
        Self::failing(0)
    }

    /// Creates a job that fails on its first `failures` starts across all hosts, and works after that.
    pub fn failing(failures: usize) -> Self {
        Self { directory: TempDir::new(), failures }
    }

    /// Returns the directory of the job's files.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Writes the job's script. It logs ten lines per second, each with the token, host name, argument and name of PID
    /// 1.
    pub fn write(&self, at: &Path) {
        let script = format!(
            "#!/bin/sh\necho started >>{0}/starts\n[ \"$(wc -l <{0}/starts)\" -gt {1} ] || exit 1\n\
             read machine </proc/sys/kernel/hostname\nread first </proc/1/comm\n\
             while :; do echo \"$REDLEADER_TOKEN $machine $1 $first\" >>{0}/lines; sleep 0.1; done\n",
            self.path().display(),
            self.failures
        );
        std::fs::write(at, script).unwrap();
        std::fs::set_permissions(at, PermissionsExt::from_mode(0o755)).unwrap();
    }

    fn lines(&self) -> Vec<Line> {
        let text = std::fs::read_to_string(self.directory.join("lines")).unwrap_or_default();
        let line = |text: &str| {
            let words: Vec<String> = text.split(' ').map(str::to_owned).collect();
            let [token, host, argument, first] = words.try_into().expect("a line of the job");
            Line { token: token.parse().expect("a token"), host, argument, first }
        };
        text.lines().map(line).collect()
    }

    /// Returns the number of lines that the job has written.
    pub fn count(&self) -> usize {
        let text = std::fs::read_to_string(self.directory.join("lines")).unwrap_or_default();
        text.lines().count()
    }

    /// Waits until a job with a larger token has worked for a second, and returns its token and host.
    #[track_caller]
    pub fn works(&self, after: u64) -> (u64, String) {
        eventually("the next leader's job runs", LONG, || {
            let lines = self.lines();
            let ten = lines.len().checked_sub(10).map(|from| &lines[from..])?;
            let last = ten.last().filter(|last| last.token > after && ten[0].token == last.token)?;
            Some((last.token, last.host.clone()))
        })
    }

    /// Asserts that `turns` jobs have worked, and never two at the same time.
    #[track_caller]
    fn check(&self, name: &str, turns: usize, first: &str) {
        let lines = self.lines();
        assert!(lines.iter().all(|line| line.argument == "--verbose" && line.first == first), "{lines:?}");
        assert_safe!(lines.windows(2).all(|pair| pair[0].token <= pair[1].token), "two jobs overlapped: {lines:?}");
        let mut seen: Vec<(u64, &str)> = lines.iter().map(|line| (line.token, line.host.as_str())).collect();
        seen.dedup();
        assert_eq!(seen.len(), turns, "{seen:?}");
        figure(name, &format!("{} lines of work, {} handovers, never two at a time", lines.len(), turns - 1));
    }
}

/// A v2 cgroup, which is removed on drop.
pub struct ControlGroup(PathBuf);

impl ControlGroup {
    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn new(name: &str) -> Self {
        let mounts = std::fs::read_to_string("/proc/mounts").expect("/proc is mounted");
        let mount = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>()).find(|words| words[2] == "cgroup2");
        let path = Path::new(mount.expect("cgroup v2 is mounted")[1]);
        let path = path.join(format!("redleader-{}-{name}", std::process::id()));
        std::fs::create_dir(&path).unwrap_or_else(|error| panic!("cannot create {}: {error}", path.display()));
        Self(path)
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        // Killed processes need a moment to be gone.
        for _ in 0..100 {
            let mut command = Command::new("find");
            command.arg(&self.0).args(["-depth", "-type", "d", "-exec", "rmdir", "{}", ";"]);
            let _ = run("find", command, LONG);
            if !self.0.exists() {
                return;
            }
            let_time_pass("the cgroup's processes exit", Duration::from_millis(50));
        }
    }
}

/// A host with a real systemd, which runs the installed unit.
pub struct SystemdHost {
    name: String,
    process: Process,
    _files: TempDir,
    _group: ControlGroup,
}

impl SystemdHost {
    pub fn boot(name: &str, unit: &str, job: &Job) -> Self {
        let (files, group) = (TempDir::new(), ControlGroup::new(name));
        let (system, programs) = (files.join("etc/systemd/system"), files.join("usr/local/bin"));
        let wanted = system.join("multi-user.target.wants");
        for directory in [&wanted, &programs, &files.join("etc/redleader")] {
            std::fs::create_dir_all(directory).unwrap();
        }
        files.write("etc/hostname", &format!("{name}\n"));
        files.write("etc/redleader/password", PASSWORD);
        files.write("etc/systemd/system/my-job.service", unit);
        // The link that `systemctl enable` creates.
        symlink("../my-job.service", wanted.join("my-job.service")).unwrap();
        std::fs::copy(binary(), programs.join("redleader")).unwrap();
        job.write(&programs.join("my-job"));
        let mut command = Command::new("sh");
        let script = "echo $$ >\"$1/cgroup.procs\" && shift && exec unshare --mount --pid --fork --kill-child --cgroup \
                      --uts --ipc --net \"$@\"";
        command.args(["-c", script, "sh"]).arg(&group.0).arg(support("in-systemd-host")).arg(files.path());
        Self { name: name.to_owned(), process: Process::start(name, command), _files: files, _group: group }
    }

    /// Returns a command that runs on this host.
    pub fn command(&self, program: &str) -> Command {
        let first = first_process(&self.process).to_string();
        let mut command = Command::new("nsenter");
        command.args(["--target", &first, "--mount", "--pid", "--cgroup", "--net", program]);
        command
    }

    /// Runs `systemctl` on this host, and returns its output.
    #[track_caller]
    pub fn systemctl(&self, args: &[&str]) -> String {
        let mut command = self.command("systemctl");
        command.args(args);
        let output = run("systemctl", command, LONG);
        assert_eq!(output.code, 0, "{} {args:?}: {}", self.name, output.stderr);
        output.stdout.trim().to_owned()
    }

    pub fn property(&self, name: &str) -> String {
        self.systemctl(&["show", "--value", "--property", name, "my-job"])
    }
}

/// Returns the path of a script in `scripts/fixtures`.
fn support(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/fixtures").join(name)
}

/// Returns the first process of the PID namespace that an `unshare` has created.
#[track_caller]
fn first_process(unshare: &Process) -> u32 {
    eventually("the namespace has a PID 1", LONG, || children(unshare.pid()).first().map(|(pid, _)| *pid))
}

#[test]
#[ignore = "needs root"]
fn the_documented_systemd_unit_runs_the_job_on_one_of_two_hosts_as_root() {
    let (nodes, job) = (Nodes::start(Some(PASSWORD)), Job::new());
    let unit = nodes.in_place(&documented_unit()).replace("rediss://", "redis://");
    let hosts = ["m1", "m2"].map(|name| SystemdHost::boot(name, &unit, &job));
    let named = |name: &str| hosts.iter().find(|host| host.name == name).expect("a known host");
    let (token, first) = job.works(0);
    wait_until("both run, one as a standby", LONG, || {
        hosts.iter().all(|host| host.property("ActiveState") == "active")
    });

    for (name, value) in [("KillMode", "mixed"), ("OOMPolicy", "stop"), ("TimeoutStopUSec", "30s")] {
        assert_eq!(named(&first).property(name), value, "systemd applies the documented {name}");
    }

    // All processes of the unit are killed, and systemd restarts it. Its ExecStopPost does not wait for that.
    named(&first).systemctl(&["kill", "--signal=KILL", "my-job"]);
    let killed = SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let (token, second) = job.works(token);
    // A token is the time of its election. Without a release, the key would last for 6 s at least.
    let took = Duration::from_micros(token).saturating_sub(killed);
    assert!(took < Duration::from_secs(5), "the lock was not released: the next leader came after {took:?}");
    figure("systemd", &format!("the next leader came {took:?} after a kill of the whole unit"));
    wait_until("systemd restarts the unit", LONG, || named(&first).property("NRestarts") == "1");
    wait_until("the unit is active", LONG, || named(&first).property("ActiveState") == "active");

    let signalled = boot_ms();
    named(&second).systemctl(&["stop", "my-job"]);
    let stopped = boot_ms() - signalled;
    assert_ne!(job.works(token).1, second);
    assert_eq!(
        (named(&second).property("ActiveState"), named(&second).property("Result")),
        ("inactive".into(), "success".into())
    );
    figure("systemd", &format!("systemctl stop took {stopped} ms"));
    job.check("systemd", 3, "systemd");
}

#[test]
#[ignore = "needs root"]
fn a_killed_unit_with_a_delegated_cgroup_releases_its_lock_as_root() {
    let (nodes, job) = (Nodes::start(Some(PASSWORD)), Job::new());
    let log = job.path().join("log");
    let unit = nodes.in_place(&documented_unit()).replace("rediss://", "redis://");
    // Without a restart, only ExecStopPost can release the lock.
    let unit = format!("{unit}[Service]\nDelegate=yes\nRestart=no\nStandardOutput=append:{}\n", log.display());
    let host = SystemdHost::boot("d1", &unit, &job);
    job.works(0);
    // The reaper is stopped first, because it could otherwise release the lock itself.
    host.systemctl(&["kill", "--signal=STOP", "my-job"]);
    let holders = || nodes.0.iter().filter(|node| node.cli(&["EXISTS", "my-job"]).int() == Some(1)).count();
    assert!(holders() >= 2, "the stopped unit does not have the lock");
    let first_expiry = nodes.first_expiry("my-job");
    host.systemctl(&["kill", "--signal=KILL", "my-job"]);
    wait_until("the lock is free", LONG, || holders() == 0);
    assert!(boot_micros() < first_expiry, "the lock has expired instead of being released");
    wait_until("the unit has failed", LONG, || host.property("ActiveState") == "failed");
    let log = std::fs::read_to_string(&log).unwrap();
    assert!(log.contains("lock of a dead process"), "{log}");
}

#[test]
#[ignore = "needs root"]
fn the_documented_hardened_unit_runs_its_job_as_root() {
    let hardening = std::fs::read_to_string("examples/hosts/hardening.conf").unwrap();
    // The unit allows no Unix sockets, so its node runs on the host itself.
    let here = "Environment=REDLEADER_REDIS=redis://127.0.0.1:6379 REDLEADER_TTL=2s REDLEADER_NODE_TIMEOUT=400ms\n\
                ExecStart=\nExecStart=/usr/local/bin/redleader run -- sh -c 'setsid sleep 600 & echo works; wait'\n";
    let (job, unit) = (Job::new(), documented_unit());
    let log = job.path().join("log");
    let stricter = "ProcSubset=pid\nRestrictAddressFamilies=\nRestrictAddressFamilies=AF_INET AF_INET6\n";
    let unit = format!("{unit}{hardening}{stricter}{here}StandardOutput=append:{}\n", log.display());
    let host = SystemdHost::boot("h1", &unit, &job);
    let logged = || std::fs::read_to_string(&log).unwrap_or_default();
    wait_until("the unit starts", LONG, || log.exists());
    let mut node = host.command("redis-server");
    node.envs(SERVER_LOCALE);
    node.args(["--bind", "127.0.0.1", "--save", "", "--requirepass", PASSWORD, "--dir"]).arg(job.path());
    let _node = Process::start("node", node);
    wait_until("the job works", LONG, || {
        assert_eq!(host.property("NRestarts"), "0", "{} {}", host.property("ExecMainStatus"), logged());
        logged().contains("works\n")
    });
    let mut analyze = host.command("systemd-analyze");
    analyze.args(["security", "--offline=true", "--threshold=15", "/etc/systemd/system/my-job.service"]);
    let verdict = run("systemd-analyze", analyze, LONG);
    assert_eq!(verdict.code, 0, "{verdict:?}");
    figure("a hardened unit", verdict.stdout.trim().lines().last().unwrap());
    host.systemctl(&["stop", "my-job"]);
    assert_eq!(host.property("Result"), "success");
    assert!(["running without a socket", "work stopped"].iter().all(|event| logged().contains(event)), "{}", logged());
}

/// The page's image, built by buildah in its own store.
struct Image {
    store: TempDir,
    root: PathBuf,
    entry: Vec<String>,
}

impl Image {
    fn build(job: &Job) -> Self {
        let (store, context) = (TempDir::new(), TempDir::new());
        context.write("Dockerfile", &documented_container("dockerfile"));
        std::fs::copy(binary(), context.join("redleader")).unwrap();
        job.write(&context.join("my-job"));
        let image = Self { store, root: PathBuf::new(), entry: Vec::new() };
        // Nothing is pulled: the page's base image is a Debian that `scripts/setup` has built.
        let base = cache().join("debian-slim.tar");
        assert!(base.exists(), "{} is missing: run scripts/setup as root", base.display());
        let context = context.path().to_str().unwrap();
        let empty = image.buildah(&["from", "scratch"]);
        image.buildah(&["add", "--quiet", &empty, base.to_str().unwrap(), "/"]);
        image.buildah(&["config", "--env", "PATH=/usr/local/bin:/usr/bin:/bin", &empty]);
        image.buildah(&["commit", "--quiet", "--rm", &empty, "docker.io/library/debian:stable-slim"]);
        image.buildah(&["bud", "--quiet", "--isolation", "chroot", "--pull-never", "--tag", "my-job", context]);
        let container = image.buildah(&["from", "--pull-never", "my-job"]);
        let root = PathBuf::from(image.buildah(&["mount", &container]));
        let entry = image.buildah(&[
            "inspect",
            "--format",
            "{{range .OCIv1.Config.Entrypoint}}{{println .}}{{end}}",
            &container,
        ]);
        Self { root, entry: entry.lines().map(str::to_owned).collect(), ..image }
    }

    #[track_caller]
    fn buildah(&self, args: &[&str]) -> String {
        let mut command = Command::new("buildah");
        command.args(["--storage-driver", "vfs"]);
        command.arg("--root").arg(self.store.join("s")).arg("--runroot").arg(self.store.join("r")).args(args);
        let output = run("buildah", command, Duration::from_secs(120));
        assert_eq!(output.code, 0, "buildah {args:?}: {}", output.stderr);
        output.stdout.trim().to_owned()
    }

    /// Starts a container with the page's environment.
    fn start(&self, name: &str, environment: &[String], shared: &[&Path]) -> Process {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--pid", "--fork", "--kill-child", "--uts", "--ipc", "--net"]);
        command.arg(support("in-container")).arg(&self.root).arg(name).args(shared).arg("--");
        command.args(["env", "-i", "PATH=/usr/local/bin:/usr/bin:/bin"]).args(environment).args(&self.entry);
        Process::start(name, command)
    }
}

#[test]
#[ignore = "needs base-image, root"]
fn the_documented_image_runs_the_job_in_one_of_its_containers_as_root() {
    let (nodes, job) = (Nodes::start(None), Job::new());
    let image = Image::build(&job);
    let yaml = nodes.in_place(&documented_container("yaml"));
    let environment = yaml.lines().filter_map(|line| line.trim().strip_prefix("REDLEADER_"));
    let environment: Vec<String> =
        environment.map(|line| format!("REDLEADER_{}", line.replacen(": ", "=", 1))).collect();
    assert_eq!(environment.len(), 2, "{environment:?}");
    let shared: Vec<&Path> = nodes.0.iter().map(Server::directory).chain([job.path()]).collect();
    let containers = ["c1", "c2", "c3"].map(|name| (name, image.start(name, &environment, &shared)));
    let named = |name: &str| &containers.iter().find(|(other, _)| *other == name).expect("a known container").1;

    // TERM and KILL to the first process, as `docker stop` and `docker kill` send them.
    let (token, first) = job.works(0);
    let signalled = boot_ms();
    signal(first_process(named(&first)), Signal::TERM);
    assert_eq!(named(&first).wait_exit(LONG), 0);
    let stopped = boot_ms() - signalled;
    let (token, second) = job.works(token);
    let gone = first_process(named(&second));
    signal(gone, Signal::KILL);
    let (_, third) = job.works(token);
    assert!(!exists(gone) && third != first && third != second);
    figure("container", &format!("a container stopped {stopped} ms after TERM"));
    job.check("container", 3, "redleader");
}
