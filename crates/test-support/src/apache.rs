//! Debian's Apache with Debian's own `status.conf`, which admits only local clients to `/server-status`. Needs root.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::http::get;
use super::network::Network;
use super::process::Process;
use super::temp::TempDir;
use super::wait::{SOON, wait_until};

const MODULES: [&str; 4] = ["mpm_event", "authz_core", "authz_host", "status"];

/// The files of an Apache that listens on all addresses.
#[derive(Debug)]
pub struct Apache {
    directory: TempDir,
    config: PathBuf,
}

impl Apache {
    pub const PROGRAM: &str = "/usr/sbin/apache2";
    pub const STATUS_CONFIG: &str = "/etc/apache2/mods-available/status.conf";
    pub const PORT: u16 = 8080;

    pub fn new() -> Self {
        assert!(Path::new(Self::STATUS_CONFIG).exists(), "Apache is missing: run scripts/setup as root");
        let directory = TempDir::new();
        std::fs::set_permissions(directory.path(), Permissions::from_mode(0o777)).unwrap();
        let config = directory.write("apache2.conf", &Self::config(directory.path()));
        Self { directory, config }
    }

    /// Returns the paths of the modules that [`Self::config`] loads.
    pub fn modules() -> [String; 4] {
        MODULES.map(|name| format!("/usr/lib/apache2/modules/mod_{name}.so"))
    }

    /// Returns a configuration that writes only to `directory`.
    pub fn config(directory: &Path) -> String {
        let modules = MODULES.iter().zip(Self::modules());
        let loads: Vec<String> = modules.map(|(name, path)| format!("LoadModule {name}_module {path}")).collect();
        format!(
            "{}\nServerRoot {}\nDefaultRuntimeDir .\nPidFile pid\nErrorLog errors\nServerName app\nListen {}\n\
             Include {}\n",
            loads.join("\n"),
            directory.display(),
            Self::PORT,
            Self::STATUS_CONFIG
        )
    }

    /// Returns the command, which runs a single process.
    pub fn command(&self) -> Vec<&str> {
        // Apache does not serve as root, and a change of user clears the parent-death signal.
        let as_nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=KILL"];
        let directory = self.directory.path().to_str().unwrap();
        [&as_nobody[..], &[Self::PROGRAM, "-X", "-d", directory, "-f", self.config.to_str().unwrap()]].concat()
    }

    /// Starts it in a network namespace, and waits until it answers.
    pub fn start(&self, network: &Network) -> Process {
        let words = self.command();
        let process = Process::start("apache2", network.command(words[0], &words[1..]));
        wait_until("Apache answers", SOON, || {
            assert!(process.ended().is_none(), "Apache has exited");
            get(&format!("{}:{}", network.theirs(), Self::PORT), "/").is_ok()
        });
        process
    }
}
