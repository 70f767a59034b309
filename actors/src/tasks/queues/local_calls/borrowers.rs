//! Queues of a workflow's local calls that wait under a cluster-wide concurrency limit. Such a call may [borrow the
//! place](crate::admission::caps::Place), that is the slot, of an enclosing step or function (its *lender*), which
//! would otherwise wait for it forever.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crane_core::ToolName;

use crate::admission::caps::Lender;

/// A FIFO queue of call ids. Calls that no longer wait are dropped when they reach the front.
type Line = VecDeque<Arc<str>>;

/// One function's waiting calls, queued by their lenders and their step name. Only the front of each queue is ever
/// tried.
#[derive(Debug, Default)]
pub(super) struct Borrowers(BTreeMap<(Vec<Lender>, ToolName), Line>);

impl Borrowers {
    pub(super) fn add(&mut self, lenders: Vec<Lender>, name: ToolName, call: &Arc<str>) {
        let line = self.0.entry((lenders, name)).or_default();
        line.push_back(call.clone());
    }

    /// Calls `lend` for the front of each queue until it returns `false`. `true` means that the call got a slot or no
    /// longer waits, and removes it.
    pub(super) fn offer(&mut self, mut lend: impl FnMut(&ToolName, &[Lender], &Arc<str>) -> bool) {
        self.0.retain(|(lenders, name), line| {
            while line.front().is_some_and(|call| lend(name, lenders, call)) {
                line.pop_front();
            }
            !line.is_empty()
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
