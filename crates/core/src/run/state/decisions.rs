//! Where approvers have decided in a run. Forks ask them again there, and a child reports it to its parent for that.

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

    /// The steps that a fork does not keep as a whole, since it would keep a decision of approvers with them.
    pub(in crate::run) fn around_decisions(&self) -> BTreeSet<StepIndex> {
        let around = self
            .deciding_steps()
            .flat_map(|(step, _)| self.outward_steps(step));
        around
            .flat_map(|step| self.callers(step).chain([step]))
            .collect()
    }

    /// The steps whose outputs can let later steps go ahead. An approved call, and all in the call of an agent, is not
    /// among them: a fork that keeps it does not make it again, and one that makes it asks again.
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

    /// When somebody has answered the wait of a step.
    pub fn answered_at(&self, step: StepIndex) -> Option<Timestamp> {
        Some(self.facts.signals.answer(step)?.at)
    }
}
