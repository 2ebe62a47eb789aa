//! A destination for stderr that is read slowly or not at all.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{CWD, Mode, OFlags, mkfifoat, open};

use super::terminal::{CTRL_S, Terminal};
use test_support::witness::program_after_setup;
use test_support::{ReplicaOptions, TempDir, eventually, let_time_pass, wait_until};

/// The kind of reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A pipe that nobody reads.
    Nobody,
    /// A pipe that is read at 500 bytes a second.
    Slow,
    /// A terminal whose output was stopped.
    StoppedTerminal,
}

impl Reader {
    pub const ALL: [Self; 3] = [Self::Nobody, Self::Slow, Self::StoppedTerminal];
}

/// The standard error of one replica.
pub struct Stderr {
    path: PathBuf,
    /// Our end of the pipe, which also keeps it open.
    pipe: Option<File>,
    _terminal: Option<Terminal>,
    _directory: TempDir,
    is_dropped: Arc<AtomicBool>,
}

impl Stderr {
    pub fn new(reader: Reader) -> Self {
        let (directory, is_dropped) = (TempDir::new(), Arc::new(AtomicBool::new(false)));
        if reader == Reader::StoppedTerminal {
            let terminal = Terminal::new();
            terminal.type_in(CTRL_S);
            let path = terminal.path().to_owned();
            return Self { path, pipe: None, _terminal: Some(terminal), _directory: directory, is_dropped };
        }
        let path = directory.join("stderr");
        mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR).unwrap();
        let pipe = File::from(open(&path, OFlags::RDWR | OFlags::CLOEXEC, Mode::empty()).unwrap());
        if reader == Reader::Slow {
            let (mut pipe, is_dropped) = (pipe.try_clone().unwrap(), Arc::clone(&is_dropped));
            std::thread::spawn(move || {
                while !is_dropped.load(Ordering::SeqCst) && pipe.read(&mut [0; 50]).is_ok() {
                    let_time_pass("500 bytes a second", Duration::from_millis(100));
                }
            });
        }
        Self { path, pipe: Some(pipe), _terminal: None, _directory: directory, is_dropped }
    }

    /// Redirects the replica's standard error to this destination.
    pub fn redirect(&self, options: ReplicaOptions, program: &Path) -> ReplicaOptions {
        program_after_setup(options, &format!("exec 2>>{}", self.path.display()), program)
    }

    /// Fills the buffer, and waits until a write would block.
    #[track_caller]
    pub fn fill(&self) {
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        // Open a new file description, so that only our writes are non-blocking.
        let mut file = File::from(open(&self.path, flags, Mode::empty()).unwrap());
        wait_until("writes to the log would block", Duration::from_secs(10), || {
            while self.pipe.is_some() && file.write(&[b'\n'; 4096]).is_ok() {}
            let mut writable = [PollFd::new(&file, PollFlags::OUT)];
            poll(&mut writable, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).unwrap() == 0
        });
    }

    /// Starts reading, and passes each line to `take` until that returns `Some`.
    #[track_caller]
    pub fn read_until<T>(&self, what: &str, deadline: Duration, mut take: impl FnMut(&str) -> Option<T>) -> T {
        let pipe = self.pipe.as_ref().expect("a pipe");
        let mut reader = pipe;
        let mut text = Vec::new();
        eventually(what, deadline, || {
            let mut ready = [PollFd::new(pipe, PollFlags::IN)];
            while poll(&mut ready, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).unwrap() > 0 {
                let mut bytes = [0; 4096];
                let count = reader.read(&mut bytes).unwrap();
                text.extend_from_slice(&bytes[..count]);
            }
            while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = text.drain(..=end).collect();
                if let Some(found) = take(String::from_utf8_lossy(&line).trim_end()) {
                    return Some(found);
                }
            }
            None
        })
    }
}

impl Drop for Stderr {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
    }
}
