//! Open waits: steps that wait for a signal, an approval or an answer.

use std::collections::BTreeMap;

use crane_core::event::WaitKind;
use crane_core::{Address, RunId, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::names::AnswerableName;

/// A step that waits for a signal, an approval or an answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OpenWait {
    /// The run.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The address of the step, such as `page.3.approve`.
    #[schema(value_type = String)]
    pub step: Address,
    /// What it waits for.
    #[schema(value_type = AnswerableName)]
    pub kind: WaitKind,
    /// The question, or the name of the signal.
    pub text: Option<String>,
    /// JSON Schema of what may be sent, where the plan has one.
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub schema: Option<Value>,
    /// When the wait began.
    #[schema(value_type = String, format = DateTime)]
    pub since: Timestamp,
    /// When the time for it is over, if it is limited.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
    /// The labels of the run.
    pub labels: BTreeMap<String, String>,
    /// Why the function of a workflow is held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergence: Option<crate::Divergence>,
    /// Who may decide an approval, unless every token with the role `operate` may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<crate::Approvers>,
}
