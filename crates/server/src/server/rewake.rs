//! An optimization that polls a future again at once if it woke itself during a poll.
//!
//! hyper hands each request's body to its own task through a channel. tokio treats such a wake as a yield, and wakes
//! another thread that then finds nothing to do.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// Polls in a row, after which other tasks have their turn.
const POLLS: usize = 4;

const IDLE: u8 = 0;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct Rewake {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Rewake {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, Ordering::AcqRel) & POLLING == 0 {
            self.task.wake();
        }
    }
}

/// Awaits `future`.
pub(super) async fn rewaking<F: Future>(future: F) -> F::Output {
    let (mut future, rewake) = (pin!(future), Arc::new(Rewake::default()));
    let waker = Waker::from(rewake.clone());
    poll_fn(|task| {
        rewake.task.register(task.waker());
        for _ in 0..POLLS {
            rewake.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || rewake.state.swap(IDLE, Ordering::AcqRel) & WOKEN == 0 {
                return polled;
            }
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn the_task_is_woken_for_later_wakes_and_for_too_many_but_not_for_a_few() {
        let wakes = Arc::new(Wakes::default());
        let task = Waker::from(wakes.clone());
        let (left, kept) = (AtomicUsize::new(POLLS - 1), AtomicWaker::new());
        let mut future = pin!(rewaking(poll_fn(|inner| {
            kept.register(inner.waker());
            if left.load(Ordering::Relaxed) > 0 {
                left.fetch_sub(1, Ordering::Relaxed);
                inner.waker().wake_by_ref();
            }
            Poll::<()>::Pending
        })));
        let mut poll = || {
            assert!(
                future
                    .as_mut()
                    .poll(&mut Context::from_waker(&task))
                    .is_pending()
            );
            (
                left.load(Ordering::Relaxed),
                wakes.0.load(Ordering::Relaxed),
            )
        };
        assert_eq!(poll(), (0, 0));
        kept.wake();
        assert_eq!(poll(), (0, 1));
        left.store(100, Ordering::Relaxed);
        assert_eq!(poll(), (100 - POLLS, 2));
    }
}
