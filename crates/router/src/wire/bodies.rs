//! The JSON bodies of requests between nodes. To stay compatible with earlier versions, fields are only added, and each
//! new field has a default.
//!
//! The `terms` of a submission are its rarely used options, such as a delay. An `OrderBody` carries some of the
//! commands for a run, and the messages between a parent and its child or between the runs of a thread.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use crane_actors::follow::TextCursor;
use crane_actors::submit;
use crane_core::run::view::ValueBudget;
use crane_core::run::{ChildOrder, Control, Precondition};
use crane_core::{Address, Json, RunCommand};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::protocol::{By, View};

#[derive(Serialize, Deserialize)]
pub(super) struct SubmitBody<'a> {
    pub(super) prompt: Option<Cow<'a, str>>,
    pub(super) plan: Option<Cow<'a, Value>>,
    pub(super) input: Option<Cow<'a, Value>>,
    pub(super) labels: Cow<'a, BTreeMap<String, String>>,
    pub(super) key: Option<Cow<'a, str>>,
    pub(super) tenant: Cow<'a, str>,
    pub(super) wait_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) derived: Option<Box<submit::Derived>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) trigger: Option<submit::Trigger>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) stored_plan: Option<Cow<'a, submit::NamedPlan>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) used_plans: Option<Cow<'a, submit::UsedPlans>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by: By,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fork_guard: Option<Box<submit::ForkGuard>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) workflow: Option<Box<submit::WorkflowRun>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) worker_group: Option<std::sync::Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) priority: Option<crane_core::tenant::Priority>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) terms: Option<Box<submit::Terms>>,
    #[serde(default)]
    pub(super) view: View,
}

/// The body for any command. Commands that earlier versions know are sent with the specific bodies below instead.
#[derive(Serialize, Deserialize)]
pub(super) struct CommandBody<'a> {
    pub(super) command: Cow<'a, RunCommand>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by: By,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) precondition: Option<Precondition>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(
    clippy::large_enum_variant,
    reason = "one exists at a time, while it is encoded"
)]
pub(super) enum OrderBody<'a> {
    Control(Control, By),
    TryNow(Address, By),
    ToChild(Cow<'a, ChildOrder>),
    ToParent(Address),
    /// Asks a run that is queued in a thread to hand its message to this run of the same thread. Earlier versions
    /// refuse the request, but no thread exists while one of them is in the cluster.
    Join(crane_core::RunId),
}

#[derive(Serialize, Deserialize)]
pub(super) struct CancelBody {
    pub(super) by: By,
}

#[derive(Serialize, Deserialize)]
pub(super) struct RetryBody<'a> {
    #[serde(default)]
    pub(super) assume: Cow<'a, BTreeMap<String, Json>>,
    #[serde(default)]
    pub(super) repeat: Cow<'a, BTreeSet<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) budget: Option<crane_core::budget::Budget>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by: By,
}

#[derive(Serialize, Deserialize)]
pub(super) struct EventsBody {
    pub(super) after: u64,
    pub(super) wait_ms: u64,
    pub(super) elements: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) budget: Option<ValueBudget>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<TextCursor>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct EndBody {
    pub(super) wait_ms: u64,
    #[serde(default)]
    pub(super) view: View,
}
