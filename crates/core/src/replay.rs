//! The data types of replays. A replay executes a recorded run (its *source*) again as a fork, answers its calls from
//! the record, and calls nothing outside except models. This module has the options of a replay, and the `Record` by
//! which it is compared with its source. The logic is in `run/fork/replay.rs`.

mod provider_tools;
pub mod rehearsal;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::{FailureReason, Labels};
use crate::ids::RunId;
use crate::json::Json;
use crate::money::Usd;
use crate::run::RunStatus;
pub(crate) use provider_tools::provider_tool;

/// Stores keep replays under this label, with an empty value.
pub const STORED_LABEL: &str = "=replay";
/// The label that a replay has in addition to `STORED_LABEL` if it is not a child run.
pub const LISTED_LABEL: &str = "=replay_listed";
/// The label of a replay with the id of its evaluation. Lists leave replays out unless they filter by it.
pub const EVALUATION_LABEL: &str = "evaluation";
/// The prefix of the worker groups for replays. Only these workers run the functions of replays, and they get no other
/// tasks.
pub const GROUP_PREFIX: &str = "replay:";

/// Whether a filter by this label also finds replays.
pub fn finds_replays(label: &str) -> bool {
    label == EVALUATION_LABEL
}

/// Whether workers of this group are replay workers.
pub fn is_replay_group(group: Option<&str>) -> bool {
    group.is_some_and(|group| group.starts_with(GROUP_PREFIX))
}

/// Whether this built-in tool is actually executed in a replay. A worker's declaration that a tool is pure is not
/// enough.
pub fn is_harmless(tool: &str) -> bool {
    matches!(tool, "calculator" | "echo")
}

/// What a replay changes beside the plan. It is stored as it stands here, and cannot get new fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    /// Names of models, each with the model that is asked in its place.
    pub models: BTreeMap<String, String>,
    /// Whether models are asked even if their request is the same.
    pub ask_again: bool,
    /// What happens at a call that the source has not made.
    pub on_miss: OnMiss,
    /// What the replay may spend, with its children.
    pub usd: Option<Usd>,
    /// The evaluation that it belongs to.
    pub evaluation: Option<RunId>,
}

impl Options {
    /// The model that is asked in place of this one. A swap can name the model itself, or the entry in the node's model
    /// settings that serves it.
    pub(crate) fn swap(&self, model: &str) -> Option<&str> {
        let other = self.models.get(model);
        Some(other.or_else(|| self.models.get(crate::model::entry_of(model)))?)
    }
}

/// What a replay does at a *miss*, a call that its source has not made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnMiss {
    /// It ends as diverged.
    #[default]
    Diverge,
    /// It takes the next unused result of the same tool, and is approximate from then on.
    Next,
}

/// Where and why a replay could not go on. It is stored as it stands here, and cannot get new fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    /// The address of the step; empty if the source cannot be replayed at all.
    pub step: String,
    /// Why, in words.
    pub text: String,
    /// The call that found no result.
    pub call: Option<MissedCall>,
    /// The call of the source that is most like it.
    pub nearest: Option<MissedCall>,
}

/// A call as a [`Miss`] shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedCall {
    /// Its address.
    pub step: String,
    /// What it calls.
    pub tool: Arc<str>,
    /// Its input without credentials; of a long one the beginning, as a string.
    pub input: Json,
}

/// What an ended run has done, with its children.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The run.
    pub run_id: RunId,
    /// If it is a replay, its source.
    pub source: Option<RunId>,
    /// How it has ended.
    pub status: RunStatus,
    /// Why it has failed.
    pub reason: Option<FailureReason>,
    /// Why the run failed, in words.
    pub error: Option<Arc<str>>,
    /// Its labels.
    pub labels: Labels,
    /// Its input.
    pub input: Json,
    /// Its result, if it has completed.
    pub result: Option<Json>,
    /// Its calls that have an outcome, in the order of the plan, or in which an agent or a function has made them.
    pub calls: Vec<Call>,
    /// How many answers of models it has used, also kept ones.
    pub turns: u32,
    /// Their price, kept ones at their recorded cost; `None` if a model has no price.
    pub cost_usd: Option<Usd>,
    /// What the run itself has paid; `None` if a model has no price.
    pub spent_usd: Option<Usd>,
    /// Whether a call has taken the result of one with another input.
    pub is_approximate: bool,
    /// Where a replay has diverged.
    pub miss: Option<Miss>,
}

/// A call in a [`Record`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Call {
    /// Its address; in a child run, behind the address of that.
    pub step: String,
    /// The tool, the local step or the plan that it calls; `llm`; or `sleep`, `signal:NAME`, `approval` or `ask`.
    pub tool: Arc<str>,
    /// What kind of thing that is.
    pub kind: CallKind,
    /// The model that has answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<Arc<str>>,
    /// Its input without credentials.
    pub input: Json,
    /// Its output; null if it has failed.
    pub output: Json,
    /// Its error.
    pub error: Option<Arc<str>>,
    /// Whether the outcome is that of the source.
    pub kept: bool,
    /// Whether that was the outcome for another input.
    pub approximate: bool,
    /// Whether it lies in a group or an item that has failed while the run went on, or in a call that has lost a race.
    /// Which calls are made there depends on timing, so they do not count when runs are compared.
    #[serde(skip)]
    pub is_abandoned: bool,
}

/// What kind of thing a [`Call`] calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallKind {
    /// A model.
    Model,
    /// A tool, a local step, or a plan that an agent uses as a tool.
    Tool,
    /// A time, a signal or a person.
    Wait,
}
