//! The permit that lets one call run under its caps (cluster-wide limits). Dropping it frees the call's slots, or
//! *places*, and reports the tokens that the call used.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crane_core::cap::Taken;

use super::{Caps, Inner, Loan};

/// A sentinel for the number of tokens, which means that the call was not made.
const NOT_MADE: u64 = u64::MAX;

/// A place under all caps of a call; given back when dropped.
pub(crate) struct CapPermit {
    caps: Caps,
    taken: Taken,
    /// The number of tokens to charge: the estimate, until `used` reports the real number.
    tokens: AtomicU64,
    is_handed_over: AtomicBool,
    loans: Vec<Loan>,
}

impl CapPermit {
    pub(super) fn new(caps: Arc<Inner>, taken: Taken, estimate: u64, loans: Vec<Loan>) -> Self {
        Self {
            caps: Caps(caps),
            taken,
            tokens: AtomicU64::new(estimate.min(NOT_MADE - 1)),
            is_handed_over: AtomicBool::new(false),
            loans,
        }
    }

    /// Whether the slot under this cap is borrowed from a lender.
    pub(super) fn has_borrowed(&self, cap: &str) -> bool {
        self.loans.iter().any(|loan| *loan.cap() == *cap)
    }

    /// Reports the tokens that the call has used. With `None` it was not made.
    pub(crate) fn used(&self, tokens: Option<u64>) {
        let tokens = tokens.map_or(NOT_MADE, |tokens| tokens.min(NOT_MADE - 1));
        self.tokens.store(tokens, Ordering::Relaxed);
    }

    /// Marks the call as continuing under the next owner of its run. Its slot stays counted until that node has adopted
    /// the call.
    pub(crate) fn hand_over(&self) {
        self.is_handed_over.store(true, Ordering::Relaxed);
        self.loans.iter().for_each(Loan::hand_over);
    }
}

impl Drop for CapPermit {
    fn drop(&mut self) {
        let tokens = Some(*self.tokens.get_mut()).filter(|tokens| *tokens != NOT_MADE);
        let (mut state, now) = self.caps.lock();
        match *self.is_handed_over.get_mut() {
            true => state.holder.hand_over(self.taken, now),
            false => state.holder.release(self.taken, tokens),
        }
        drop(state);
        self.loans.drain(..).for_each(Loan::end);
        self.caps.0.has_work.notify_one();
    }
}

impl fmt::Debug for CapPermit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CapPermit")
    }
}
