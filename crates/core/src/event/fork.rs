//! The results that a fork copies (*remembers*) from its source run, so that it can *keep* steps instead of executing
//! them again. A step is found by its `key`, a hash of its *place* (its address without the numbers), its tool and its
//! input.
//!
//! A *slice* is the part of a loop's items that one child run executes.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Address, RunId, Seq};
use crate::json::Json;
use crate::tool::ToolError;

/// An at-most-once call that a fork may make again.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForkedCall {
    /// The run that has made the call: the source, a run below it, or one from which it has kept a step.
    pub run_id: RunId,
    /// The address of the call in that run.
    pub step: Address,
    /// The step of the source that stands for the call, and that `repeat` names.
    pub via: Address,
}

/// A step of the source that a fork may keep.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Remembered {
    /// Its address in the source. If an earlier source of the same child run has an item with that index, the number
    /// of its own source is in front.
    pub source_step: Arc<str>,
    /// Hash of its place, tool and resolved input; `None` if only its agent or its child run leads to it. Hidden,
    /// since an input may contain credentials.
    #[serde(default, rename = "_key")]
    pub key: Option<u128>,
    /// Its output.
    pub output: Json,
    /// The error of an agent's call that has failed, which the model has read.
    pub error: Option<ToolError>,
    /// Whether it is the summary of an agent's conversation.
    #[serde(default, rename = "_is_summary")]
    pub is_summary: bool,
    /// The arguments of an agent's call, if a person has changed them.
    #[serde(default, rename = "_edited")]
    pub edited: Option<Json>,
    /// The end of its child run, if items of that have failed.
    #[serde(default, rename = "_child_end")]
    pub child_end: Option<Box<super::ChildEnd>>,
    /// Its child run, with the hash of its place and the items around it.
    #[serde(default, rename = "_child")]
    pub child: Option<(RunId, u128)>,
    /// The items of that run, if it has carried out a slice.
    #[serde(default, rename = "_items")]
    pub items: Option<Arc<RememberedItems>>,
    /// The steps that the fork forgets inside that run, by their names there.
    #[serde(default, rename = "_from")]
    pub from: Vec<String>,
    /// In a replay: the call whose outcome this is. Only a replay writes it, so a field behind it must always write this
    /// one, too.
    #[serde(default, rename = "_call", skip_serializing_if = "Option::is_none")]
    pub call: Option<Arc<super::SourceCall>>,
}

/// The items of a slice in the source of a fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberedItems {
    /// The `index` that the first one has in the child run.
    pub first: u32,
    /// A hash of each. It only finds the child run: a step is kept by its own key.
    pub digests: Vec<u64>,
}

/// Items of one slice of the source, whose steps a slice of the fork may keep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenItems {
    /// The `run_remembered` event of that slice.
    pub event: Seq,
    /// The `index` of each item there.
    pub indexes: BTreeSet<u32>,
}
