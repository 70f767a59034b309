//! Types for *rewinds*. A store is rewound when it loses writes that it had acknowledged, for example when a backup is
//! restored. An operator, or a node that notices the loss, then adds a *mark* to the store. The mark tells the affected
//! runs that they may already have made calls that their events no longer show.
//!
//! The mark's `Extent` says which of these calls are *in doubt*, and so must be looked up or decided by a person before
//! they are made. A run's *key* is the idempotency key of its request, and *references* are the identifiers of its
//! calls for other services.

use std::ops::Not;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::limits::KEPT_REWINDS;
use crate::time::Timestamp;

/// Which calls of a run may have been made in the time that is lost, from the fewest to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Extent {
    /// The run is new, but a lost one may have had its key. A call with a function for `reconcile` looks once.
    Resent,
    /// The store may be whole. Calls with `reconcile` are in doubt.
    Possible,
    /// All at-most-once calls are in doubt, and deadlines and undos wait.
    Certain,
}

/// One mark of a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rewind {
    /// When it was marked. It concerns the runs that were accepted before.
    pub at: Timestamp,
    /// Whether it is certain or possible.
    pub extent: Extent,
    /// What has marked it, in a few words for operators.
    pub cause: Arc<str>,
    /// When an operator has cleared it.
    pub cleared_at: Option<Timestamp>,
}

/// The marks of a store, oldest first. Cleared ones stay, since an old run may be retried at any time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewinds {
    marks: Vec<Rewind>,
}

/// How rewinds concern one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rewound {
    /// The time of the latest mark.
    pub marked_at: Timestamp,
    /// Which calls are in doubt.
    pub extent: Extent,
    /// The earliest time at which the run can have come this far before the rewind.
    pub since: Timestamp,
    /// Whether an operator has cleared it.
    #[serde(rename = "cleared", default, skip_serializing_if = "Not::not")]
    pub is_cleared: bool,
    /// Whether the run is a fork or comes from one, so that the lost time has used other references.
    #[serde(rename = "forked", default, skip_serializing_if = "Not::not")]
    pub is_forked: bool,
    /// Whether the run is a child whose calls an undo of a run above it can take back.
    #[doc(hidden)]
    #[serde(rename = "undo_above", default, skip_serializing_if = "Not::not")]
    pub has_undo_above: bool,
}

impl Rewinds {
    /// All marks, oldest first.
    pub fn all(&self) -> &[Rewind] {
        &self.marks
    }

    /// The gravest mark that is not cleared, and of those the latest.
    pub fn shown(&self) -> Option<&Rewind> {
        let open = self.marks.iter().filter(|it| it.cleared_at.is_none());
        open.max_by_key(|it| it.extent)
    }

    /// The time of the latest certain mark.
    pub fn certain_at(&self) -> Option<Timestamp> {
        let mut marks = self.marks.iter();
        Some(marks.rfind(|it| it.extent == Extent::Certain)?.at)
    }

    /// Adds a mark behind all others.
    pub fn mark(&mut self, at: Timestamp, extent: Extent, cause: &str) {
        let at = (self.marks.last()).map_or(at, |last| at.max(Timestamp(last.at.0 + 1)));
        if self.marks.len() >= KEPT_REWINDS {
            // A later mark of the same extent covers all runs of an earlier one.
            let kept = self.certain_at();
            let oldest = self.marks.iter().position(|it| Some(it.at) != kept);
            self.marks.remove(oldest.unwrap_or(0));
        }
        self.marks.push(Rewind {
            at,
            extent,
            cause: cause.into(),
            cleared_at: None,
        });
    }

    /// Clears all marks.
    pub fn clear(&mut self, at: Timestamp) {
        for mark in &mut self.marks {
            mark.cleared_at.get_or_insert(at);
        }
    }

    /// What the marks after this time mean for a run that was due then.
    pub fn for_tick(&self, since: Timestamp) -> Option<Rewound> {
        let later = || self.marks.iter().filter(|it| it.at > since);
        let gravest = later().max_by_key(|it| it.extent)?;
        Some(Rewound {
            marked_at: later().next_back()?.at,
            extent: gravest.extent,
            since,
            is_cleared: gravest.cleared_at.is_some(),
            is_forked: false,
            has_undo_above: false,
        })
    }

    /// What a new run with a key gets. Nothing lists such a run, so it needs no clearing.
    pub fn for_key(&self) -> Option<Rewound> {
        self.shown()?;
        Some(Rewound {
            marked_at: self.marks.last()?.at,
            extent: Extent::Resent,
            since: Timestamp(0),
            is_cleared: true,
            is_forked: false,
            has_undo_above: false,
        })
    }
}
