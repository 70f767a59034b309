//! What follows from a plan as a whole and is needed by each of its runs. It is worked out once, when it is first asked for.

use std::sync::OnceLock;

use serde_json::value::RawValue;

use super::{Plan, Step};

/// What a plan keeps for its runs.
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
    /// Whether an expression may make a link.
    pub(crate) links: bool,
    /// Whether it has a workflow, which may wait for any signal.
    pub(crate) workflows: bool,
    /// Whether the spending of any step is counted on its own.
    pub(crate) step_accounts: bool,
}

impl Derived {
    /// The derived facts of `plan` after it gets `form`. Only a plan with a workflow gets forms, and such a plan has
    /// accounts already.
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
