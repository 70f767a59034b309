//! What should happen: one exhaustive match over where a run stands and what arrives.
//!
//! A decision covers the input alone. What follows from the run's new state (a step that may start,
//! a run that has come to its end) is decided in [`super::start`], after each input; what the rest
//! of a turn makes superfluous (a question that is answered, a timer that is not the next any more) is
//! taken out of it by [`super::turn`].

use std::sync::Arc;

use super::messages::{Control, Decision, Effect, Input, Rejected, RetryOptions, Submission};
use super::validated::ValidatedInput;
use crate::cause::Cause;
use crate::event::{Event, FailureReason};
use crate::limits::Limits;
use crate::plan::Plan;
use crate::run::Phase::{
    Cancelled, Cancelling, Completed, Empty, Failed, Failing, Pending, Running,
};
use crate::run::Run;
use crate::time::Timestamp;

impl Run {
    /// What `input` leads to, into a buffer that a turn uses again for each input; the run is not changed. On
    /// refusal the buffer is as it was.
    #[expect(clippy::too_many_lines, reason = "one arm for each input")]
    pub(super) fn decide_into(
        &self,
        input: Input,
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        if matches!(input, Input::Cancel | Input::Retry(_) | Input::Control(_)) {
            self.check_not_joined()?;
        }
        match (self.phase, input) {
            (Empty, Input::Submit(submission)) => submit(*submission, decision),
            (_, Input::Submit(_)) => return self.refuse("submit"),

            (Pending, Input::Planned(result)) => self.planned(result, limits, decision)?,
            (_, Input::Planned(_)) => return self.refuse("plan"),

            (_, Input::Admit(line, round)) => self.admitted(line, round, limits, decision),
            (Pending, Input::Open(opening)) => decision.open(*opening),
            (_, Input::Open(_)) => return self.refuse("submit"),
            (_, Input::AdmitTurn(round, handover)) => {
                self.admit_turn(round, *handover, limits, decision)
            }
            (_, Input::Join(turn)) => self.join(turn, decision),
            (_, Input::JoinEnded(turn, end)) => self.end_join(turn, end, decision),
            (Pending | Running, Input::SkipTimer | Input::TryAllNow) if self.was_never_due() => {
                self.end_delay(limits, decision)
            }
            (Pending, Input::Start) => self.start_unless_queued(limits, decision),
            (_, Input::Start) => return self.refuse("start"),

            (
                Running | Failing | Cancelling,
                Input::StepReported {
                    step,
                    attempt,
                    outcome,
                    duration_us,
                },
            ) => {
                if attempt.is_look_up() {
                    return self.looked_up((step, attempt), outcome, now, limits, decision);
                }
                self.check_current(step, attempt)?;
                self.reported(step, outcome, duration_us, now, limits, decision);
            }
            (
                Empty | Pending | Completed | Failed | Cancelled,
                Input::StepReported { step, attempt, .. },
            ) => return Err(Rejected::Stale { step, attempt }),

            (_, Input::VersionsServed(served)) => self.try_versions(&served, decision),
            // A look-up ends with its node, so nothing records where it is.
            (_, Input::StepTaken { attempt, .. } | Input::StepQueued { attempt, .. })
                if attempt.is_look_up() => {}
            (_, input @ (Input::StepTaken { .. } | Input::StepQueued { .. })) => {
                self.moved(input, decision)?
            }
            (_, input @ (Input::CallQueued { .. } | Input::CallAdmitted { .. })) => {
                self.moved(input, decision)?
            }

            // These look at each phase.
            (_, Input::Planning(call)) => self.planner_call(call, limits, decision)?,
            (_, Input::Control(control)) => self.control(control, decision)?,
            (_, Input::TryNow(step)) => self.try_now(&step, now, decision)?,
            (_, Input::Abort) => self.abort(decision)?,
            (_, Input::TryAllNow) => self.try_all_now(now, decision)?,
            (_, Input::SkipTimer) => self.skip_timer(now, limits, decision)?,
            (_, Input::Order(order, retry)) => self.ordered(order, retry, limits, decision),
            (_, Input::ChildReported(step, _, ref report))
                if self.follow_awaiting(step, report, decision) => {}
            (_, Input::ChildReported(step, order, report)) => {
                self.child_reported(step, order, report, now, limits, decision)
            }
            // Their parts depend on each other, so the turn decides and applies them one by one.
            (_, Input::Entry(_) | Input::Proxy(_)) => {}
            // The turn has decided it, since it also moves a timer that no event has.
            (_, Input::Gathered(..)) => {}
            (_, Input::Warn(code, warnings)) => self.warn(code, &warnings, decision),
            (_, Input::Signal(signal)) if let Some(sent) = ValidatedInput::of(&signal) => {
                self.judge_validated(&sent, now, limits, decision)?
            }
            (_, Input::Signal(signal)) if signal.clears_rewind() => {
                decision.events.extend(self.clearing(signal.by))
            }
            (_, Input::Signal(signal)) if signal.stops_turn() => {
                self.stop_turn(&signal, now, limits, decision)?
            }
            (_, Input::Signal(signal)) if let Some(step) = self.doubted_by(&signal) => {
                self.answer_doubt(step, &signal, now, limits, decision)?
            }
            (_, Input::Signal(signal)) => {
                self.check_answer(&signal)?;
                self.arrived(*signal, limits, decision)?
            }

            // A timer may fire after what it was set for is gone; that is nobody's mistake.
            (
                Pending | Running | Failing | Cancelling | Completed | Failed | Cancelled,
                Input::TimerFired | Input::Loaded(_) | Input::Recalled(..),
            ) => decision.effects.extend(self.timer_owed()),
            (Empty, Input::TimerFired | Input::Loaded(_) | Input::Recalled(..)) => {
                return self.refuse("timer");
            }

            (Pending | Running | Failing, Input::Cancel) => self.cancel(decision),
            (Cancelling, Input::Cancel) | (_, Input::ChildChanged(_)) => {}
            (Empty | Completed | Failed | Cancelled, Input::Cancel) => {
                return self.refuse("cancel");
            }

            (Failed | Cancelled, Input::Retry(options)) => {
                self.retry(&options, limits, decision)?
            }
            (
                Empty | Pending | Running | Failing | Cancelling | Completed,
                Input::Retry(options),
            ) => self.retry_open(&options, limits, decision)?,

            (
                Pending | Running | Failing | Cancelling | Completed | Failed | Cancelled,
                Input::Recovered { alone },
            ) => self.recovered(alone, now, limits, decision),
            (Empty, Input::Recovered { .. }) => return self.refuse("recover"),

            (Pending | Running | Failing | Cancelling, Input::Poison(message)) => {
                self.end_at_once(FailureReason::Poisoned, message, None, decision);
            }
            (Empty | Completed | Failed | Cancelled, Input::Poison(_)) => {
                return self.refuse("poison");
            }
        }
        Ok(())
    }

