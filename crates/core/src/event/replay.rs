//! What a replay stores in addition to the results that every fork copies from its source run. These types are stored
//! formats, and cannot get new fields.
//!
//! A *replay* is a fork that answers the calls of steps and tools from its source's results instead of making them. Its
//! *terms* are its settings. A *miss* is a call for which the source has no result, and a *local call* is a step that
//! runs in the process of a workflow's function.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ErrorDetail;
use crate::ids::RunId;
use crate::json::Json;
use crate::money::Usd;
use crate::replay::{CallKind, Options};

/// The terms on which a fork is a replay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayTerms {
    /// What it changes.
    pub options: Options,
    /// The value of `run.id`.
    pub run_id: RunId,
    /// The value of `run.scheduled_at`, if the replay has a source.
    pub scheduled_at: Option<Arc<str>>,
    /// Where the source has left calls without an outcome: the addresses of failed groups and of unfinished steps in those, and the ids of the calls
    /// that its functions have withdrawn. Each with whether its timeout was the cause.
    pub cut_short: Vec<(Arc<str>, bool)>,
    /// The ids of the calls of a workflow in the order of their ends, if one of them is replayed in turn. Each
    /// list follows the address or the id of its workflow. An id that comes twice has the position of the second, and
    /// the ends behind the first wait for it too.
    pub end_orders: Vec<(Arc<str>, Vec<Arc<str>>)>,
}

impl ReplayTerms {
    pub(super) fn content_bytes(&self) -> usize {
        let cut_short = self.cut_short.iter().map(|(key, _)| key);
        let ids = self.end_orders.iter().flat_map(|(_, ids)| ids);
        cut_short.chain(ids).map(|key| key.len()).sum()
    }
}

/// What a replay knows of a call of its source, beside the outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceCall {
    /// What it has called.
    pub tool: Arc<str>,
    /// What kind of thing that is.
    pub kind: CallKind,
    /// Its place among the calls of the source.
    pub position: u32,
    /// The hashes of tool and input by which it is found; none if only its agent or the proxy leads to it.
    pub digests: Vec<u128>,
    /// Its input as a miss shows it.
    pub input: Json,
    /// Whether it is a local call with calls of models inside, whose outcome is therefore not used.
    pub has_models: bool,
    /// Whether it is a poll whose output does not meet its condition, because a person has assumed that output.
    pub is_assumed: bool,
    /// The exception with which it has failed.
    pub detail: Option<ErrorDetail>,
    /// The model that has answered.
    pub model: Option<Arc<str>>,
    /// The answers of models that it stands for.
    pub turns: u32,
    /// Their price, if it is known.
    pub cost: Option<Usd>,
}
