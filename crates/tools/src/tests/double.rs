//! The store in memory, whose acknowledgements a test can hold back or lose.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_store::memory::MemoryStore;
use crane_store::{Ack, Error, RunStore, Write, double};

/// The store.
#[derive(Default)]
pub(crate) struct Double {
    store: MemoryStore,
    /// Writes that wait for [`Double::let_go`]; `None` while nothing is held back.
    held: Mutex<Option<Vec<(Write, Ack)>>>,
    lose_next_answer: AtomicBool,
}

impl std::fmt::Debug for Double {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.store.fmt(f)
    }
}

impl Double {
    /// From now on writes are neither made nor acknowledged.
    pub(crate) fn hold(&self) {
        *self.held.lock().unwrap() = Some(Vec::new());
    }

    /// Makes and acknowledges what was held back.
    pub(crate) fn let_go(&self) {
        let held = self.held.lock().unwrap().take();
        for (write, ack) in held.into_iter().flatten() {
            self.store.submit(write, ack);
        }
    }

    /// How many writes are held back.
    pub(crate) fn held(&self) -> usize {
        self.held.lock().unwrap().as_ref().map_or(0, Vec::len)
    }

    /// The next write is made, but its acknowledgement is lost.
    pub(crate) fn lose_next_answer(&self) {
        self.lose_next_answer.store(true, Ordering::SeqCst);
    }
}

impl double::Double for Double {
    fn inner(&self) -> &dyn RunStore {
        &self.store
    }

    fn submit(&self, write: Write, ack: Ack) {
        if let Some(held) = &mut *self.held.lock().unwrap() {
            return held.push((write, ack));
        }
        if !self.lose_next_answer.swap(false, Ordering::SeqCst) {
            return self.store.submit(write, ack);
        }
        let lost = |_| ack(Err(Error::Fatal("the answer was lost".into())));
        self.store.submit(write, Box::new(lost));
    }
}
