//! Limits the memory that a node uses for large values, and queues the work that waits for room. A `Hold` is a
//! reservation for work in progress, which may have to wait. A `Charge` only counts bytes that are already in memory.
//!
//! ```text
//!   work ── Hold::cover ──> queue, oldest first ──> fits? ──> reads, parses, copies ──> drops its hold
//!                                                                    │
//!                                    a value that outlives the work ─┴─ Memory::count ──> until its last clone is gone
//! ```
//!
//! The first waiter continues when it fits into three quarters of the limit. The oldest work may use the whole limit,
//! so that it can grow and finish. When nobody else is at work, no room would ever come, and the first waiter goes
//! beyond the limit; it is then the only one at work. That lets a value through that is larger than the limit, and ends
//! every deadlock among holders that wait to grow.
//!
//! Architecture Invariant: work that has a hold waits for nothing that may itself wait for memory, except through that
//! hold or for a bounded time. A call gives its memory back while it waits for a permit, and a run after its turn.

pub mod clients;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_core::Json;
use crane_core::limits::{MEMORY_EXTENSION, MEMORY_HEAD_START, MEMORY_STALL, UNCOUNTED_BYTES};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How many times its size a value needs while it is received or read: its bytes, its text, and a copy.
pub const COPIES: usize = 3;

/// Whether a value of so many bytes is counted, and waits for room.
pub fn is_large(bytes: usize) -> bool {
    bytes > UNCOUNTED_BYTES
}

/// The memory of a node for large values. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Memory(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: usize,
    tickets: AtomicU64,
    state: Mutex<State>,
    clients: clients::Clients,
}

/// The place of a hold in the queue, which it keeps when it grows.
type Ticket = (Instant, u64);

#[derive(Debug)]
struct State {
    /// Bytes of all holds.
    held: usize,
    /// Bytes of all charges.
    charged: usize,
    /// The holds that have any bytes.
    holders: BTreeSet<Ticket>,
    waiters: BTreeMap<Ticket, Arc<Notify>>,
    released_at: Instant,
}

/// How much of the memory is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryUse {
    /// Bytes that are taken or reserved.
    pub bytes: usize,
    /// Pieces of work that wait for room.
    pub waiters: usize,
}

impl State {
    /// Only the first waiter can continue, so only that one is woken.
    fn wake_first(&self) {
        if let Some(first) = self.waiters.values().next() {
            first.notify_one();
        }
    }

    fn released(&mut self) {
        self.released_at = Instant::now();
        self.wake_first();
    }
}

impl Memory {
    /// Memory of so many bytes.
    pub fn new(limit: usize) -> Self {
        let state = State {
            held: 0,
            charged: 0,
            holders: BTreeSet::new(),
            waiters: BTreeMap::new(),
            released_at: Instant::now(),
        };
        Self(Arc::new(Shared {
            limit,
            tickets: AtomicU64::new(0),
            state: Mutex::new(state),
            clients: clients::Clients::new(limit),
        }))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How much is in use.
    pub fn in_use(&self) -> MemoryUse {
        let state = self.lock();
        MemoryUse {
            bytes: state.held + state.charged,
            waiters: state.waiters.len(),
        }
    }

    /// An empty hold for the work of a run.
    pub fn hold(&self) -> Hold {
        self.hold_from(Instant::now() + MEMORY_HEAD_START, None)
    }

    /// An empty hold for work that a client waits for.
    pub fn urgent_hold(&self) -> Hold {
        self.hold_from(Instant::now(), None)
    }

    /// An empty hold for work whose time limit is kept elsewhere. `extend` is called before each wait to move that
    /// limit.
    pub(crate) fn extending_hold(&self, extend: impl Fn(Duration) + Send + Sync + 'static) -> Hold {
        self.hold_from(Instant::now(), Some(Box::new(extend)))
    }

    fn hold_from(&self, since: Instant, extend: Option<Extend>) -> Hold {
        Hold(Arc::new(Holder {
            memory: self.clone(),
            ticket: (since, self.0.tickets.fetch_add(1, Ordering::Relaxed)),
            extend,
            account: Mutex::default(),
        }))
    }

    /// Counts bytes that are in memory already, until the charge is dropped.
    pub fn charge(&self, bytes: usize) -> Charge {
        self.lock().charged += bytes;
        Charge(self.clone(), bytes)
    }

    /// Counts a large value and the index that it may get, until its last clone is dropped. It is counted only once.
    pub fn count(&self, value: &Json) {
        if is_large(value.size()) {
            value.attach(|| self.charge(value.size() + value.size() / 4));
        }
    }
}

/// Bytes that are counted while this exists. Unlike a hold, a charge does not mean that anybody is at work.
#[derive(Debug)]
pub struct Charge(Memory, usize);

impl Drop for Charge {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.charged -= self.1;
        state.released();
    }
}

type Extend = Box<dyn Fn(Duration) + Send + Sync>;

/// The memory reservation of one piece of work, which is freed when the last clone is dropped. Only one clone may wait
/// at a time.
#[derive(Clone)]
pub struct Hold(Arc<Holder>);

struct Holder {
    memory: Memory,
    ticket: Ticket,
    extend: Option<Extend>,
    /// Locked after the state, never before it.
    account: Mutex<Account>,
}

