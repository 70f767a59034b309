//! Keeps a run from repeating at-most-once calls after a *rewind*, in which the store lost acknowledged events.
//!
//! Suppose that a backup from 10:00 is restored at 11:00, and that a run charged a card at 10:30, in the *lost time*.
//! The restored run comes to that call again, and its journal shows no trace of it. So instead of calling, it records
//! an attempt that is in doubt at once. The call's `reconcile` function looks it up, or a person is asked. The real
//! call follows only if the answer is that it had no effect, or a person orders a repeat.
//!
//! Which calls are treated so depends on the rewind's `Extent`. `Certain` means that events were lost, and `Possible`
//! that they may have been. `Resent` means that the run is new, but a lost run may have had its idempotency key.

use super::reach::{catch_up, has_caught_up, rewind_at};
use super::{Extent, Rewound};
use crate::event::{AddedEvent, Event, Reconcile, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Run, RunKind};
use crate::tool::{ErrorKind, ToolError};

/// Crane's own tools that may be repeated. They are listed here because they are in no catalog. The tool of a bulk
/// action is not among them, since it may order calls to be repeated.
const REPEATABLE_TOOLS: [&str; 3] = [
    crate::notify::TOOL,
    RunKind::EVALUATION_TOOL,
    RunKind::ERASURE_TOOL,
];

/// Whether the call may have been made in the lost time, and so must be checked before it is made.
#[inline]
pub(in crate::run) fn may_have_been_made(run: &Run, step: StepIndex) -> bool {
    let Some(rewound) = unchecked_rewind(run, step) else {
        return false;
    };
    let reconcile = run.declared_reconcile(step).or(run.reconcile(step));
    // If this is the undo of a call whose effect was found, then an earlier run did exist, and may have undone it too.
    let undone = run.facts.graph.undone_by(step);
    let settlement = undone.and_then(|call| run.settlement(call));
    let undoes_found_effect = settlement.is_some_and(Settled::had_effect);
    match rewound.extent {
        // Most likely no run has had this key before, which is worth a look-up. Only a call with an undo is worth a
        // question to a person.
        Extent::Resent if !undoes_found_effect => match reconcile {
            Some(Reconcile::LookUp) => true,
            Some(Reconcile::Ask) => has_undo(run, step),
            None => false,
        },
        // The store may have lost nothing, so only the calls that have asked for such care, with `reconcile`, get it.
        Extent::Possible => reconcile.is_some(),
        Extent::Resent | Extent::Certain => reconcile.is_some() || will_be_at_most_once(run, step),
    }
}

/// The rewind as it affects a call; `None` if the call was checked already, or if the run cannot have come this far in
/// the lost time.
#[inline]
pub(super) fn unchecked_rewind(run: &Run, step: StepIndex) -> Option<Rewound> {
    if run.rewind()?.checked.contains_key(&step) || has_caught_up(run, step) {
        return None;
    }
    rewind_at(run, step)
}

/// Whether a call is at most once, or will be when a worker takes it.
fn will_be_at_most_once(run: &Run, step: StepIndex) -> bool {
    let definition = run.definition(step);
    let is_tool_call = definition.is_some_and(|it| it.is_call() && !it.is_model_call());
    if !is_tool_call || run.executor(step).is_body_of_parent() {
        return false;
    }
    if let Some(delivery) = run.new_delivery(step) {
        return delivery == Delivery::AtMostOnce;
    }
    if run.delivery(step) == Delivery::AtMostOnce {
        return true;
    }
    // Neither the plan nor the journal says, so it depends on what the tool declares.
    !run.executor(step).is_inline() && run.lacks_delivery(step) && is_tool_unsafe(run, step)
}

/// Whether the tool of a call, for all that the node knows, must not be called twice.
fn is_tool_unsafe(run: &Run, step: StepIndex) -> bool {
    let Some((catalog, tool)) = run.live.catalog.get().zip(run.tool(step)) else {
        return false;
    };
    let tool = tool.as_str();
    let is_served_by_workers = catalog.delivery_since(tool).is_some();
    match catalog.spec(tool) {
        Some(spec) => is_served_by_workers && !spec.idempotent,
        // The rewind may have lost its declaration.
        None => !REPEATABLE_TOOLS.contains(&tool),
    }
}

