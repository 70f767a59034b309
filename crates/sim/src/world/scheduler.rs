//! Runs all processes on one thread, in an order that the seed decides.
//!
//! A process is an ordinary tokio runtime. Its turn lasts until it parks, which it does after 1 to 64 polls or when it is
//! idle. Time jumps to the next moment at which some process has work.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeMetrics};
use tokio::task::JoinHandle;

use super::{Machine, Millis, OUTSIDE, below, chance, pick};

/// When each seed begins: at 08:00 UTC, far from the midnight at which daily budgets start over.
const FIRST_DAY: Duration = Duration::from_secs(1_800_000_000);
const FIRST_UPTIME: Duration = Duration::from_secs(1_000);

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
    static MICROS: Cell<u64> = const { Cell::new(0) };
    /// The clock skew of the current process, in milliseconds.
    static SKEW: Cell<i64> = const { Cell::new(0) };
    /// The waker that ends the current process's turn.
    static TURN: Cell<Option<Waker>> = const { Cell::new(None) };
    /// When the process that has just parked has its next timer.
    static PARKED_UNTIL: Cell<Option<u64>> = const { Cell::new(None) };
    static STARTED: RefCell<Vec<Slot>> = const { RefCell::new(Vec::new()) };
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
    static FIRST: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
    static HASH: RefCell<DefaultHasher> = RefCell::default();
}

/// A simulated process.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) machine: Machine,
    pub(crate) tasks: Handle,
    skew: AtomicI64,
    is_dead: AtomicBool,
    paused_until: AtomicU64,
}

impl Process {
    pub(crate) fn start(machine: Machine) -> Arc<Self> {
        let mut builder = Builder::new_current_thread();
        builder.enable_all().event_interval(1 << below(7));
        builder.global_queue_interval(2 + below(30) as u32);
        let runtime = builder.build().expect("a runtime starts");
        let process = Arc::new(Self {
            machine,
            tasks: runtime.handle().clone(),
            skew: AtomicI64::new(0),
            is_dead: AtomicBool::new(false),
            paused_until: AtomicU64::new(0),
        });
        let slot = Slot {
            process: process.clone(),
            metrics: runtime.metrics(),
            runtime,
            next_timer: 0,
        };
        STARTED.with_borrow_mut(|started| started.push(slot));
        process
    }

    /// The process whose turn it is.
    pub(crate) fn current() -> Arc<Self> {
        CURRENT.with_borrow(Clone::clone).expect("a seed runs")
    }

    /// The process of [`OUTSIDE`].
    pub(crate) fn outside() -> Arc<Self> {
        FIRST.with_borrow(Clone::clone).expect("a seed runs")
    }

    /// Tasks are boxed, since tokio compiles much code for each type of future.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.tasks.spawn(Box::pin(work) as BoxFuture<'static, ()>)
    }

    /// Kills the process as SIGKILL does: it gets no further turn.
    pub(crate) fn kill(&self) {
        self.is_dead.store(true, Relaxed);
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.is_dead.load(Relaxed)
    }

    /// Pauses the process as SIGSTOP and SIGCONT do. Its clocks keep running.
    pub(crate) fn pause(&self, time: Millis) {
        self.paused_until
            .fetch_max(MICROS.get() + time * 1_000, Relaxed);
    }

    /// Sets the process's wall clock ahead of the true time by `millis`.
    pub(crate) fn set_skew(&self, millis: i64) {
        self.skew.store(millis, Relaxed);
    }
}

struct Slot {
    process: Arc<Process>,
    runtime: Runtime,
    metrics: RuntimeMetrics,
    next_timer: u64,
}

impl Slot {
    fn due(&self) -> u64 {
        if self.process.is_dead() {
            return 0;
        }
        // A task that another process has woken is in the global queue.
        let is_woken = self.metrics.global_queue_depth() > 0;
        let due = if is_woken { 0 } else { self.next_timer };
        due.max(self.process.paused_until.load(Relaxed))
    }

    fn take_turn(&mut self) {
        self.next_timer = self.runtime.block_on(poll_fn(|context| {
            PARKED_UNTIL.take().map(Poll::Ready).unwrap_or_else(|| {
                TURN.set(Some(context.waker().clone()));
                Poll::Pending
            })
        }));
    }
}

/// Runs `main` on [`OUTSIDE`], and returns a hash of everything that happened. It can be called only once in a real
/// process, since tokio and ractor have global counters.
pub(crate) fn run(seed: u64, main: impl Future<Output = ()> + Send + 'static) -> u64 {
    chance::seed(seed);
    IS_RUNNING.set(true);
    FIRST.set(Some(Process::start(OUTSIDE)));
    let main = Process::outside().spawn(main);
    let (mut slots, mut ready) = (Vec::new(), Vec::new());
    while !main.is_finished() {
        slots.extend(STARTED.take());
        let next = slots
            .iter()
            .map(Slot::due)
            .min()
            .filter(|due| *due < u64::MAX);
        let next = next.expect("some process has a timer").max(MICROS.get());
        ready.clear();
        ready.extend((0..slots.len()).filter(|at| slots[*at].due() <= next));
        let chosen = pick(&ready);
        // A turn takes time, so that a loop that yields cannot stop the clock.
        MICROS.set(next + 1 + below(20));
        let process = slots[chosen].process.clone();
        SKEW.set(process.skew.load(Relaxed));
        CURRENT.set(Some(process.clone()));
        absorb(&process.machine.to_le_bytes());
        match process.is_dead() {
            true => drop(slots.remove(chosen)),
            false => slots[chosen].take_turn(),
        }
    }
    std::mem::forget(slots);
    HASH.with_borrow(Hasher::finish)
}

/// Adds bytes, and the time, to the hash of the seed.
pub(crate) fn absorb(bytes: &[u8]) {
    HASH.with_borrow_mut(|hash| {
        hash.write_u64(MICROS.get());
        hash.write(bytes);
    });
}

/// Ends the turn of a process that is idle for `time`, or indefinitely if that is `None`.
pub(super) fn park(time: Option<Millis>) {
    if let Some(turn) = TURN.take() {
        PARKED_UNTIL.set(Some(
            time.map_or(u64::MAX, |time| MICROS.get() + time * 1_000),
        ));
        turn.wake();
    }
}

pub(super) fn is_running() -> bool {
    IS_RUNNING.get()
}

pub(crate) fn now() -> Millis {
    MICROS.get() / 1_000
}

pub(super) fn uptime() -> Duration {
    FIRST_UPTIME + Duration::from_micros(MICROS.get())
}

/// The true time since 1970.
pub(crate) fn true_time() -> Duration {
    FIRST_DAY + Duration::from_micros(MICROS.get())
}

/// The time since 1970 by the clock of the current process, which may be skewed.
pub(super) fn local_time() -> Duration {
    Duration::from_micros(
        (true_time().as_micros() as u64).saturating_add_signed(SKEW.get() * 1_000),
    )
}

pub(crate) async fn sleep(time: Millis) {
    tokio::time::sleep(Duration::from_millis(time)).await;
}

pub(crate) async fn sleep_until(time: Millis) {
    sleep(time.saturating_sub(now())).await;
}

/// The result of `work`, unless it takes longer than `time`.
pub(crate) async fn timeout<T>(time: Millis, work: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(Duration::from_millis(time), work)
        .await
        .ok()
}
