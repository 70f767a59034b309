//! Counts and limits the event streams that are open on this node. They are counted for each *pass* (the token of a
//! chat page), each thread, each tenant, and each run with *follow links* (URLs with which a browser watches the run).
//! Each of these is an `Owner` of streams.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_api_types::ErrorType;
use crane_core::{RunId, limits};
use serde_json::json;

use crate::api::http::error::ApiError;

/// What a stream is counted against. A stream may have several owners.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum Owner {
    /// The chat pass with this id.
    Pass(Arc<str>),
    /// All chat passes of the thread with this id (the id of its *line* of runs).
    Thread(RunId),
    /// All follow links of this run.
    Links(RunId),
    /// The callers that are bound to this tenant, including the passes that they create and the links to their runs.
    Tenant(String),
}

impl Owner {
    /// How many streams this owner may have on a node that allows `room` streams in total.
    fn limit(&self, room: usize) -> usize {
        // One page needs two streams.
        let share = (room / limits::STREAM_SHARES).max(2);
        match self {
            Self::Pass(_) => share.min(limits::PASS_STREAMS),
            Self::Thread(_) => share.min(limits::THREAD_STREAMS),
            Self::Links(_) | Self::Tenant(_) => share,
        }
    }

    fn refusal(&self, limit: usize) -> ApiError {
        let (subject, advice) = match self {
            Self::Pass(_) => ("this pass has", "close other pages of the chat"),
            Self::Thread(_) => ("this chat has", "close other pages of the chat"),
            Self::Links(_) => ("the links of this run have", "close other pages"),
            Self::Tenant(_) => ("this tenant has", "close some"),
        };
        let detail = format!(
            "{subject} {limit} open streams, which is the limit; {advice}, or try again later"
        );
        ApiError::new(ErrorType::TooManyRequests, detail).with(json!({ "limit": limit }))
    }
}

/// How many streams each owner has open. Clones share it.
#[derive(Clone, Debug, Default)]
pub(in crate::api) struct OpenStreams(Arc<Mutex<BTreeMap<Owner, usize>>>);

impl OpenStreams {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Owner, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts one stream against each of these owners, on a node that allows `room` streams in total.
    ///
    /// # Errors
    /// `too_many_requests` if one of them has its limit.
    pub(super) fn take(&self, owners: Vec<Owner>, room: usize) -> Result<Slot, ApiError> {
        let mut open = self.lock();
        for owner in &owners {
            let limit = owner.limit(room);
            if open.get(owner).is_some_and(|count| *count >= limit) {
                return Err(owner.refusal(limit));
            }
        }
        for owner in &owners {
            *open.entry(owner.clone()).or_default() += 1;
        }
        let open = self.clone();
        Ok(Slot { open, owners })
    }
}

/// Keeps one stream counted against its owners until it is dropped.
#[derive(Debug)]
#[must_use = "the stream counts only as long as this lives"]
pub(in crate::api) struct Slot {
    open: OpenStreams,
    owners: Vec<Owner>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut open = self.open.lock();
        for owner in &self.owners {
            match open.get_mut(owner) {
                Some(count) if *count > 1 => *count -= 1,
                Some(_) | None => _ = open.remove(owner),
            }
        }
    }
}
