//! `Waiter` wraps the acknowledgment callback of a write, in any store, and ensures that it is called exactly once.

pub(crate) mod wakes;

use crate::{Ack, Error};

/// The caller of a write, which is answered exactly once: dropped without an answer (a thread died
/// while it held the write), it reports that the outcome is unknown.
pub(crate) struct Waiter(Option<Ack>);

impl Waiter {
    /// Wraps the callback.
    pub(crate) fn new(ack: Ack) -> Self {
        Self(Some(ack))
    }

    /// Reports the outcome.
    pub(crate) fn tell(mut self, outcome: Result<(), Error>) {
        if let Some(ack) = self.0.take() {
            ack(outcome);
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if let Some(ack) = self.0.take() {
            ack(Err(Error::Fatal(
                "a thread of the store died with this write".into(),
            )));
        }
    }
}
