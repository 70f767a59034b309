//! Reads the verdict from the copy of a run in which a function gets no further. The first that applies counts:
//!
//! | in the copy | verdict |
//! |---|---|
//! | the guard has held the function | would be held |
//! | a new call stands for one that is left | asks again, repeats a step or pays again |
//! | the function has raised | cannot tell |
//! | a call or an answer is left, and the function may still come to it or not | cannot tell |
//! | else | continues |

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::{CallKind, RecordedCall, SLEEP};
use crate::ids::StepIndex;
use crate::money::Usd;
use crate::replay::rehearsal::{Forecast, Verdict};
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::{Run, StepStatus};
use crate::warning::WarningKind;

/// A function at the point where it gets no further.
struct Stop<'r> {
    run: &'r Run,
    workflow: StepIndex,
    record: &'r Workflow,
    /// The calls that its SDK lists as unreached.
    unreached: BTreeSet<StepIndex>,
    /// The recorded calls and answers that it has not used, and could have.
    left: Vec<StepIndex>,
    /// The calls that it has added.
    new: Vec<StepIndex>,
}

impl Run {
    /// The verdict on a function that is held, or will be when its fenced attempt ends.
    pub(super) fn forecast_of_hold(&self, code: StepIndex) -> Option<Forecast> {
        let claims = self.live.requests.claims.get(&self.parent_of(code)?);
        let divergence = self
            .divergence(code)
            .or_else(|| claims?.divergence.as_deref())?;
        let error = divergence.error.as_ref().map(|error| format!(": {error}"));
        let reason = format!("{}{}", divergence.reason, error.unwrap_or_default());
        Some(Forecast {
            call: divergence.call.clone(),
            recorded: divergence.recorded.clone(),
            ..Forecast::new(Verdict::WouldBeHeld, reason)
        })
    }

    /// The steps from the position `recorded_steps` on are new.
    pub(super) fn forecast(
        &self,
        code: StepIndex,
        recorded_steps: usize,
        unreached: &[Arc<str>],
    ) -> Forecast {
        let Some((workflow, record)) = self.parent_of(code).zip(self.record_around(code)) else {
            return Forecast::default();
        };
        let unreached = unreached.iter().filter_map(|id| Some(record.find(id)?.0));
        let unreached = BTreeSet::from_iter(unreached);
        if let Some(mut held) = self.forecast_of_hold(code) {
            // The guard names an open approval first, though the changed call is what a reader looks for.
            let target = held.call.as_ref().map(|call| &call.target);
            let is_alike =
                |step: &&StepIndex| self.recorded_call(**step).map(|call| &call.target) == target;
            let alike = self.shown_calls(unreached.iter().filter(is_alike).take(1));
            held.recorded.retain(|call| !alike.contains(call));
            held.recorded.splice(..0, alike);
            return held;
        }
        let (recorded, new): (Vec<_>, _) = record
            .calls
            .keys()
            .partition(|step| step.position() < recorded_steps);
        let mut stop = Stop {
            run: self,
            workflow,
            record,
            unreached,
            left: Vec::new(),
            new,
        };
        stop.left = Vec::from_iter(recorded.into_iter().filter(|step| stop.is_left(*step)));
        let repeats = stop.new.iter().filter_map(|step| stop.repeat(*step));
        let worst = repeats.rev().max_by_key(|forecast| forecast.verdict);
        worst.or_else(|| stop.doubt(code)).unwrap_or_default()
    }
}

