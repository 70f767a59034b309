//! Finds the steps of a run whose outputs depend on a decision of named approvers.
//!
//! A fork reuses the results of its source run, but may have other steps after an approval, which the approvers have
//! never seen. So a fork asks them again, and cannot reuse a group or workflow with such a step inside as a whole. A
//! child run reports its approvers to its parent for the same purpose.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::approvers::Approvers;
use crate::ids::StepIndex;
use crate::plan::Step;
use crate::run::Run;
use crate::time::Timestamp;

impl Run {
    /// The first approvers whose decision may be a part of the run's result.
    pub(in crate::run) fn first_approvers(&self) -> Option<&Arc<Approvers>> {
        self.deciding_steps().next().map(|(_, approvers)| approvers)
    }

    /// The steps with a decision of approvers, and all that enclose or have called them. A fork does not reuse these
    /// as a whole, since it would reuse the decision with them.
    pub(in crate::run) fn around_decisions(&self) -> BTreeSet<StepIndex> {
        let around = self
            .deciding_steps()
            .flat_map(|(step, _)| self.outward_steps(step));
        around
            .flat_map(|step| self.callers(step).chain([step]))
            .collect()
    }

    /// The steps with approvers whose outputs can let later steps go ahead. Approved calls, and steps inside an agent's
    /// call, are not among them: a fork that reuses such a call does not make it again, and a fork that makes it asks
    /// again.
    fn deciding_steps(&self) -> impl Iterator<Item = (StepIndex, &Arc<Approvers>)> {
        let named = self.facts.signals.approvers.iter();
        let named = named.map(|(step, approvers)| (*step, approvers));
        named.filter(|(step, _)| {
            let decides = |step: &Step| step.approvers().is_some() || step.is_child();
            self.definition(*step).is_some_and(decides)
                && self
                    .outward_steps(*step)
                    .all(|step| self.facts.graph.call(step).is_none())
        })
    }

    /// The time at which somebody answered the wait of a step.
    pub fn answered_at(&self, step: StepIndex) -> Option<Timestamp> {
        Some(self.facts.signals.answer(step)?.at)
    }
}
