//! Concurrency keys, which limit how many runs with the same key execute at once. This module has a plan's declaration,
//! and computes the key from a run's input.
//!
//! A run needs a slot (a *place*) under its key before it starts, and a `Claim` describes that need. A key's *line* is
//! the queue of the runs that hold or wait for its places.

pub mod constant;
pub mod thread;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::expr::{Scope, ScopeSource, StepRef, Template};
use crate::json::kind;
use crate::{Json, RunId, StepStatus, limits};

/// The `concurrency` of a plan.
#[derive(Clone, Debug)]
pub struct Concurrency {
    /// As it was written.
    pub(crate) written: Value,
    pub(crate) key: Template,
    pub(crate) limit: usize,
    pub(crate) overflow: Overflow,
}

/// What happens to a run when its key has no free place.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::EnumString,
    strum::VariantNames,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Overflow {
    #[default]
    Queue,
    CancelRunning,
    Refuse,
}

impl Overflow {
    fn claim(self, key: Arc<str>, limit: usize) -> Claim {
        Claim {
            key,
            of_schedule: false,
            limit,
            max_queued: if self == Self::Refuse {
                0
            } else {
                limits::QUEUED_RUNS
            },
            cancels: self == Self::CancelRunning,
        }
    }
}

/// A run's request for a slot under a concurrency key. This struct is also the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The concurrency key, or the name of the schedule.
    pub key: Arc<str>,
    /// Whether the key is the name of a schedule, whose runs must not overlap.
    pub of_schedule: bool,
    /// The run starts when fewer runs than this hold the key.
    pub limit: usize,
    /// The run is refused when more runs than this would wait.
    pub max_queued: usize,
    /// Whether older runs are cancelled to make room.
    pub cancels: bool,
}

impl Claim {
    /// The id of the key's queue. It has the type of a run id, so that it is assigned to a node in the same way.
    pub fn line(&self) -> RunId {
        RunId::from_key(
            if self.of_schedule {
                "crane.overlap"
            } else {
                "crane.concurrency"
            },
            &self.key,
        )
    }
}

impl Concurrency {
    /// The place that a run with this input needs.
    ///
    /// # Errors
    /// Why the input gives no valid key.
    pub fn claim(&self, input: &Json) -> Result<Claim, String> {
        self.claim_of(input, None)
    }

    /// The place that a run with this input needs, where `tenant` is the value of `run.tenant` in the key's expression.
    ///
    /// # Errors
    /// As [`Concurrency::claim`].
    pub fn claim_of(&self, input: &Json, tenant: Option<&str>) -> Result<Claim, String> {
        let key = match self
            .key
            .resolve(&Scope::new(&OnlyRequest(input, tenant)))
            .map_err(|error| error.to_string())?
        {
            Value::String(key) => key,
            key @ (Value::Number(_) | Value::Bool(_)) => key.to_string(),
            other => {
                return Err(format!(
                    "must give a string, a number or a boolean, not {}",
                    kind(&other)
                ));
            }
        };
        let (size, most) = (key.len(), limits::CONCURRENCY_KEY_BYTES);
        if size > most {
            return Err(format!("key too long: {size} bytes, the limit is {most}"));
        }
        Ok(self.overflow.claim(key.into(), self.limit))
    }
}

/// The scope of a key's expression: the input and the tenant. Plan validation has rejected all other names.
pub(crate) struct OnlyRequest<'a>(pub(crate) &'a Json, pub(crate) Option<&'a str>);

impl ScopeSource for OnlyRequest<'_> {
    fn tenant(&self) -> Option<&str> {
        self.1
    }

    fn run_id(&self) -> RunId {
        RunId::from_bytes([0; 16])
    }

    fn input(&self) -> &Json {
        self.0
    }

    fn step_status(&self, _: StepRef) -> StepStatus {
        StepStatus::Pending
    }

    fn step_output(&self, _: StepRef) -> Option<&Json> {
        None
    }
}
