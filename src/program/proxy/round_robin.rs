//! Schedules large transfers round-robin, so that a small request waits for one of them at a time, and not for all.
//!
//! The runtime polls for new input only when its ready tasks have run, and a transfer at full speed is always ready.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::sync::{mpsc, oneshot};
use tokio::task::{spawn_local, yield_now};

use super::read_limit::LARGEST_READ_BYTES;

thread_local! {
    /// The sockets that wait for their next quantum, each of them at most once.
    static QUEUE: mpsc::UnboundedSender<oneshot::Sender<()>> = {
        let (queue, waiting) = mpsc::unbounded_channel();
        spawn_local(grant_quanta(waiting));
        queue
    };
}

/// Grants one quantum each time that the runtime has polled for input. A quantum is no lock, so it blocks nobody.
async fn grant_quanta(mut waiting: mpsc::UnboundedReceiver<oneshot::Sender<()>>) {
    while let Some(socket) = waiting.recv().await {
        if socket.send(()).is_ok() {
            yield_now().await;
        }
    }
}

/// One socket's use of its quantum, which is the number of bytes that it may read before the others run.
#[derive(Debug, Default)]
pub(super) struct Quantum {
    read_bytes: Cell<usize>,
    next: RefCell<Option<oneshot::Receiver<()>>>,
}

impl Quantum {
    pub(super) fn note_read(&self, count: usize) {
        self.read_bytes.update(|bytes| bytes + count);
    }

    /// Starts a new quantum, because the next input answers this write. The small responses on a kept connection would
    /// otherwise add up to a large transfer.
    pub(super) fn note_write(&self) {
        self.read_bytes.set(0);
    }

    /// Waits for the next quantum, if the socket has used up this one.
    pub(super) fn poll_may_read(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self.read_bytes.get() < LARGEST_READ_BYTES {
            return Poll::Ready(());
        }

        // The task that grants the quanta ends only with the thread, and a socket may read then too.
        let mut next = self.next.borrow_mut();
        let _granted_or_ended = ready!(Pin::new(next.get_or_insert_with(join_queue)).poll(cx));

        *next = None;
        self.read_bytes.set(0);
        Poll::Ready(())
    }
}

fn join_queue() -> oneshot::Receiver<()> {
    let (grant, granted) = oneshot::channel();
    // A failure drops the sender, which ends the wait.
    let _ = QUEUE.with(|queue| queue.send(grant));
    granted
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::rc::Rc;
    use std::task::Waker;

    use tokio::task::LocalSet;

    use super::*;

    #[tokio::test]
    async fn small_responses_on_one_connection_never_wait() {
        let exchanges = async {
            let quantum = Quantum::default();
            let mut cx = Context::from_waker(Waker::noop());
            for _ in 0..100 {
                quantum.note_write();
                assert!(quantum.poll_may_read(&mut cx).is_ready());
                quantum.note_read(8 * 1024);
            }
        };
        LocalSet::new().run_until(exchanges).await;
    }

    #[tokio::test]
    async fn transfers_that_are_always_ready_alternate() {
        let order = Rc::new(RefCell::new(String::new()));
        let transfer = async |name: char, order: Rc<RefCell<String>>| {
            let quantum = Quantum::default();
            for _ in 0..6 {
                poll_fn(|cx| quantum.poll_may_read(cx)).await;
                quantum.note_read(LARGEST_READ_BYTES.div_ceil(2));
                order.borrow_mut().push(name);
            }
        };

        let tasks = LocalSet::new();
        let transfers = ['a', 'b'].map(|name| tasks.spawn_local(transfer(name, Rc::clone(&order))));
        for transfer in transfers {
            tasks.run_until(transfer).await.unwrap();
        }
        assert_eq!(*order.borrow(), "aabbaabbaabb");
    }
}
