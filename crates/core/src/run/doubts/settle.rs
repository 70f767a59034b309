//! Stage 4 of a doubt: once it is known what became of the call, the verdict is recorded and the attempt ends. A
//! *look-up* is a run of the call's `reconcile` function.
//!
//! | settled as | by | the attempt |
//! |---|---|---|
//! | `reconciled`, `assumed`, `late` | a look-up, a person, the call's own output | completes with that output |
//! | `no_effect` | a look-up | fails, and is retried if the call's `retry` has an attempt left |
//! | `repeated` | a person | fails, and is retried at once, whatever its `retry` says |
//! | `failed` | a look-up or a person | fails for good |

use std::sync::Arc;

use super::state::Settlement;
use crate::event::{AddedEvent, Event, Record, Settled};
use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Run, rewinds};

/// What became of a call in doubt.
pub(super) struct Verdict {
    /// What has settled it.
    pub(super) how: Settled,
    /// The outcome with which its attempt ends.
    pub(super) outcome: Outcome,
    /// What the person has written.
    pub(super) comment: Option<Arc<str>>,
}

impl Verdict {
    /// A verdict without a comment.
    pub(super) fn new(how: Settled, outcome: Outcome) -> Self {
        Self {
            how,
            outcome,
            comment: None,
        }
    }
}

/// Ends the doubt about a call, and then its attempt, in one decision.
pub(super) fn settle(run: &Run, cx: &mut Context<'_>, step: StepIndex, verdict: Verdict) {
    let Verdict {
        how,
        outcome,
        comment,
    } = verdict;
    cx.note(run.added(step, AddedEvent::CallSettled { how, comment }));

    // The attempt has lasted until now.
    let began = run.step(step).map_or(cx.now, |state| state.attempted_at);
    let duration_us = u64::try_from(cx.now.since(began).as_micros()).unwrap_or(u64::MAX);

    // Two verdicts lead to another attempt whatever the retry policy says: a person has ordered one, or the doubt came
    // from a rewind and the call turns out never to have been made.
    let is_of_rewind = run.doubt(step).is_some_and(|doubt| doubt.is_of_rewind);
    let was_never_made = how == Settled::NoEffect && is_of_rewind;
    let is_owed_attempt = how == Settled::Repeated || was_never_made;
    match outcome {
        Outcome::Failed(error) if is_owed_attempt && !run.part_of(step).is_stopped => {
            let event = Event::StepAttemptFailed {
                error,
                retry_at: cx.now,
                duration_us,
            };
            cx.note(run.about(step, event));
        }
        // Any other outcome goes the way of a worker's report. If that fails the step, no new doubt is raised, since
        // the step is waiting and not running.
        outcome => run.reported(cx, step, outcome, duration_us),
    }
}

/// The fold of `call_settled`. The doubt stays open until the next event, which ends the attempt and the step's wait.
pub(in crate::run) fn fold_call_settled(
    run: &mut Run,
    step: StepIndex,
    how: Settled,
    record: &Record,
) {
    let attempt = run.last_attempt(step);
    let is_of_rewind = run.doubt(step).is_some_and(|doubt| doubt.is_of_rewind);
    let problem = run.doubt(step).and_then(|doubt| doubt.problem.clone());
    // The call has made progress, so the function that waits for it is not what keeps killing its workers.
    run.forget_losses(step);
    run.change(step, |state| {
        state.is_unanswered = false;
        state.error = None;
    });

    let doubts = &mut *run.facts.calls.doubts;
    if let Some(call) = doubts.calls.get_mut(&step) {
        call.settlement = Some(Settlement {
            attempt,
            how,
            by: record.by.clone(),
            at: record.at,
            problem,
        });
    }
    // Remember the attempt, so that a success which it reports later is recognized as a contradiction.
    if !how.had_effect() {
        doubts.without_effect.insert((step, attempt));
        rewinds::note_call_without_effect(run, step, is_of_rewind);
    }
    // A service would take a call with the old reference for a duplicate, and the person wants it made again. After a
    // rewind the reference stays, so that the service can still recognize a call of the lost time.
    if how == Settled::Repeated && !is_of_rewind {
        run.renew_reference(step);
    }
}
