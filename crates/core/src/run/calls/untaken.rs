//! At-most-once tasks that are cancelled before any worker has taken them.
//!
//! Such a task leaves its node only once `step_taken` is durable. Without that event it has had no effect, so its outcome is
//! known and nothing is to be undone. The fold cannot see declarations, so the turn records that as a wait in the
//! [queue of the tool](super::tool_queue), which every release reads in the same way.

use crate::event::{Event, Fact, WaitKind};
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Phase, Run, StepStatus};

impl Run {
    /// For each untaken task that a decision cancels, inserts a wait in the tool's queue at the start of that decision.
    /// The wait must come first, since a run that is cancelling accepts no such event.
    pub(in crate::run) fn record_untaken(&self, cx: &mut Context<'_>) {
        let cancels = |fact: &Fact| {
            matches!(
                fact.event,
                Event::RunCancelRequested | Event::StepCancelled { .. }
            )
        };
        if !cx.decision.events.iter().any(cancels)
            || !matches!(self.phase, Phase::Running | Phase::Failing)
        {
            return;
        }
        let mut steps = std::collections::BTreeSet::new();
        for fact in cx.decision.events.iter().filter(|fact| cancels(fact)) {
            match fact.step {
                Some((step, _)) => steps.extend([step]),
                None => steps.extend(self.running_calls().map(|(step, _)| step)),
            }
        }
        cx.decision
            .events
            .splice(..0, steps.into_iter().filter_map(|step| self.untaken(step)));
    }

    fn untaken(&self, step: StepIndex) -> Option<Fact> {
        let (state, tool, catalog) = (self.step(step)?, self.tool(step)?, self.live.catalog.get()?);
        let delivery_since = catalog.delivery_since(tool.as_str())?;
        let is_once = match self.planned_delivery(step) {
            Some(delivery) => delivery == Delivery::AtMostOnce,
            // Under an earlier declaration of the tool, the task may have gone to a worker without a `step_taken`.
            None => {
                delivery_since <= state.attempted_at && !catalog.spec(tool.as_str())?.idempotent
            }
        };
        let is_task = self.definition(step)?.is_call() && self.executor(step).waits_for_a_slot();
        let is_queued =
            state.status == StepStatus::Running && state.lease.is_none() && state.until.is_none();
        let event = Event::StepWaiting {
            kind: state.queued().unwrap_or(WaitKind::AllBusy),
            text: Some(tool.as_str().into()),
            until: None,
        };
        (is_once && is_task && is_queued).then(|| event.of(step, state.attempt))
    }
}
