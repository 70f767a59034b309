//! The request and response bodies that describe tools, as workers declare them and as users see them. Each flattens
//! the `released` type from `crane_api_types`, which cannot get new fields, together with *parts*, which are structs
//! with the members that were added since. A tool's *safeguards* include its settings `approve` and `reconcile`.

use crane_actors::runtime::ToolView;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::schema::{ObjectBuilder, SchemaType, Type};

use crate::tool_view;

/// A tool with its declaration and the state of its breaker.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct Tool {
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) released: crane_api_types::Tool,
    #[serde(flatten)]
    #[schema(inline)]
    safeguards: ShownSafeguards,
    /// How long a run of this workflow waits for a provider of models that is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    outage: Option<String>,
}

/// The part of a tool with what it demands of every call.
#[derive(Serialize, ToSchema)]
struct ShownSafeguards {
    /// Which calls a person must approve, as it was declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    approve: Option<Value>,
    /// How a call in doubt is settled: `look_up` or `ask`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    reconcile: Option<Value>,
}

impl Tool {
    /// A tool as the API shows it.
    pub(in crate::api) fn of(view: &ToolView) -> Self {
        let declared = view.declared.as_ref();
        let safeguards = declared.map(|(record, _)| record.declaration.safeguards());
        let safeguards = safeguards.unwrap_or_default();
        Self {
            released: tool_view::tool(view),
            safeguards: ShownSafeguards {
                approve: safeguards.approve,
                reconcile: safeguards.reconcile,
            },
            outage: safeguards.outage,
        }
    }
}

/// A tool as its worker describes it.
#[derive(Serialize, ToSchema)]
#[allow(dead_code, reason = "read by the derive alone")]
pub(super) struct ToolDeclaration {
    #[serde(flatten)]
    #[schema(inline)]
    released: crane_api_types::ToolDeclaration,
    #[serde(flatten)]
    #[schema(inline)]
    safeguards: DeclaredSafeguards,
}

/// The part of a declaration with what the tool demands of every call. Its members are not yet checked.
#[derive(Serialize, Deserialize, ToSchema)]
pub(in crate::api) struct DeclaredSafeguards {
    /// Which calls a person must approve, whoever makes them. Without it the tool keeps what it has; `false` removes that.
    pub(in crate::api) approve: Option<Value>,
    /// How a call in doubt is settled.
    #[schema(schema_with = reconcile)]
    pub(in crate::api) reconcile: Option<Value>,
}

/// What makes a declared tool a workflow.
#[derive(Serialize, ToSchema)]
#[allow(dead_code, reason = "read by the derive alone")]
pub(super) struct WorkflowSettings {
    #[serde(flatten)]
    #[schema(inline)]
    released: crane_api_types::WorkflowSettings,
    #[serde(flatten)]
    #[schema(inline)]
    outage: DeclaredOutage,
}

/// The part of the settings of a workflow that only requests have, since released clients refuse it in a response.
#[derive(Serialize, Deserialize, ToSchema)]
pub(in crate::api) struct DeclaredOutage {
    /// How long a run waits for a provider of models that is down, at least 1s; by default it does not wait. A `Tool` shows it beside `workflow`.
    #[schema(value_type = Option<String>, examples("15m"))]
    pub(in crate::api) outage: Option<Value>,
}

/// The schema of `reconcile` in a declaration.
fn reconcile() -> ObjectBuilder {
    let description = "How a call in doubt is settled: `look_up` or `ask`. It is kept and removed like `approve`.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(SchemaType::from_iter([
            Type::String,
            Type::Boolean,
            Type::Null,
        ]))
}
