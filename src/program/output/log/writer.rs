//! The only thread that writes to stderr. Other threads queue their lines and never block.
//!
//! A pipe that is not read, or a terminal that was stopped with Ctrl-S, blocks every thread that writes to it.
//! `O_NONBLOCK` is not an option, because the child shares the pipe and would be affected too.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::SigSet;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::setpriority_process;
use rustix::thread::{SecureComputingMode, gettid, secure_computing_mode};

use crate::clock;

/// The queue capacity: about 200 lines, in addition to the 64 KiB that a pipe holds.
const MAX_WAITING_BYTES: usize = 64 * 1024;

/// The nice value of the writer thread, from 0 to 19.
const NICENESS: i32 = 10;

/// The longest wait for a writer thread that gets no CPU time.
const MAX_STARVATION: Duration = Duration::from_secs(5);
/// The interval at which [`Writer::finish`] checks the state of the writer thread.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The number of lines that all writers of this process have dropped.
pub(super) static DROPPED: AtomicU64 = AtomicU64::new(0);

/// A handle to the thread that writes queued lines in order.
#[derive(Debug)]
pub(super) struct Writer(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    /// Notified when a line is queued, and when a line has been written.
    changed: Condvar,
    /// The thread's `stat` file in /proc, if there is one. It is set when the thread first runs.
    stat: OnceLock<Option<PathBuf>>,
}

#[derive(Debug, Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The number of dropped lines that are not reported yet. Until they are, new lines are dropped too, so that the
    /// report appears at the position of the gap.
    missing: u64,
    is_writing: bool,
}

enum Job {
    Write(Vec<u8>),
    Report(u64),
}

impl Writer {
    /// Starts the thread. Once there is room again after a gap, it calls `report` with the number of dropped lines.
    pub(super) fn start(stderr: OwnedFd, report: fn(u64)) -> io::Result<Self> {
        let writer = Self(Arc::default());
        let shared = Arc::clone(&writer.0);
        thread::Builder::new().name("log".into()).spawn(move || shared.run(&File::from(stderr), report))?;
        Ok(writer)
    }

    /// Queues a line, or drops it if the queue is full. Never blocks.
    pub(super) fn push(&self, line: &[u8]) {
        let mut queue = self.0.lock();
        let is_full = !queue.lines.is_empty() && queue.bytes + line.len() > MAX_WAITING_BYTES;
        if is_full || queue.missing > 0 {
            queue.missing += 1;
            DROPPED.fetch_add(1, Ordering::Relaxed);
            return;
        }
        queue.bytes += line.len();
        queue.lines.push_back(line.to_vec());
        self.0.changed.notify_all();
    }

    /// Waits until all lines are written, or until stderr has blocked for `limit`. On a busy host, the low priority of
    /// the thread alone can delay it for longer than that.
    pub(super) fn finish(&self, limit: Duration) {
        let is_busy = |queue: &mut Queue| queue.is_writing || queue.missing > 0 || !queue.lines.is_empty();
        let began = clock::now();
        let mut blocked = Duration::ZERO;
        while blocked < limit && clock::now().since(began) < limit.max(MAX_STARVATION) {
            let checked = clock::now();
            let waited = self.0.changed.wait_timeout_while(self.0.lock(), CHECK_INTERVAL, is_busy);
            if !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out() {
                return;
            }
            if !self.0.is_runnable() {
                blocked += clock::now().since(checked);
            }
        }
    }
}

impl Shared {
    fn run(&self, stderr: &File, report: fn(u64)) {
        // With `stty tostop`, a background process that writes to the terminal is stopped unless the thread blocks
        // SIGTTOU. This thread starts no process that could inherit its signal mask.
        let _ = SigSet::all().thread_block();
        self.stat.get_or_init(|| fs::canonicalize("/proc/thread-self/stat").ok());
        // A seccomp filter may kill the process for calling `setpriority`.
        let mut may_be_nice = secure_computing_mode() != Ok(SecureComputingMode::Filter);

        loop {
            match self.next_job() {
                Job::Write(line) => {
                    if write_all(stderr, &line).is_err() {
                        DROPPED.fetch_add(1, Ordering::Relaxed);
                    }
                    // On a busy host, the election takes priority over its log. Lower the priority only after the first
                    // line, which may be a fatal error that must be written before the exit. On Linux this affects only
                    // this thread.
                    if std::mem::take(&mut may_be_nice) {
                        let _ = setpriority_process(Some(gettid()), NICENESS);
                    }
                }
                Job::Report(count) => report(count),
            }
        }
    }

