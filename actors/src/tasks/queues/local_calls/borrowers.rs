//! The local calls that wait, and may [borrow the place](crate::admission::caps::Place) of a step or a function around them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crane_core::ToolName;

use crate::admission::caps::Lender;

/// The ids of the calls in one line. Those that do not wait any more are dropped at their turn.
type Line = VecDeque<Arc<str>>;

/// The borrowers of one function, by their lenders and their name. Only the first of each line is ever tried.
#[derive(Debug, Default)]
pub(super) struct Borrowers(BTreeMap<(Vec<Lender>, ToolName), Line>);

impl Borrowers {
    pub(super) fn add(&mut self, lenders: Vec<Lender>, name: ToolName, call: &Arc<str>) {
        let line = self.0.entry((lenders, name)).or_default();
        line.push_back(call.clone());
    }

    /// Offers the lenders of each line to its first calls. `lend` returns whether a call has left its line.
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
