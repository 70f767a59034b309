//! Which calls of a workflow were made inside which local call. In the run's graph they all lie side by side.

use std::collections::HashMap;
use std::sync::Arc;

use crate::ids::StepIndex;

/// The local calls in which others were made, by their ids, each with the calls that it has made itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Parents(HashMap<Arc<str>, Vec<StepIndex>>);

impl Parents {
    pub(in crate::run) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the call with this id has made any call.
    pub(in crate::run) fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// The calls that the call with this id has made itself, in their order.
    pub(in crate::run) fn made_in(&self, id: &str) -> &[StepIndex] {
        self.0.get(id).map_or(&[], Vec::as_slice)
    }

    /// Notes that `call` was made in the call with this id. Returns whether it is the first there.
    pub(in crate::run) fn add(&mut self, id: &Arc<str>, call: StepIndex) -> bool {
        let made = self.0.entry(id.clone()).or_default();
        made.push(call);
        made.len() == 1
    }
}