/// Puts an attempt in doubt. It stands for all attempts of the call that the rewind may have lost.
pub(in crate::run) fn doubt_lost_attempt(
    run: &Run,
    cx: &mut Context<'_>,
    step: StepIndex,
    attempt: Attempt,
) {
    let mut note = |event: Event| cx.note(event.of(step, attempt));

    // The attempt neither starts normally nor goes to a worker, so its `delivery` and `reconcile` must be recorded
    // here.
    let delivery = Delivery::AtMostOnce;
    if run.delivery(step) != delivery {
        note(Event::DeliverySet { delivery });
    }
    let declared = run.declared_reconcile(step);
    if let Some(how) = declared {
        note(AddedEvent::ReconcileSet { how, retry: None }.into());
    }

    let message = "the call may have been made before the store was rewound";
    let doubt = AddedEvent::CallInDoubt {
        error: ToolError::new(ErrorKind::OutcomeUnknown, message),
        lost: false,
        rewound: true,
    };
    note(doubt.into());
    // Without a function that can look the call up, only a person can say what happened.
    if declared.or(run.reconcile(step)) != Some(Reconcile::LookUp) {
        note(AddedEvent::OutcomeAsked {}.into());
    }
}

/// Whether a call is in doubt only because its run was submitted with an idempotency key that a lost run may have had.
/// A look-up that finds nothing is then enough to let the call go on, unless it [`may_have_been_undone`].
pub(in crate::run) fn is_precaution(run: &Run, step: StepIndex) -> bool {
    run.doubt(step).is_some_and(|doubt| doubt.is_of_rewind)
        && run.rewound().is_some_and(|it| it.extent == Extent::Resent)
}

/// Whether a call is in doubt as a precaution, and a lost run may have both made and undone it. A look-up ignores what
/// was refunded, and the service would ignore a second undo with the reference of the first. So only a person can let
/// the call go on.
pub(in crate::run) fn may_have_been_undone(run: &Run, step: StepIndex) -> bool {
    is_precaution(run, step) && has_undo(run, step)
}

impl Run {
    /// The rewind that the child run of a step inherits. A child that is only sent again has to know whether an undo of
    /// this run can take its calls back.
    pub(in crate::run) fn rewind_for_child(&self, step: StepIndex) -> Option<Rewound> {
        let mut rewound = self.rewind_for(step)?;
        rewound.has_undo_above = rewound.extent == Extent::Resent && has_undo(self, step);
        Some(rewound)
    }
}

/// Whether an undo can take a call back: its own, or that of a step in which it is made, also in a run above. An undo
/// itself has none.
fn has_undo(run: &Run, call: StepIndex) -> bool {
    let is_undo = |step| run.facts.graph.undone_by(step).is_some();
    let mut around = (run.outward_steps(call)).flat_map(|step| run.callers(step).chain([step]));
    !run.outward_steps(call).any(is_undo)
        && (run.rewound().is_some_and(|it| it.has_undo_above)
            || around.any(|step| run.definition(step).is_some_and(|it| it.undo.is_some())))
}

/// Whether there is a sign that a call in doubt was made under another reference in the lost time, so that a look-up
/// would not find it.
pub(in crate::run) fn may_have_other_reference(run: &Run, step: StepIndex) -> bool {
    let Some((doubt, rewound)) = run.doubt(step).zip(run.rewound()) else {
        return false;
    };
    if !doubt.is_of_rewind || rewound.extent == Extent::Resent {
        return false;
    }
    // The source of a fork has references of its own, and so has a call that a person has ordered again.
    rewound.is_forked || doubt.may_have_been_repeated
}

/// Folds the verdict that a call in doubt had no effect, so that the call is not checked again. `is_of_rewind` says
/// that the doubt came from the rewind. Its attempt then does not count against the call's retries.
pub(in crate::run) fn note_call_without_effect(run: &mut Run, step: StepIndex, is_of_rewind: bool) {
    let Some(rewind) = &mut run.facts.rewind else {
        return;
    };
    let call = rewind.checked.entry(step).or_default();
    if is_of_rewind {
        call.has_spent_attempt = true;
    }
    catch_up(run, step);
}
