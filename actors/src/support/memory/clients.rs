//! Limits the memory that large requests and responses take, so that many or slow clients cannot stop runs.
//!
//! ```text
//!   reading ── has become large ──> room beside unsent responses? ──> a turn ──> copies, encodes ──> unsent
//! ```
//!
//! A reader, which builds a response, learns only gradually how much it needs. So it waits once, for one of a few
//! permits (*turns*), and then finishes without waiting again. It waits for slow clients outside of the node's queue
//! for memory. What clients take is only counted (a `Charge`), and never reserved (a `Hold`). They can therefore delay
//! other large readers, but stop no run.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crane_core::{Json, limits};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout};

use super::{COPIES, Charge, Hold, Memory, is_large};

tokio::task_local! {
    static READER: Option<Arc<Reader>>;
    static BODY: Hold;
}

#[derive(Debug)]
pub(super) struct Clients {
    /// A time before all holds. A hold with this time goes first in the queue.
    start: Instant,
    turns: Arc<Semaphore>,
    /// Limits concurrent reads of rows whose size is not known.
    probes: Semaphore,
    /// Bytes of the large responses that clients have not taken yet.
    unsent: watch::Sender<usize>,
    /// Bytes of the large requests that arrive slowly.
    arriving: watch::Sender<usize>,
}

impl Clients {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            start: Instant::now(),
            turns: Arc::new(Semaphore::new((limit / limits::READER_BYTES).max(1))),
            probes: Semaphore::new((limit / limits::PROBE_BYTES).max(1)),
            unsent: watch::Sender::new(0),
            arriving: watch::Sender::new(0),
        }
    }
}

/// Bytes on their way to or from a client, which are counted while this exists.
#[derive(Debug)]
pub struct Transfer(Charge, watch::Sender<usize>);

impl Drop for Transfer {
    fn drop(&mut self) {
        self.1.send_modify(|all| *all -= self.0.1);
    }
}

/// The recipient of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Taker {
    Client,
    /// A worker, which has a share of the memory that clients cannot fill.
    Worker,
}

impl Taker {
    /// Whether a response that needs so many bytes may be made beside those that are unsent.
    fn fits(self, needed: usize, unsent: usize, limit: usize) -> bool {
        match self {
            // Count at most a quarter of the limit as needed, since the copies of the largest values might never fit.
            // Smaller responses overtake those that do not fit yet.
            Self::Client => unsent + needed.min(limit / 4) <= limit / 2,
            Self::Worker => unsent <= limit / 2 + limit / 8,
        }
    }
}

impl Hold {
    /// Like [`Hold::cover`], for a response whose size is known. While too much is unsent, it waits without holding
    /// memory.
    pub(crate) async fn cover_for(&self, taker: Taker, bytes: usize) {
        let memory = &self.0.memory.0;
        let fits = |unsent: &usize| is_apart() || taker.fits(bytes, *unsent, memory.limit);
        let mut unsent = memory.clients.unsent.subscribe();
        loop {
            let has_room = fits(&unsent.borrow());
            if has_room {
                self.cover(bytes).await;
                if fits(&unsent.borrow()) {
                    return;
                }
                self.set(0);
            }
            if let Some(extend) = &self.0.extend {
                extend(limits::MEMORY_EXTENSION);
            }
            drop(timeout(limits::MEMORY_EXTENSION, unsent.wait_for(fits)).await);
        }
    }
}

impl Memory {
    /// An empty reservation for one read. [`apart`] marks work that others wait for, such as under a lock. There the
    /// read goes first in the queue, or large requests would pile up behind that lock.
    pub(crate) fn hold_to_read(&self) -> Hold {
        match is_apart() {
            true => self.hold_from(self.0.clients.start, None),
            false => self.urgent_hold(),
        }
    }

    /// Counts a part of a response until its client has taken it.
    pub fn unsent(&self, bytes: usize) -> Transfer {
        let unsent = &self.0.clients.unsent;
        unsent.send_modify(|all| *all += bytes);
        Transfer(self.charge(bytes), unsent.clone())
    }