    pub(in crate::run) fn refuse(&self, input: &'static str) -> Result<(), Rejected> {
        Err(Rejected::WrongStatus {
            input,
            status: self.status(),
        })
    }

    fn planned(
        &self,
        result: Result<Arc<Plan>, Arc<str>>,
        limits: &Limits,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        if self.plan.is_some() {
            return self.refuse("plan");
        }
        match result {
            Ok(plan) => {
                decision.note(Event::RunPlanned {
                    plan: plan.source.clone(),
                });
                if self.live.slot && !self.is_kept_back() {
                    self.start(Some(&plan), limits, decision);
                }
            }
            Err(error) => {
                let reason = match Cause::of(&error) == Cause::BudgetExhausted {
                    true => FailureReason::Budget,
                    false => FailureReason::Planning,
                };
                decision.note(Event::run_failed(reason, error));
            }
        }
        Ok(())
    }

    /// Without a plan the turn remembers that the run has a slot, and the plan starts it.
    pub(in crate::run) fn start(
        &self,
        plan: Option<&Plan>,
        limits: &Limits,
        decision: &mut Decision,
    ) {
        if let Some(plan) = plan {
            decision.events.extend(self.first_budget(plan, limits));
            decision.note(Event::RunStarted);
            self.notice_constant_key(plan);
        }
    }

