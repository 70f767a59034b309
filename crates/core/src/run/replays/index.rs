//! The indexes in which a replay looks up the calls of the run that it repeats (its *source*).
//!
//! When the replay is about to call a tool, it needs the source's call with the same tool and input. It prefers the
//! call at the same address, then the first one that no other step has *used*, and then the last one again. The
//! indexes by tool alone serve when no input matches.
//!
//! The replay has copied each call of the source into an event of its own. The indexes store that event's number
//! (`Seq`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::SourceCall;
use crate::ids::Seq;

/// Calls sorted by a key, and then by their position in the source. The last member is the call's event.
type Index<K> = BTreeSet<(K, u32, Seq)>;

/// The calls of a replay's source. Each is identified by its `run_remembered` event.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct SourceIndex {
    by_address: BTreeMap<Arc<str>, Seq>,
    by_input: Index<u128>,
    by_tool: Index<Arc<str>>,
    unused_by_input: Index<u128>,
    unused_by_tool: Index<Arc<str>>,
}

impl SourceIndex {
    /// Adds a call, unless it has no digest by which a replay could recognize it.
    pub(in crate::run) fn add(&mut self, address: &Arc<str>, call: &SourceCall, event: Seq) {
        if call.digests.is_empty() {
            return;
        }
        self.by_address.insert(address.clone(), event);
        let by_tool = (call.tool.clone(), call.position, event);
        self.by_tool.insert(by_tool.clone());
        // A step in a function's own process that called models is never answered from the source. It is listed only to
        // explain why a call found no result.
        if !call.has_models {
            self.unused_by_tool.insert(by_tool);
            let entries = call.digests.iter().map(|key| (*key, call.position, event));
            self.by_input.extend(entries.clone());
            self.unused_by_input.extend(entries);
        }
    }

    /// Notes that a step of the replay has taken the outcome of this call.
    pub(in crate::run) fn mark_used(&mut self, call: &SourceCall, event: Seq) {
        self.unused_by_tool
            .remove(&(call.tool.clone(), call.position, event));
        for key in &call.digests {
            self.unused_by_input.remove(&(*key, call.position, event));
        }
    }

    /// The call of the step with this address.
    pub(in crate::run) fn at_address(&self, address: &str) -> Option<Seq> {
        self.by_address.get(address).copied()
    }

    /// The first unused call with this digest of its tool and input.
    pub(in crate::run) fn first_unused_with_input(&self, digest: u128) -> Option<Seq> {
        entries(&self.unused_by_input, digest).next()
    }

    /// The last call with this digest, whether it is used or not.
    pub(in crate::run) fn last_with_input(&self, digest: u128) -> Option<Seq> {
        entries(&self.by_input, digest).next_back()
    }

    /// The first unused call of a tool.
    pub(in crate::run) fn first_unused_of_tool(&self, tool: Arc<str>) -> Option<Seq> {
        entries(&self.unused_by_tool, tool).next()
    }

    /// All calls of a tool, in the order of the source.
    pub(in crate::run) fn all_of_tool(&self, tool: Arc<str>) -> impl Iterator<Item = Seq> {
        entries(&self.by_tool, tool)
    }
}

/// The calls under one key of an index.
fn entries<K: Ord + Clone>(index: &Index<K>, key: K) -> impl DoubleEndedIterator<Item = Seq> {
    let found = index.range((key.clone(), 0, Seq(0))..=(key, u32::MAX, Seq(u64::MAX)));
    found.map(|(_, _, event)| *event)
}
