//! What stands inside a call or a run. A call *stands* if it is running, done or in doubt, and was not undone.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::time::Timestamp;

/// The most protected call that stands inside something, from the weakest to the strongest.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// No at-most-once call stands there.
    #[default]
    Nothing,
    /// An at-most-once call stands there, and none with `reconcile`.
    AtMostOnce,
    /// A call with `reconcile` stands there.
    Reconcile,
}

/// What the node has read of a child run or a started run. It is stored as it stands here.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// What stands in that run, or in the runs below it.
    pub stands: Standing,
    /// When it ended, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// Whether it has failed or was cancelled.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub failed: bool,
}
