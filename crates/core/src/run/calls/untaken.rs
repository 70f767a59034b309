//! Records that an at-most-once task had no effect, if it is cancelled before any worker has taken it.
//!
//! Cancelling a running at-most-once call normally leaves its outcome unknown, and a person has to check it. But such a
//! task is handed to a worker only once `step_taken` is durable. Without that event it never ran, and there is nothing
//! to check or to undo.
//!
//! The fold cannot draw this conclusion, because only the tool's declaration may say that the task is at most once, and
//! declarations are not in the events. So the decision adds an event that puts the call into the [queue of its
//! tool](super::tool_queue). Every release already knows that a call which is cancelled there has not begun.

use crate::event::{Event, Fact, WaitKind};
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Phase, Run, StepStatus};

impl Run {
    /// For each untaken task that a decision cancels, inserts a wait in the tool's queue at the start of that
    /// decision.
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
            // An event without a step cancels the whole run, and so every running call.
            match fact.step {
                Some((step, _)) => steps.extend([step]),
                None => steps.extend(self.running_calls().map(|(step, _)| step)),
            }
        }
        cx.decision
            .events
            .splice(..0, steps.into_iter().filter_map(|step| self.untaken(step)));
    }

    /// The event that puts a step into its tool's queue, if it is an at-most-once task that no worker has taken.
    fn untaken(&self, step: StepIndex) -> Option<Fact> {
        let state = self.step(step)?;
        let tool = self.tool(step)?;
        let catalog = self.live.catalog.get()?;
        // This is `None` for a tool that runs in the node, and so has no tasks.
        let delivery_since = catalog.delivery_since(tool.as_str())?;
        let is_once = match self.planned_delivery(step) {
            // A task that was offered before new code made its call at most once may have left without a `step_taken`.
            Some(delivery) => {
                let since = self.call_state(step).and_then(|it| it.made_at_most_once);
                delivery == Delivery::AtMostOnce && since.is_none_or(|at| at <= state.attempted_at)
            }
            // The tool's declaration counts only if it is older than the attempt. Under an earlier declaration, the
            // task may have gone to a worker without a `step_taken`.
            None => {
                delivery_since <= state.attempted_at && !catalog.spec(tool.as_str())?.idempotent
            }
        };
        let is_task = self.definition(step)?.is_call() && self.executor(step).waits_for_a_slot();
        // `step_taken` would have given the attempt a deadline.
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
