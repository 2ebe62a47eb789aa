//! The test cluster: its control plane, Kubernetes nodes and images, and a client for its API.

use std::io::Write;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;

use crate::caller::get_within;
use crate::release::LONG;
use test_support::figures::{figure, setting};
use test_support::root_files::{copy, copy_libraries};
use test_support::wait::{boot_ms, eventually};
use test_support::{HttpClient, Process, Released};

/// The in-cluster name of the image under test.
pub const IMAGE: &str = "localhost/redleader:test";
/// The image of the test app in web/web.rs.
pub const WEB: &str = "localhost/web:1";
/// The same image under another tag, for rollouts.
pub const WEB_2: &str = "localhost/web:2";
/// The host's address in the cluster network. The API server and the test servers listen on it.
pub const HOST: &str = "10.88.0.1";
/// An image with Valkey and a shell, for the chart's bundled Redis nodes.
pub const NODE: &str = "localhost/node:1";

/// A request's identity is one header: `Authorization: Bearer TOKEN` or `Impersonate-User: NAME`. This header sets
/// neither, so the request is made as the admin.
pub const ADMIN: &str = "Accept: */*";

/// Timeout of API requests.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A running cluster.
pub struct Cluster {
    root: PathBuf,
    /// `kubectl proxy`, which serves the API over plain HTTP.
    proxy: Process,
    port: u16,
}

impl Cluster {
    /// Starts the cluster and imports the images, except with REUSE=1. This thread, and all that it starts, moves to
    /// the cluster's network namespace.
    pub fn up() -> Self {
        let root = PathBuf::from(setting("CLUSTER_DIR").unwrap_or_else(|| "/tmp/redleader-e2e".into()));
        if setting("REUSE").is_none() {
            start(&root);
        }

        let netns = Path::new("/run/netns").join(root.file_name().expect("the cluster's directory has a name"));
        enter(&netns).unwrap_or_else(|err| panic!("{}: {err}", netns.display()));
        let (proxy, port) = proxy(&root);
        Self { root, proxy, port }
    }

    /// Stops the cluster and removes its state.
    pub fn down(&self) {
        self.proxy.kill();
        script("cluster", &["down"]);
    }

    /// Stops or starts a cluster component, as in `stop apiserver`.
    pub fn part(&self, what: &str, part: &str) {
        script("cluster", &[what, part]);
    }

    /// Returns the directory with logs and configuration.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the address at which `kubectl proxy` serves the API as the admin, without TLS.
    pub fn plain_address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns a command that is configured for this cluster and its tools.
    pub fn command(&self, program: &str) -> Command {
        // Run clients at low priority, so that they do not delay the servers and callers whose timing is checked.
        let mut command = Command::new("nice");
        command.args(["-n", if matches!(program, "helm" | "kubectl") { "5" } else { "0" }]);
        command.arg(tool(&self.root, program));
        // Otherwise, short Helm runs spend a quarter of their time on garbage collection.
        command.env("GOGC", "400");
        command.env("KUBECACHEDIR", self.root.join("kubectl"));
        command.env("KUBECONFIG", self.root.join("admin.kubeconfig")).env("HELM_CACHE_HOME", self.root.join("helm"));
        command.env("HELM_CONFIG_HOME", self.root.join("helm")).env("HELM_DATA_HOME", self.root.join("helm"));
        command
    }

    /// Runs kubectl and returns its output, regardless of the exit status.
    pub fn try_kubectl(&self, arguments: &[&str]) -> Output {
        self.command("kubectl").args(arguments).output().expect("kubectl is in the cache")
    }