impl Stop<'_> {
    fn stage(&self, step: StepIndex) -> Option<Stage> {
        self.record.calls.get(&step).map(|call| call.stage)
    }

    /// The local calls around a call that the function has reached, from the inside out.
    fn reached_callers(&self, step: StepIndex) -> impl Iterator<Item = StepIndex> {
        self.run
            .callers(step)
            .filter(|caller| !self.unreached.contains(caller))
    }

    fn is_left(&self, step: StepIndex) -> bool {
        let (run, mut callers) = (self.run, self.reached_callers(step));
        let is_unused = || {
            let claims = run
                .live
                .requests
                .claims
                .get(&self.workflow)
                .zip(run.recorded_call(step));
            let own = claims.and_then(|(claims, call)| claims.callers.get(&call.parent));
            run.status_of(step) == Some(StepStatus::Completed)
                && own.is_none_or(|own| own.unused.contains(&step))
        };
        // A local call that has ended is answered as a whole.
        !callers.any(|caller| self.stage(caller) == Some(Stage::Ended))
            && match run.is_proxied(step) {
                true => is_unused(),
                false => self.unreached.contains(&step),
            }
    }

    /// The step and those inside of it that have called a model.
    fn model_calls(&self, call: StepIndex) -> impl Iterator<Item = Option<Usd>> {
        let run = self.run;
        let last = if run.is_dynamic(call) {
            run.steps.len()
        } else {
            call.position() + 1
        };
        let steps = (call.position()..last).map(StepIndex::from_position);
        let inside =
            steps.filter(move |step| run.outward_steps(*step).any(|around| around == call));
        inside.filter_map(|step| Some(run.answer_of_model(step)?.cost_usd))
    }

    fn is_paid(&self, step: StepIndex) -> bool {
        !self.run.is_workflow(step) && self.model_calls(step).next().is_some()
    }

    /// The recorded call that a new one stands for.
    fn earlier(&self, step: StepIndex, new: &RecordedCall) -> Option<StepIndex> {
        let (run, proxy) = (self.run, self.record.proxy.as_deref());
        let head = |step| Some(proxy?.requests.get(&step)?.terms.head);
        let opening = |step| run.request_links(step).first().copied();
        let is_alike = |old: &StepIndex| {
            let Some(call) = run
                .recorded_call(*old)
                .filter(|call| (call.kind, &call.target) == (new.kind, &new.target))
            else {
                return false;
            };
            match run.is_proxied(step) {
                true => head(*old) == head(step) || opening(*old) == opening(step),
                false => {
                    call.name
                        .as_ref()
                        .zip(new.name.as_ref())
                        .is_none_or(|(old, new)| old == new)
                        && (run.last_attempt(*old).0 > 0 || run.is_kept(*old))
                        && self.stage(*old) != Some(Stage::Dormant)
                }
            }
        };
        let replaced = new.replaces.as_ref().and_then(|id| self.record.find(id));
        replaced
            .map(|(old, _)| old)
            .or_else(|| self.left.iter().copied().find(is_alike))
    }

    /// The verdict on a new call, if it stands for a recorded one.
    fn repeat(&self, step: StepIndex) -> Option<Forecast> {
        let (run, new) = (self.run, self.run.recorded_call(step)?);
        let old = self.earlier(step, new)?;
        let is_question = self.record.calls.get(&step)?.question.is_some();
        let verdict = if is_question || new.kind == CallKind::Wait && new.target.as_str() != SLEEP {
            Verdict::AsksAgain
        } else if self.is_paid(old) || run.is_proxied(old) {
            Verdict::PaysAgain
        } else {
            Verdict::RepeatsAStep
        };
        let claims = run.live.requests.claims.get(&self.workflow);
        let difference = claims.and_then(|claims| claims.difference.clone());
        let reason = difference
            .filter(|_| run.is_proxied(step))
            .unwrap_or_else(|| {
                let (target, old) = (&new.target, run.name_of(old));
                format!(
                    "the function makes a new call of {target} in place of the recorded call {old}"
                )
            });
        let mut forecast = Forecast::new(verdict, reason);
        if verdict == Verdict::PaysAgain {
            // What follows from a new answer differs as well.
            let mut costs = self.left.iter().flat_map(|step| self.model_calls(*step));
            forecast.cost_usd =
                costs.try_fold(Usd(0), |sum, cost| Some(Usd(sum.0.saturating_add(cost?.0))));
        }
        // A request is stored in pieces.
        if !run.is_proxied(step) {
            forecast.call = run.shown_calls([step].iter()).pop();
            forecast.recorded = run.shown_calls([old].iter());
        }
        Some(forecast)
    }

    /// Whether a call that is left can hold the function later, or be made again.
    fn matters(&self, step: StepIndex) -> bool {
        let (run, Some(call)) = (self.run, self.record.calls.get(&step)) else {
            return false;
        };
        let is_asked = run
            .guarded_question(step)
            .is_some_and(|it| it.successor.is_none());
        // The answers that earlier code has left unused stay in the record.
        let may_be_paid_again = || {
            (run.is_proxied(step) || self.is_paid(step)) && !run.has_warning(WarningKind::PaidAgain)
        };
        let is_done = call.stage == Stage::Ended && !call.is_kept && !call.is_lifted();
        run.is_guarded(step, call)
            || is_asked
            || is_done && (!self.new.is_empty() || may_be_paid_again())
    }

    /// Why it is not known that the function continues.
    fn doubt(&self, code: StepIndex) -> Option<Forecast> {
        let (run, state) = (self.run, self.run.step(code)?);
        let unable = |reason: String| Some(Forecast::new(Verdict::CannotTell, reason));
        if let Some(error) = state
            .error
            .as_ref()
            .filter(|_| state.status == StepStatus::Failed)
        {
            return unable(format!(
                "the function raises an error at the end of its record: {}",
                error.message
            ));
        } else if let Some(reason) = run.unrecorded_work() {
            return unable(reason.to_owned());
        } else if state.status == StepStatus::Completed {
            return None;
        }
        let left = self.left.iter().copied().find(|step| self.matters(*step))?;
        let name = run.name_of(left);
        let forecast = unable(
            match (self.reached_callers(left).next(), self.new.first()) {
                (Some(caller), _) => format!(
                    "the recorded call {name} is inside the step {}, which has not ended; if its body only calls models and other steps, declare it with replay=\"enter\"",
                    run.name_of(caller)
                ),
                (None, Some(new)) => format!(
                    "the function needs the result of the new call {} before it reaches the recorded call {name}",
                    run.name_of(*new)
                ),
                (None, None) => format!(
                    "the function waits without having reached the recorded call {name}, which may hold it or be made again later"
                ),
            },
        )?;
        let shown = |step: &&StepIndex| !run.is_proxied(**step);
        Some(Forecast {
            call: run
                .shown_calls(self.new.first().into_iter().filter(shown))
                .pop(),
            recorded: run.shown_calls([left].iter().filter(shown)),
            ..forecast
        })
    }
}
