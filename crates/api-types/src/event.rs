//! Events of runs.

use crane_core::{Attempt, Json, Round, RunId, Seq, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::names::EventType;

/// A durable fact about a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Event {
    /// Its number in the run, from 1 without gaps.
    #[schema(value_type = u64, minimum = 1)]
    pub seq: Seq,
    /// When it was decided.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// Its type, such as `step_completed`. Later versions may add types.
    #[serde(rename = "type")]
    #[schema(value_type = EventType)]
    pub kind: String,
    /// The run.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The address of the step that it is about, such as `page.3.fetch`.
    pub step: Option<String>,
    /// The attempt of the step.
    #[schema(value_type = Option<u32>)]
    pub attempt: Option<Attempt>,
    /// 1 until the run is retried, then one more with each retry.
    #[schema(value_type = u32, minimum = 1)]
    pub round: Round,
    /// The person or client that caused it, where one did and has a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// More, depending on the type.
    #[schema(value_type = std::collections::BTreeMap<String, serde_json::Value>)]
    pub data: Json,
}

impl Event {
    /// The types that end a round of a run. The run continues only if it is retried.
    pub const TERMINAL: [&str; 3] = ["run_completed", "run_failed", "run_cancelled"];
}

/// A message of the event stream.
#[derive(Clone, Debug, PartialEq, Eq, ToSchema)]
pub struct EventMessage {
    /// The `seq` of the event, for `Last-Event-ID`. `step_delta`, `step_progress` and `lagged` have no id.
    #[schema(pattern = "^[0-9]+$")]
    pub id: Option<String>,
    /// The type of the event; `step_delta`; `step_progress`; or `lagged`: the reader was too slow, and the stream ends.
    pub event: String,
    /// The event as JSON text.
    pub data: String,
}