    /// Returns true if the thread runs or waits for a CPU, and so does not wait for stderr.
    fn is_runnable(&self) -> bool {
        let Some(path) = self.stat.get() else { return true };
        path.as_ref().and_then(|path| fs::read_to_string(path).ok()).is_some_and(|stat| stat.contains(") R "))
    }

    fn next_job(&self) -> Job {
        let mut queue = self.lock();
        queue.is_writing = false;
        self.changed.notify_all();
        loop {
            if queue.missing > 0 && queue.bytes <= MAX_WAITING_BYTES / 2 {
                queue.is_writing = true;
                return Job::Report(std::mem::take(&mut queue.missing));
            }
            if let Some(line) = queue.lines.pop_front() {
                queue.bytes -= line.len();
                queue.is_writing = true;
                return Job::Write(line);
            }
            queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes a line, in a single `write` call if possible, so that lines of different processes do not interleave.
fn write_all(mut stderr: &File, mut line: &[u8]) -> io::Result<()> {
    while !line.is_empty() {
        match stderr.write(line) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(count) => line = &line[count..],
            Err(err) if err.kind() == ErrorKind::Interrupted => {}
            // Another process that shares the pipe has made it non-blocking, as some runtimes do.
            Err(err) if err.kind() == ErrorKind::WouldBlock => {
                poll(&mut [PollFd::new(&stderr.as_fd(), PollFlags::OUT)], None)?;
            }
            Err(err) => return Err(err),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::OpenOptionsExt as _;

    use rustix::fs::OFlags;

    use super::*;

    const LINE: [u8; 1024] = [b'x'; 1024];

    /// Fills the pipe through a separate open file description, so that only these writes are non-blocking.
    fn fill(pipe: &impl AsRawFd) {
        let path = format!("/proc/self/fd/{}", pipe.as_raw_fd());
        let nonblocking = OFlags::NONBLOCK.bits().cast_signed();
        let mut pipe = File::options().write(true).custom_flags(nonblocking).open(path).unwrap();
        while pipe.write(&[b'\n'; 4096]).is_ok() {}
    }

    #[test]
    fn the_last_lines_are_written_although_the_thread_needs_longer_than_the_limit() {
        const LIMIT: Duration = Duration::from_millis(250);
        // A thread that computes is in the same state as one that waits for a CPU.
        let compute = |_| {
            let began = clock::now();
            while clock::now().since(began) < LIMIT * 2 {}
        };
        let (reader, pipe) = io::pipe().unwrap();
        let writer = Writer::start(pipe.into(), compute).unwrap();
        *writer.0.lock() = Queue { lines: [b"last\n".to_vec()].into(), bytes: 5, missing: 1, is_writing: false };
        writer.0.changed.notify_all();
        writer.finish(LIMIT);
        assert_eq!(rustix::io::ioctl_fionread(reader), Ok(5));
    }

    #[test]
    fn lines_for_a_full_pipe_are_dropped_and_reported_once_it_is_read() {
        static REPORTED: AtomicU64 = AtomicU64::new(0);
        let (reader, pipe) = io::pipe().unwrap();
        fill(&pipe);
        let writer = Writer::start(pipe.into(), |count| {
            REPORTED.fetch_add(count, Ordering::SeqCst);
        })
        .unwrap();
        let mut line = LINE.to_vec();
        line.push(b'\n');
        (0..400).for_each(|_| writer.push(&line));
        writer.finish(Duration::from_millis(20));
        assert_eq!(REPORTED.load(Ordering::SeqCst), 0);
        let missing = writer.0.lock().missing;
        assert!((200..400).contains(&missing), "{missing} dropped");
        let mut lines = BufReader::new(reader).lines().filter(|line| !line.as_ref().unwrap().is_empty());
        let kept = 400 - usize::try_from(missing).unwrap();
        assert!(lines.by_ref().take(kept).all(|read| read.unwrap().len() == LINE.len()));
        writer.finish(Duration::from_secs(60));
        assert_eq!(REPORTED.load(Ordering::SeqCst), missing);
        writer.push(b"again\n");
        assert_eq!(lines.next().unwrap().unwrap(), "again");
    }
}
