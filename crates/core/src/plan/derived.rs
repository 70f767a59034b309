//! Caches facts about a whole plan that each of its runs needs, such as which features it uses. They are computed on
//! first use.

use std::sync::OnceLock;

use serde_json::value::RawValue;

use super::{Plan, Step};

/// The cached facts of a plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Derived {
    uses: OnceLock<Uses>,
    /// The plan as the view of a run shows it.
    pub(crate) view: OnceLock<Option<Box<RawValue>>>,
}

/// The features that a plan may use. Its runs skip the bookkeeping of the others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uses {
    /// Whether it may refer to a secret.
    pub(crate) secrets: bool,
    /// Whether an expression may create a link for sending a signal (`signals.X.url`).
    pub(crate) links: bool,
    /// Whether it has a workflow, which may wait for any signal.
    pub(crate) workflows: bool,
    /// Whether the spending of any step is counted on its own.
    pub(crate) step_accounts: bool,
}

impl Derived {
    /// The facts of `plan` after `form`, the definition of a workflow's call, is added to it. Only a plan with a
    /// workflow gets forms, and for such a plan `step_accounts` is already true.
    pub(super) fn with_form(plan: &Plan, form: &Plan) -> Self {
        let own = plan.uses();
        let uses = Uses {
            links: own.links || form.source.as_str().contains("signals"),
            ..own
        };
        Self {
            uses: uses.into(),
            view: OnceLock::new(),
        }
    }
}

impl Plan {
    pub(crate) fn uses(&self) -> Uses {
        *self.derived.uses.get_or_init(|| Uses {
            secrets: self.source.as_str().contains("secret://"),
            links: self.source.as_str().contains("signals"),
            workflows: self.has_workflow(),
            step_accounts: self.steps().any(|step| self.has_account(step)),
        })
    }

    /// Whether the spending of this step is counted on its own: it has a budget, or it is dynamic.
    pub(crate) fn has_account(&self, step: &Step) -> bool {
        step.driver().is_some() || self.budget_of(step).is_some()
    }
}
