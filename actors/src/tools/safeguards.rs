//! The *safeguards* that a declared tool applies to every call: an approval before the call, and reconciling (finding
//! out whether it took effect) when its outcome is unknown. A workflow has only one safeguard: how long its runs wait
//! for a model provider that is down.

use std::time::Duration;

use crane_core::event::Reconcile;
use crane_core::plan::{Finding, parse_duration};
use crane_core::tool::ApprovalRule;
use crane_core::{Json, limits};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::support::error::finding;

/// A tool's safeguards as its worker declared them. In a new declaration, `false` removes a safeguard and `None` keeps
/// the stored one. Otherwise an older worker, which declares the tool again whenever it starts, would remove it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Safeguards {
    /// Which calls a person must approve, and on which terms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approve: Option<Value>,
    /// How a call in doubt is settled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconcile: Option<Value>,
    /// How long a run of a workflow waits for a provider of models that is down, such as `15m`. Like the other settings
    /// of a workflow, it ends with a declaration that lacks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<String>,
}

/// Safeguards that are ready for use.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) approve: Option<ApprovalRule>,
    pub(crate) reconcile: Option<Reconcile>,
    pub(crate) outage: Option<Duration>,
}

fn is_set(written: &&Value) -> bool {
    **written != false
}

impl Safeguards {
    /// Whether calls in doubt are reconciled.
    pub fn reconciles(&self) -> bool {
        self.reconcile.iter().any(|written| is_set(&written))
    }

    /// The name of the first safeguard that is set, `approve` or `reconcile`. A node that does not understand these
    /// must not serve the tool.
    pub fn first_option(&self) -> Option<&'static str> {
        let approve = self.approve.as_ref().filter(is_set).and(Some("approve"));
        approve.or(self.reconciles().then_some("reconcile"))
    }

    /// Merges these newly declared safeguards with the `stored` ones.
    pub(crate) fn after(self, stored: Self) -> Self {
        Self {
            approve: self.approve.or(stored.approve).filter(|it| is_set(&it)),
            reconcile: self.reconcile.or(stored.reconcile).filter(|it| is_set(&it)),
            outage: self.outage,
        }
    }

    /// Validates and compiles the safeguards; `None` if none is set.
    pub(crate) fn compile(&self) -> Result<Option<Rules>, Finding> {
        let approve = self.approve.as_ref().filter(is_set).map(|written| {
            let (size, most) = (Json::from_value(written).size(), limits::ROW_BYTES / 8);
            match size <= most {
                true => ApprovalRule::read(written),
                false => Err(format!("has {size} bytes; shorten it to {most} bytes")),
            }
        });
        let approve = approve
            .transpose()
            .map_err(|problem| finding("approve", problem))?;
        let reconcile = self
            .reconcile
            .as_ref()
            .filter(is_set)
            .map(Reconcile::deserialize);
        let wrong = |_| {
            finding(
                "reconcile",
                "must be \"look_up\" or \"ask\", or false to remove it",
            )
        };
        let reconcile = reconcile.transpose().map_err(wrong)?;
        let outage = self.outage.as_deref().map(parse_duration).transpose();
        let outage = outage.map_err(|problem| finding("workflow.outage", problem))?;
        let is_any_set = self.first_option().is_some() || outage.is_some();
        Ok(is_any_set.then_some(Rules {
            approve,
            reconcile,
            outage,
        }))
    }
}