    /// Runs kubectl and panics if it fails.
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        must_succeed(&arguments.join(" "), self.try_kubectl(arguments))
    }

    /// Runs `kubectl apply` on a manifest.
    pub fn apply(&self, manifest: &str) -> String {
        let mut command = self.command("kubectl");
        must_succeed("apply", feed(command.args(["apply", "--validate=false", "-f", "-"]), manifest))
    }

    /// Gets an API path. Returns `None` if the object does not exist or the API server is unavailable.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.getter(path)()
    }

    /// Returns a closure that does [`Self::get`] on another thread.
    pub fn getter(&self, path: &str) -> impl Fn() -> Option<Value> + Clone + Send + use<> {
        let (proxy, path) = (format!("127.0.0.1:{}", self.port), path.to_owned());
        move || {
            let (status, body) = get_within(&proxy, TIMEOUT, &path)?;
            (status == 200).then(|| serde_json::from_str(&body).ok()).flatten()
        }
    }

    /// Returns the items of an API list.
    pub fn list(&self, path: &str) -> Vec<Value> {
        self.get(path).and_then(|list| list["items"].as_array().cloned()).unwrap_or_default()
    }

    /// Sends a request. Returns the status and body, or `None` if there is no response.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        self.send(ADMIN, method, path, "application/json", body)
    }

    /// Merges a patch into an object, and returns the updated object.
    #[track_caller]
    pub fn patch(&self, path: &str, patch: &Value) -> Value {
        self.patch_as(ADMIN, path, patch).unwrap_or_else(|err| panic!("{path}: {err}"))
    }

    /// Like [`Self::patch`], but as another user. Returns the error if the API server rejects the patch.
    #[track_caller]
    pub fn patch_as(&self, who: &str, path: &str, patch: &Value) -> Result<Value, String> {
        let kind = "application/strategic-merge-patch+json";
        let (status, body) = self.send(who, "PATCH", path, kind, &patch.to_string()).expect("the API server answers");
        if status == 200 { Ok(serde_json::from_str(&body).expect("an object")) } else { Err(body) }
    }

    fn send(&self, who: &str, method: &str, path: &str, kind: &str, body: &str) -> Option<(u16, String)> {
        let mut client = HttpClient::new(&format!("127.0.0.1:{}", self.port), TIMEOUT);
        let response = client.request(method, path, &format!("{who}\r\nContent-Type: {kind}\r\n"), body).ok()?;
        Some((response.status, response.body))
    }

    /// Creates a namespace that enforces Pod Security `restricted`.
    pub fn namespace(&self, name: &str) {
        let labels = "{pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}";
        let manifest = format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {name}, labels: {labels}}}");
        let path = format!("/api/v1/namespaces/{name}?fieldManager=e2e");
        let answer = self.send(ADMIN, "PATCH", &path, "application/apply-patch+yaml", &manifest);
        assert!(matches!(answer, Some((200 | 201, _))), "{name}: {answer:?}");

        // Without controllers, nothing creates the CA ConfigMap, and no pod needs it.
        if setting("API_ONLY").is_some() {
            return;
        }

        // Token volumes need the CA ConfigMap, which is created shortly after the namespace.
        eventually("the namespace has its CA", LONG, || {
            self.get(&format!("/api/v1/namespaces/{name}/configmaps/kube-root-ca.crt"))
        });
    }
}

/// Returns the seconds since a boot clock time.
pub fn seconds_since(began: u64) -> f64 {
    Duration::from_millis(boot_ms() - began).as_secs_f64()
}

/// Returns true if the cluster has the oldest version that the charts support.
pub fn is_oldest_kubernetes() -> bool {
    setting("KUBERNETES").is_some_and(|version| version == "oldest")
}

/// Returns the package's directory.
pub fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Finds a tool among this cluster's Kubernetes binaries, in the shared cache, or on the PATH.
fn tool(root: &Path, program: &str) -> PathBuf {
    let places = [root.join("kubernetes"), cache()].map(|place| place.join(program));
    places.into_iter().find(|place| place.exists()).unwrap_or_else(|| PathBuf::from(program))
}

/// Returns the directory that `scripts/e2e/setup` installs to.
pub fn cache() -> PathBuf {
    let home = setting("HOME").unwrap_or_else(|| "/root".into());
    setting("REDLEADER_KUBE").map_or_else(|| Path::new(&home).join(".cache/redleader/kube/bin"), PathBuf::from)
}

/// Runs a cluster script and panics if it fails.
pub fn script(name: &str, arguments: &[&str]) -> String {
    let path = package().join("scripts/e2e").join(name);
    let output = Command::new(&path).args(arguments).stdin(Stdio::null()).output();
    must_succeed(name, output.unwrap_or_else(|err| panic!("{}: {err}", path.display())))
}

/// Returns a command's output, and panics if the command failed.
#[track_caller]
pub fn must_succeed(what: &str, output: Output) -> String {
    let report = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{what}: {}\n{report}{}", output.status, String::from_utf8_lossy(&output.stderr));
    report
}

/// Asserts that a command failed with an error that contains all of `words`.
#[track_caller]
pub fn fails_with(output: &Output, words: &[&str]) {
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "succeeded, but expected an error with {words:?}");
    assert!(words.iter().all(|word| err.contains(word)), "{words:?} are not in: {err}");
}

/// Runs a command with `input` on its standard input.
pub fn feed(command: &mut Command, input: &str) -> Output {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().expect("the command is there");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("the command reads");
    child.wait_with_output().expect("the command ends")
}

/// Moves this thread, and all that it starts, into this network namespace. Requires root.
pub fn enter(netns: &Path) -> std::io::Result<()> {
    let netns = std::fs::File::open(netns)?;
    Ok(move_into_link_name_space(netns.as_fd(), Some(LinkNameSpaceType::Network))?)
}

/// Starts `kubectl proxy` in this thread's network namespace.
fn proxy(root: &Path) -> (Process, u16) {
    let mut command = Command::new(tool(root, "kubectl"));
    command.args(["proxy", "--port=0", "--disable-filter=true"]).env("KUBECONFIG", root.join("admin.kubeconfig"));
    command.env("GOGC", "400");
    let proxy = Process::start("kubectl proxy", command);
    let line = eventually("kubectl proxy prints its port", LONG, || proxy.stdout().into_iter().next()).text;
    let port = line.trim().rsplit(':').next().and_then(|port| port.parse().ok());
    (proxy, port.unwrap_or_else(|| panic!("kubectl proxy printed {line:?}")))
}

