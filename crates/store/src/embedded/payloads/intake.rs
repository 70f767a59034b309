//! The queue for the threads that write payloads. It holds appends that have payloads, and any later appends of the
//! same runs.
//!
//! Only one thread at a time works for a run, so that its appends reach the journal in order. Like the journal's queue,
//! this one is bounded by its callers. It has two *lanes*, for small and for large payloads, each with its own threads,
//! so small payloads never wait for large ones.

use std::collections::VecDeque;
use std::collections::hash_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

use crane_core::{RunId, limits};

use crate::Append;
use crate::embedded::live::RunMap;
use crate::embedded::lock;
use crate::embedded::queue::{Job, Queue, Waiter};

/// One lane is for the appends whose payloads fit into the journal, and one for the others.
pub(crate) const LANES: usize = 2;

/// An append that waits for a payload thread.
pub(crate) struct QueuedAppend {
    pub(crate) append: Append,
    pub(crate) waiter: Waiter,
    /// Whether the append came after the store was closed.
    pub(crate) is_late: bool,
}

#[derive(Default)]
struct Inner {
    /// The queued appends of each run. A run keeps its entry until its last append was passed to the journal.
    queued: RunMap<VecDeque<QueuedAppend>>,
    /// The queued runs for which no thread works, by the lane of their next append.
    ready: [VecDeque<RunId>; LANES],
    /// For each run, the number of appends that a thread took and whose outcome is not known yet.
    in_progress: RunMap<usize>,
    closing: bool,
    ended: bool,
}

/// Appends on their way to the payload threads.
#[derive(Default)]
pub(crate) struct Intake {
    inner: Mutex<Inner>,
    /// Whether any run is queued. While none is, other appends need not take the lock.
    is_busy: AtomicBool,
    /// The most bytes of payloads in the first lane.
    small_bytes: usize,
    wake: [Condvar; LANES],
    closed: Condvar,
}

impl Intake {
    /// An empty queue, whose first lane takes appends with up to `small_bytes` of payloads.
    pub(crate) fn new(small_bytes: usize) -> Self {
        Self {
            small_bytes,
            ..Self::default()
        }
    }

    /// Offers the next append of a run to the threads of its lane.
    fn offer(&self, ready: &mut [VecDeque<RunId>; LANES], next: &Append) {
        let lane = usize::from(next.payload_bytes() > self.small_bytes);
        ready[lane].push_back(next.run);
        self.wake[lane].notify_one();
    }

    /// Whether the run has an append here, which its next one must follow.
    pub(crate) fn has(&self, run: RunId) -> bool {
        self.is_busy.load(Ordering::Acquire) && lock(&self.inner).queued.contains_key(&run)
    }

    /// Adds an append.
    pub(crate) fn push(&self, append: Append, waiter: Waiter) {
        let inner = &mut *lock(&self.inner);
        let queued = inner.queued.entry(append.run).or_insert_with(|| {
            self.offer(&mut inner.ready, &append);
            VecDeque::new()
        });
        queued.push_back(QueuedAppend {
            append,
            waiter,
            is_late: inner.closing,
        });
        self.is_busy.store(true, Ordering::Release);
    }

    /// Waits for an append, which is in progress from then on; `None` when the store is gone.
    pub(crate) fn take(&self, lane: usize) -> Option<QueuedAppend> {
        let is_idle = |inner: &mut Inner| inner.ready[lane].is_empty() && !inner.ended;
        let woken = self.wake[lane].wait_while(lock(&self.inner), is_idle);
        let mut inner = woken.unwrap_or_else(PoisonError::into_inner);
        // After the store is dropped, the other lane's threads may have exited, so take their work too.
        let own = inner.ready[lane].pop_front();
        let run = own.or_else(|| inner.ready.iter_mut().find_map(VecDeque::pop_front))?;
        *inner.in_progress.entry(run).or_default() += 1;
        let mut next = inner.queued.get_mut(&run)?.pop_front()?;
        next.is_late |= inner.ended;
        Some(next)
    }

    /// Gives the journal the append that was taken, unless it was refused, and lets the run's next one follow.
    pub(crate) fn pass_on(&self, run: RunId, mut job: Option<Job>, journal: &Queue) {
        let inner = &mut *lock(&self.inner);
        // After the store is dropped, nobody reads the journal's queue. Dropping the job answers its caller instead.
        if let Some(job) = job.take_if(|_| !inner.ended) {
            journal.push(job);
        }
        if let Some(next) = inner.queued.get(&run).and_then(VecDeque::front) {
            self.offer(&mut inner.ready, &next.append);
        } else {
            inner.queued.remove(&run);
        }
        if inner.queued.is_empty() {
            self.is_busy.store(false, Ordering::Release);
            if inner.closing {
                journal.close();
            }
        }
    }

    /// Notes that the outcome of an append is known.
    pub(crate) fn settle(&self, run: RunId) {
        if let Entry::Occupied(mut count) = lock(&self.inner).in_progress.entry(run) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Whether an append that relies on the run's references is on its way to the journal, or may already be in it.
    pub(crate) fn is_in_progress(&self, run: RunId) -> bool {
        lock(&self.inner).in_progress.contains_key(&run)
    }

    /// Closes the journal's queue as soon as it has all that is queued here.
    pub(crate) fn close(&self, journal: &Queue) {
        let mut inner = lock(&self.inner);
        inner.closing = true;
        if inner.queued.is_empty() {
            journal.close();
        }
        self.closed.notify_all();
    }

    /// The store is gone: what is queued is refused.
    pub(crate) fn end(&self) {
        let mut inner = lock(&self.inner);
        inner.closing = true;
        inner.ended = true;
        self.closed.notify_all();
        self.wake.iter().for_each(Condvar::notify_all);
    }

    /// Waits a moment for disk space; returns whether the store is closing.
    pub(crate) fn pause(&self) -> bool {
        let (inner, _) = self
            .closed
            .wait_timeout_while(lock(&self.inner), limits::SPACE_PAUSE, |inner| {
                !inner.closing
            })
            .unwrap_or_else(PoisonError::into_inner);
        inner.closing
    }
}

impl std::fmt::Debug for Intake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Intake")
    }
}
