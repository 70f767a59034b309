//! The OpenAPI schemas of waits. `crane_core::run::view` writes their JSON, and the server adds only an [`Exclusion`].
//! Each schema flattens the `released` type from `crane_api_types`, which cannot get new fields, together with *parts*,
//! which are structs with the members that were added since.

#![allow(dead_code, reason = "read by the derive alone")]

use std::collections::BTreeMap;

use crane_api_types::OutcomeQuestion;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// What a step or a run waits for.
#[derive(Serialize, ToSchema)]
pub(super) struct Waiting {
    #[serde(flatten)]
    #[schema(inline)]
    released: crane_api_types::Waiting,
    #[serde(flatten)]
    #[schema(inline)]
    question: Question,
}

/// A step that waits for a signal, an approval or an answer.
#[derive(Serialize, ToSchema)]
pub(super) struct OpenWait {
    #[serde(flatten)]
    #[schema(inline)]
    released: crane_api_types::OpenWait,
    #[serde(flatten)]
    #[schema(inline)]
    question: Question,
    #[serde(flatten)]
    #[schema(inline)]
    doubt: Doubt,
    #[serde(flatten)]
    #[schema(inline)]
    exclusion: Exclusion,
}

/// The part of a wait that a person reads before an answer.
#[derive(Serialize, ToSchema)]
struct Question {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = CallToApprove)]
    call: Option<crane_core::tool::CallToApprove>,
    /// What a person should know first: after a rewind, that it may have been answered before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    warning: Option<String>,
}

/// The part of a wait that asks about a call in doubt.
#[derive(Serialize, ToSchema)]
struct Doubt {
    /// The call, if the kind is `outcome`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = OutcomeQuestion)]
    outcome: Option<OutcomeQuestion>,
}

/// The part of an approval with `not_submitter`.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct Exclusion {
    /// The people whom `not_submitter` excludes, up to 100 of them.
    #[schema(required = false)]
    pub(in crate::api) excluded: Vec<String>,
    /// Whether `not_submitter` excludes the caller.
    #[schema(required = false)]
    pub(in crate::api) excludes_you: bool,
}

/// The placeholder for a type of `crane_core`, which derives no schemas. Its shape is in `openapi/shapes.rs`.
#[derive(ToSchema)]
struct CallToApprove(BTreeMap<String, Value>);