fn start(root: &Path) {
    if setting("API_ONLY").is_some() {
        script("cluster", &["api"]);
        return;
    }

    let began = boot_ms();
    script("cluster", &["up"]);
    figure("cluster", &format!("two nodes Ready after {:.1} s", seconds_since(began)));
    images(root);
    import_last_release(root);
}

/// Builds and imports every image.
fn images(root: &Path) {
    let began = boot_ms();
    let archive = root.join("redleader.tar");
    let archive = archive.to_string_lossy();
    script("build-image", &[&archive, IMAGE]);
    script("cluster", &["import", &archive]);
    figure("images", &format!("redleader's own in {:.1} s (quick if it is in the cache)", seconds_since(began)));
    let web = root.join("web");
    std::fs::create_dir_all(&web).expect("the directory is writable");
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition", "2024", "-O", "-C", "target-feature=+crt-static", "-C", "strip=symbols"]);
    rustc.args(["--target", &host(), "-o"]).arg(web.join("web")).arg(package().join("tests/e2e/web/web.rs"));
    must_succeed("rustc", rustc.output().expect("rustc is there"));
    copy_libraries_of_last_release(&web);
    for name in [WEB, WEB_2] {
        image(name, &web, "/web");
    }
    let node = root.join("node-image");
    node_root(&node);
    image(NODE, &node, "/bin/redis-server");
}

/// Imports the last release's image, if this checkout's history contains the release. It uses the binary that `make
/// test-all` built, and otherwise runs the full image build, which takes minutes.
fn import_last_release(root: &Path) {
    let released = Released::newest();
    if let Some(program) = released.binary() {
        let directory = root.join(released.version);
        copy_with_libraries(&program, &directory, "redleader");
        image(&released.image(), &directory, "/redleader");
        return;
    }
    let Some(source) = released.sources() else { return };
    let archive = root.join("released.tar");
    let mut build = Command::new(package().join("scripts/e2e/build-image"));
    build.arg(&archive).arg(released.image()).env("SOURCE", source);
    must_succeed("build-image", build.output().expect("the script is there"));
    script("cluster", &["import", &archive.to_string_lossy()]);
}

/// Returns the compiler's host target.
fn host() -> String {
    let report = must_succeed("rustc", Command::new("rustc").arg("-vV").output().expect("rustc is there"));
    report.lines().find_map(|line| line.strip_prefix("host: ")).expect("rustc prints its host").to_owned()
}

/// Builds an image from a directory, and imports it.
pub fn image(name: &str, directory: &Path, entry: &str) {
    let mut command = Command::new(package().join("scripts/e2e/cluster"));
    command.args(["image", name]).arg(directory).env("ENTRYPOINT", entry);
    must_succeed(name, command.output().expect("the script is there"));
}

/// Creates a root file system with the chart's default server, a shell, a TCP relay and their shared libraries.
fn node_root(root: &Path) {
    let mut server = cache().join("valkey/valkey-server");
    if !server.exists() {
        figure("Redis nodes", "the host's redis-server, because scripts/e2e/setup could not install Valkey");
        server = which("redis-server");
    }
    // Valkey's image has these names too. The server's name selects its function.
    copy_with_libraries(&server, root, "bin/valkey-server");
    for name in ["redis-server", "valkey-check-aof", "redis-check-aof"] {
        std::os::unix::fs::symlink("valkey-server", root.join("bin").join(name)).expect("the directory is writable");
    }
    for program in ["redis-cli", "rm", "sh", "sleep", "socat"] {
        copy_with_libraries(&which(program), root, &format!("bin/{program}"));
    }
}

/// Finds a program on the PATH.
pub fn which(program: &str) -> PathBuf {
    let path = must_succeed(program, Command::new("which").arg(program).output().expect("which is there"));
    PathBuf::from(path.trim())
}

/// Copies an executable and its shared libraries into this root file system.
pub fn copy_with_libraries(program: &Path, root: &Path, place: &str) {
    copy(program, &root.join(place));
    copy_libraries(program, root);
}

/// Lets the wrapper of the last release, which is dynamically linked, run in this root file system.
pub fn copy_libraries_of_last_release(root: &Path) {
    if let Some(program) = Released::newest().binary() {
        copy_libraries(&program, root);
    }
}

/// Installs pip and the Python client's build backend. Call it before the cluster starts, because that has no egress.
pub fn set_up_python() {
    set_up(&["--examples"]);
}

/// Runs scripts/setup with these arguments, which needs egress too.
pub fn set_up(arguments: &[&str]) {
    let setup = Command::new(package().join("scripts/setup")).args(arguments).output();
    must_succeed("scripts/setup", setup.expect("the script runs"));
}