#[derive(Default)]
struct Account {
    bytes: usize,
    /// The most that it has had.
    most: usize,
    /// Whether it has gone beyond the limit.
    is_beyond: bool,
    waited: Duration,
    waiting_since: Option<Instant>,
}

impl Holder {
    fn account(&self) -> MutexGuard<'_, Account> {
        self.account.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn resize(&self, state: &mut State, account: &mut Account, bytes: usize) {
        let before = std::mem::replace(&mut account.bytes, bytes);
        account.most = account.most.max(bytes);
        state.held = state.held - before + bytes;
        match bytes {
            0 => state.holders.remove(&self.ticket),
            _ => state.holders.insert(self.ticket),
        };
        account.is_beyond &= bytes > 0;
        if bytes < before {
            state.released();
        }
    }

    fn set(&self, bytes: usize) {
        if self.account().bytes != bytes {
            self.resize(&mut self.memory.lock(), &mut self.account(), bytes);
        }
    }

    /// Grows if it may. Otherwise returns when to try again without being woken, if that can help.
    fn grow(&self, bytes: usize) -> Result<(), Option<Instant>> {
        let (mut state, limit) = (self.memory.lock(), self.memory.0.limit);
        let mut account = self.account();
        if bytes <= account.bytes {
            return Ok(());
        }
        let is_older = |other: &Ticket| *other < self.ticket;
        if state.waiters.keys().next().is_some_and(is_older) {
            return Err(None);
        }
        let room = match state.holders.first().is_some_and(is_older) {
            true => limit - limit / 4,
            false => limit,
        };
        if state.held + state.charged - account.bytes + bytes > room {
            let is_at_work =
                |other: &Ticket| *other != self.ticket && !state.waiters.contains_key(other);
            if state.holders.iter().any(is_at_work) {
                return Err(None);
            }
            // A charged value is usually on its way from one holder to the next, or about to be dropped.
            let stalled_at = state.released_at + MEMORY_STALL;
            if state.charged > 0 && !account.is_beyond && Instant::now() < stalled_at {
                return Err(Some(stalled_at));
            }
            account.is_beyond = true;
        }
        self.resize(&mut state, &mut account, bytes);
        // Leave the queue under the same lock, or another waiter could conclude that nobody is at work.
        state.waiters.remove(&self.ticket);
        Ok(())
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A hold in the queue; it leaves the queue also when its wait is dropped.
struct Waiter<'a>(&'a Holder, Arc<Notify>);

impl<'a> Waiter<'a> {
    fn join(holder: &'a Holder) -> Self {
        let woken = Arc::new(Notify::new());
        let mut state = holder.memory.lock();
        state.waiters.insert(holder.ticket, woken.clone());
        // This may have been the last one at work.
        state.wake_first();
        holder.account().waiting_since = Some(Instant::now());
        Self(holder, woken)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut state = self.0.memory.lock();
        state.waiters.remove(&self.0.ticket);
        state.wake_first();
        let mut account = self.0.account();
        if let Some(since) = account.waiting_since.take() {
            account.waited += since.elapsed();
        }
    }
}

impl Hold {
    /// The bytes that it has.
    pub fn bytes(&self) -> usize {
        self.0.account().bytes
    }

    /// Waits until the hold has at least this many bytes. It keeps what it has meanwhile.
    pub async fn cover(&self, bytes: usize) {
        if bytes <= self.bytes() || self.try_cover(bytes) {
            return;
        }
        let waiter = Waiter::join(&self.0);
        let mut extend_at = self.0.extend.as_ref().map(|_| Instant::now());
        while let Err(retry_at) = self.0.grow(bytes) {
            if let (Some(extend), Some(at)) = (&self.0.extend, &mut extend_at)
                && *at <= Instant::now()
            {
                extend(MEMORY_EXTENSION);
                *at += MEMORY_EXTENSION;
            }
            match retry_at.into_iter().chain(extend_at).min() {
                Some(at) => drop(timeout_at(at, waiter.1.notified()).await),
                None => waiter.1.notified().await,
            }
        }
    }

    /// Tries to grow the hold to at least `bytes` without waiting. Returns whether it now has that many.
    pub fn try_cover(&self, bytes: usize) -> bool {
        self.0.grow(bytes).is_ok()
    }

    /// Gives bytes back, or takes them without regard to the limit.
    pub fn set(&self, bytes: usize) {
        self.0.set(bytes);
    }

    /// How long it has waited for room so far.
    pub fn waited(&self) -> Duration {
        let account = self.0.account();
        account.waited
            + account
                .waiting_since
                .map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Runs the work for at most this time, not counting its waits for room; `None` when the time is over.
    pub async fn timeout<T>(&self, allowed: Duration, work: impl Future<Output = T>) -> Option<T> {
        let (mut work, before) = (pin!(work), self.waited());
        let end = Instant::now() + allowed;
        loop {
            let mut deadline = end + self.waited().saturating_sub(before);
            if self.0.account().waiting_since.is_some() {
                // The deadline moves with the clock, however near it is.
                deadline += MEMORY_STALL;
            } else if deadline <= Instant::now() {
                return timeout_at(deadline, work).await.ok();
            }
            if let Ok(done) = timeout_at(deadline, work.as_mut()).await {
                return Some(done);
            }
        }
    }
}

impl fmt::Debug for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hold of {} bytes", self.bytes())
    }
}
