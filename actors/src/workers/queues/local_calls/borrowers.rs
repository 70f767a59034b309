//! The local calls that wait inside of a step, and may [borrow its place](crate::caps::Place).

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use crane_core::ToolName;

use crate::caps::Place;

/// The borrowers of one function, by the id of their caller and their name. Only the first of each line is ever tried.
#[derive(Debug, Default)]
pub(super) struct Borrowers(BTreeMap<(Arc<str>, ToolName), Line>);

#[derive(Debug, Default)]
struct Line {
    lenders: Vec<Weak<Place>>,
    /// Those that do not wait any more are dropped at their turn.
    calls: VecDeque<Arc<str>>,
}

impl Borrowers {
    pub(super) fn add(
        &mut self,
        caller: &Arc<str>,
        name: ToolName,
        lenders: &[Arc<Place>],
        call: &Arc<str>,
    ) {
        let line = self.0.entry((caller.clone(), name)).or_default();
        line.lenders = lenders.iter().map(Arc::downgrade).collect();
        line.calls.push_back(call.clone());
    }

    /// Offers the lenders of each line to its first calls. `lend` returns whether a call has left its line.
    pub(super) fn offer(
        &mut self,
        mut lend: impl FnMut(&ToolName, &[Arc<Place>], &Arc<str>) -> bool,
    ) {
        self.0.retain(|(_, name), line| {
            let lenders = Vec::from_iter(line.lenders.iter().filter_map(Weak::upgrade));
            while line
                .calls
                .front()
                .is_some_and(|call| lend(name, &lenders, call))
            {
                line.calls.pop_front();
            }
            !line.calls.is_empty()
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
