//! A real pseudo-terminal, with access to its input and output.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use test_support::wait_until;

/// Interrupt the foreground job.
pub const CTRL_C: &str = "\x03";
/// Suspend the foreground job.
pub const CTRL_Z: &str = "\x1a";
/// Stop the output.
pub const CTRL_S: &str = "\x13";

/// A terminal. It is closed on drop.
pub struct Terminal {
    keyboard: File,
    path: PathBuf,
    shown: Arc<Mutex<Vec<u8>>>,
    /// Keeps the terminal open when one of its jobs exits.
    _open: OwnedFd,
}

impl Terminal {
    pub fn new() -> Self {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let path = PathBuf::from(ptsname(&master, Vec::new()).unwrap().into_string().unwrap());
        let open = open(&path, OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty()).unwrap();
        let mut screen = File::from(master.as_fd().try_clone_to_owned().unwrap());
        let shown = Arc::new(Mutex::new(Vec::new()));
        let output = Arc::downgrade(&shown);
        std::thread::spawn(move || {
            let (mut bytes, timeout) = ([0; 4096], Timespec { tv_sec: 0, tv_nsec: 20_000_000 });
            // Stop when the `Terminal` is dropped, because it hangs up only once every descriptor of this end is
            // closed.
            while let Some(output) = output.upgrade() {
                if poll(&mut [PollFd::new(&screen, PollFlags::IN)], Some(&timeout)).unwrap_or(0) == 0 {
                    continue;
                }
                let Ok(count @ 1..) = screen.read(&mut bytes) else { return };
                output.lock().unwrap().extend_from_slice(&bytes[..count]);
            }
        });
        Self { keyboard: File::from(master), path, shown, _open: open }
    }

    /// Returns the device path for programs to open.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn type_in(&self, keys: &str) {
        (&self.keyboard).write_all(keys.as_bytes()).unwrap();
    }

    /// Returns all output so far.
    pub fn shown(&self) -> String {
        String::from_utf8_lossy(&self.shown.lock().unwrap()).into_owned()
    }

    /// Waits until the output contains `text` at least `n` times.
    #[track_caller]
    pub fn wait_shown(&self, text: &str, n: usize, deadline: Duration) {
        let is_shown = || self.shown().matches(text).count() >= n;
        wait_until(&format!("the terminal shows {text:?} {n} times"), deadline, is_shown);
    }
}