    /// Counts a request that arrives slowly; `None` if such requests have a quarter of the limit already.
    pub fn arriving(&self, bytes: usize) -> Option<Transfer> {
        let arriving = &self.0.clients.arriving;
        let fits = arriving.send_if_modified(|all| {
            let fits = *all < self.0.limit / 4;
            *all += if fits { bytes } else { 0 };
            fits
        });
        fits.then(|| Transfer(self.charge(bytes), arriving.clone()))
    }

    /// Does work that reads stored values for a client, and counts them with their copies until its end. It must not
    /// wait for a run or a client. Inside of other such work it is a part of that.
    pub fn reading<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let reader = current().unwrap_or_else(|| {
            Arc::new(Reader {
                memory: self.clone(),
                bytes: AtomicUsize::new(0),
                copies: Mutex::new(None),
                turn: OnceCell::new(),
            })
        });
        READER.scope(Some(reader), Box::pin(work))
    }
}

struct Reader {
    memory: Memory,
    /// What it has read so far.
    bytes: AtomicUsize,
    copies: Mutex<Option<Charge>>,
    turn: OnceCell<Option<OwnedSemaphorePermit>>,
}

impl Reader {
    async fn wait_for_turn(&self, needed: usize) -> Option<OwnedSemaphorePermit> {
        let (clients, limit) = (&self.memory.0.clients, self.memory.0.limit);
        let fits = |unsent: &usize| Taker::Client.fits(needed, *unsent, limit);
        let mut unsent = clients.unsent.subscribe();
        loop {
            drop(unsent.wait_for(fits).await);
            let turn = clients.turns.clone().acquire_owned().await;
            let still_fits = fits(&unsent.borrow());
            if still_fits {
                self.memory.urgent_hold().cover(needed.min(limit / 4)).await;
                return turn.ok();
            }
        }
    }
}

fn is_apart() -> bool {
    READER.try_with(Option::is_none).unwrap_or(false)
}

fn current() -> Option<Arc<Reader>> {
    READER.try_with(Clone::clone).ok().flatten()
}

/// Within [`Memory::reading`], waits until so many more bytes may be read. Elsewhere it returns false at once.
pub async fn room(more: usize) -> bool {
    let Some(reader) = current() else {
        return false;
    };
    let bytes = reader.bytes.fetch_add(more, Ordering::Relaxed) + more;
    if is_large(bytes) {
        let granted = BODY.try_with(|hold| hold.0.account().most).unwrap_or(0);
        if COPIES * bytes > granted {
            let wait = || reader.wait_for_turn(COPIES * bytes);
            Box::pin(reader.turn.get_or_init(wait)).await;
        }
        let all = COPIES * reader.bytes.load(Ordering::Relaxed);
        let mut copies = reader.copies.lock().unwrap_or_else(PoisonError::into_inner);
        *copies = Some(reader.memory.charge(all));
    }
    true
}

/// Reads a row that may be large. If it is, a reader drops it, waits for its turn, and then reads it again.
pub(crate) async fn row<E, F>(read: impl Fn() -> F) -> Result<Option<Json>, E>
where
    F: Future<Output = Result<Option<Json>, E>>,
{
    let reader = current().filter(|reader| !reader.turn.initialized());
    let probe = match &reader {
        Some(reader) => reader.memory.0.clients.probes.acquire().await.ok(),
        None => None,
    };
    let row = read().await?;
    let bytes = row.as_ref().map_or(0, Json::size);
    let kept = (probe.is_none() || !is_large(bytes)).then_some(row);
    drop(probe);
    room(bytes).await;
    match kept {
        Some(row) => Ok(row),
        None => read().await,
    }
}

/// Handles a request with a large body. It may read as much as that body was granted, since it would otherwise wait
/// behind all later requests, with its body in memory.
pub fn with_body<F: Future>(hold: Hold, handler: F) -> impl Future<Output = F::Output> {
    BODY.scope(hold, handler)
}

/// Does work that others wait for, such as under a lock. It waits for no client, even if a reader has started it.
pub fn apart<F: Future>(work: F) -> impl Future<Output = F::Output> {
    READER.scope(None, work)
}