    fn control(&self, control: Control, decision: &mut Decision) -> Result<(), Rejected> {
        match (self.phase, control) {
            (Pending | Running | Failing, Control::Pause | Control::Resume) => {
                self.set_paused(control == Control::Pause, decision)
            }
            (_, Control::Pause) => return self.refuse("pause"),
            (_, Control::Resume) => return self.refuse("resume"),
            (Failed | Cancelled, Control::Undo) => return self.undo_again(decision),
            (_, Control::Undo) if self.is_undoing() => {}
            (_, Control::Undo) => return self.refuse("undo"),
        }
        Ok(())
    }

    pub(in crate::run) fn cancel(&self, decision: &mut Decision) {
        if self.is_undoing() {
            return self.set_paused(false, decision);
        }
        decision.note(Event::RunCancelRequested);
        self.abort_running(None, decision);
    }

    fn retry(
        &self,
        options: &RetryOptions,
        limits: &Limits,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        let assumed = self.assumed(options, limits)?;
        let budgets = match (&options.budget, &self.plan) {
            (Some(more), _) => self.add_budget(more, limits)?,
            // It was cancelled before it had started.
            (None, Some(plan)) => Vec::from_iter(self.first_budget(plan, limits)),
            (None, None) => Vec::new(),
        };
        decision.note(Event::RunReopened {
            round: self.round.next(),
            undo: false,
            restart: None,
        });
        decision.events.extend(assumed.into_iter().chain(budgets));
        let named = options
            .repeat
            .iter()
            .chain(options.assume.keys())
            .map(String::as_str);
        decision
            .events
            .extend(self.warn_of_repeats(false, &named.collect()));
        if self.plan.is_none() {
            ask_for_plan(self.prompt(), decision);
        }
        Ok(())
    }

    /// A run that has not ended takes a retry only as the answer to its question for a higher budget.
    fn retry_open(
        &self,
        options: &RetryOptions,
        limits: &Limits,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        let is_asked = self.phase == Running && self.budget_questions().next().is_some();
        let Some(more) = options.budget.filter(|_| is_asked) else {
            return self.refuse("retry");
        };
        decision.events.extend(self.add_budget(&more, limits)?);
        Ok(())
    }

    pub(in crate::run) fn prompt(&self) -> Option<Arc<str>> {
        self.accepted.as_ref()?.prompt.clone()
    }
}

fn submit(submission: Submission, decision: &mut Decision) {
    let accepted = submission.accepted;
    let prompt = accepted.prompt.clone();
    let written = accepted.plan.is_some();
    decision.note(Event::RunAccepted(Box::new(accepted)));
    if let Some(inheritance) = submission.inheritance {
        inheritance.note(written, decision);
    }
    if written {
        return;
    }
    match submission.plan {
        Some(plan) => decision.note(Event::RunPlanned {
            plan: plan.source.clone(),
        }),
        None => ask_for_plan(prompt, decision),
    }
}

/// Asks the planner; without a goal in words there is nothing to ask, and the run ends at once.
fn ask_for_plan(prompt: Option<Arc<str>>, decision: &mut Decision) {
    match prompt {
        Some(prompt) => decision.effects.push(Effect::MakePlan { prompt }),
        None => decision.note(Event::run_failed(
            FailureReason::Planning,
            "run has neither a prompt nor a plan".into(),
        )),
    }
}
