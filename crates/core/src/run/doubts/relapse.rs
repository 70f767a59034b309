//! Puts a call with `reconcile` back in doubt, if a retry was to repeat it and the run ends before it has begun again.
//!
//! The retry has reset the call's step, which would stay pending if the function does not ask for it, or if the run is
//! cancelled first. Yet nothing has settled the earlier attempt. So the step is cancelled, and has again
//! [ended in doubt](super::ended): it is listed, and keeps the undos back.

use std::collections::BTreeSet;

use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::machine::report::cancelled;
use crate::run::{EffectState, Run, StepStatus};

/// Cancels such calls before the event that ends their run.
pub(super) fn cancel_unrepeated(run: &Run, cx: &mut Context<'_>) {
    let events = &mut cx.decision.events;
    let Some(end) = events.iter().position(|fact| fact.event.is_terminal()) else {
        return;
    };
    let decided = BTreeSet::from_iter(events.iter().filter_map(|fact| Some(fact.step?.0)));
    let calls = run.facts.calls.doubts.calls();
    let calls = calls.filter(|step| is_unrepeated(run, *step) && !decided.contains(step));
    events.splice(
        end..end,
        calls.map(|step| cancelled(step, run.last_attempt(step))),
    );
}

fn is_unrepeated(run: &Run, step: StepIndex) -> bool {
    let is_reset = run.step(step).is_some_and(|state| {
        state.status == StepStatus::Pending && state.blocked_by == 0 && state.is_unanswered
    });
    // An undo in doubt has a guard of its own, which it would lose if it were owed anew.
    let undo = run.facts.graph.undo_of(step);
    is_reset
        && run.effect_state(step) == EffectState::NotBegun
        && run.late_settlement(step).is_none()
        && !undo.is_some_and(|undo| run.effect_state(undo).is_in_doubt())
}
