//! One direction of a stream.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io::IoSlice;

use hyper::body::Bytes;
use tokio::sync::SetOnce;

use super::monitor::Monitor;
use crate::program::proxy::delivery::{self, Output};
use crate::program::proxy::http2::Side;
use crate::program::proxy::socket::{Fault, Socket};

/// The input that a pipe may still read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowance {
    Unlimited,
    Bytes(usize),
}

/// The copying from one socket to the other.
pub(super) struct Pipe<'a> {
    pub(super) sender: Side,
    pub(super) from: &'a Socket,
    pub(super) to: &'a Socket,
    monitor: &'a Monitor,
    pub(super) allowance: Cell<Allowance>,
    /// The bytes that were read and not written yet. They outlive [`Pipe::run`], because they may end a response.
    pub(super) unsent: RefCell<Vec<u8>>,
    /// `Ok` once the FIN has been passed on, or the fault of either socket.
    pub(super) end: SetOnce<Result<(), Fault>>,
}

impl<'a> Pipe<'a> {
    pub(super) fn new(sender: Side, from: &'a Socket, to: &'a Socket, monitor: &'a Monitor) -> Self {
        let allowance = Cell::new(Allowance::Unlimited);
        Self { sender, from, to, monitor, allowance, unsent: RefCell::default(), end: SetOnce::new() }
    }

    pub(super) async fn run(&self, read_ahead: Bytes) {
        self.unsent.replace(read_ahead.into());
        let end = self.copy().await;
        // A pipe runs once, so its end is not set yet.
        let _ = self.end.set(end);
    }

    async fn copy(&self) -> Result<(), Fault> {
        let limit = || match self.allowance.get() {
            Allowance::Unlimited => usize::MAX,
            Allowance::Bytes(left) => left,
        };

        loop {
            self.flush().await?;
            let chunk = tokio::select! {
                biased;
                chunk = self.from.read(limit) => chunk?,
                frames = self.monitor.own_frames(), if self.sender == Side::App && self.monitor.is_following() => {
                    self.unsent.replace(frames);
                    continue;
                }
            };

            if chunk.is_empty() {
                self.monitor.end(self.sender);
                // A FIN would hide the unsent bytes, which a later reset would then discard. It cannot overtake them
                // anyway. If they are not read in time, the kernel still tries.
                let _ = Box::pin(delivery::wait(self.to, Output::Complete, self.to.sent())).await;
                self.to.half_close();
                return Ok(());
            }

            if let Allowance::Bytes(left) = self.allowance.get() {
                self.allowance.set(Allowance::Bytes(left - chunk.len()));
            }
            self.unsent.replace(self.monitor.pass(self.sender, chunk));
        }
    }

    async fn flush(&self) -> Result<(), Fault> {
        while !self.unsent.borrow().is_empty() {
            let count = poll_fn(|cx| self.to.poll_write(cx, &[IoSlice::new(&self.unsent.borrow())])).await?;
            self.unsent.borrow_mut().drain(..count);
        }
        // An idle connection needs no buffer.
        self.unsent.take();
        Ok(())
    }
}
