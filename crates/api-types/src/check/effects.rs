//! API types for calls whose outcome is unknown, so that they may or may not have taken effect.

use crane_core::{Address, RunId, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::LateResult;

/// Why a call with `reconcile` is in doubt, and how far its look-ups are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CallDoubt {
    /// The attempt whose outcome is not known.
    pub attempt: u32,
    /// When that attempt ended.
    #[schema(value_type = String, format = DateTime)]
    pub since: Timestamp,
    /// How it ended.
    pub error: String,
    /// How often the call was looked up.
    pub looks: u32,
    /// Why the last look-up has settled nothing.
    pub problem: Option<String>,
    /// Since when a person is asked.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub asked_at: Option<Timestamp>,
    /// What identifies the call to the outside.
    pub reference: Option<String>,
    /// Whether only a rewind of the store has put it in doubt. The call may never have been made.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rewound: bool,
    /// Whether a person's answer is being checked: a repeat by one more look-up, or an assumed result by the workflow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answered: bool,
    /// The JSON Schema that an assumed result has to fit, if the call's workflow declares a type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_schema: Option<Value>,
    /// Why the last assumed result was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_result: Option<String>,
}

/// The call that a wait of the kind `outcome` asks about.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct OutcomeQuestion {
    /// The name of the step or tool.
    pub target: String,
    /// The input of the call.
    pub arguments: Value,
    /// What identifies the call to the outside.
    pub reference: Option<String>,
    /// The attempt whose outcome is not known.
    pub attempt: u32,
    /// How that attempt ended.
    pub error: String,
    /// Why the last look-up has settled nothing.
    pub problem: Option<String>,
    /// The last result that has come too late, which may be that of an earlier attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_result: Option<LateResult>,
    /// Whether the call has ended. An answer then changes lists, guards and undos, and cannot repeat the call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended: bool,
    /// What a look-up has found after the call's end. Another run may have made that effect, so it settles nothing.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub found: Option<Value>,
    /// Whether only a rewind of the store has put it in doubt. The call may never have been made.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rewound: bool,
    /// The JSON Schema that an assumed result has to fit, if the call's workflow declares a type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_schema: Option<Value>,
    /// Why the last assumed result was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_result: Option<String>,
}

/// Reads a member for which `null` is a value.
fn present<'de, D: serde::Deserializer<'de>>(member: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(member).map(Some)
}

/// What has become of a call after it had ended in doubt.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LateSettlement {
    /// The address of the step.
    pub step: String,
    /// The attempt.
    pub attempt: u32,
    /// `assumed` or `reconciled` if the call was done, and `failed` or `no_effect` if it was not.
    pub how: String,
    /// Its output, if it was done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Value>,
    /// The person or token, if it has a name.
    pub by: Option<String>,
    /// When it was settled.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// What the person has written, or the reason that the look-up has given.
    pub comment: Option<String>,
}

/// What a look-up has found for a call that has ended in doubt. Another run may have made that effect, so it settles
/// nothing.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FoundResult {
    /// The address of the step.
    pub step: String,
    /// The attempt.
    pub attempt: u32,
    /// The result.
    pub output: Value,
}

/// An at-most-once call that may have had an effect, and would be made again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PossibleEffect {
    /// The run of the call, which may be a child run.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The address of the call in that run.
    #[schema(value_type = String)]
    pub step: Address,
    /// How the call ended.
    pub error: String,
    /// The step of the run that the request is about: the call itself, or the step with its child run.
    #[schema(value_type = String)]
    pub via: Address,
}

/// An at-most-once call that has completed or is still running, and that a fork may make again.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StandingCall {
    /// The run that has made the call: the source, a child run, or a run from which these have kept it.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The address of the call in that run.
    #[schema(value_type = String)]
    pub step: Address,
    /// The step of the source that `repeat` names for it.
    #[schema(value_type = String)]
    pub via: Address,
    /// Whether `from` names the call itself, so that `repeat` need not.
    pub named: bool,
}

/// How failed undos are repeated.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UndoOptions {
    /// Refuse to repeat an at-most-once undo that may have had its effect, or to withhold the undo of a call in doubt.
    #[serde(default)]
    pub refuse_unknown_outcomes: bool,
    /// Undo a call with a look-up even if it is still in doubt after that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anyway: bool,
}
