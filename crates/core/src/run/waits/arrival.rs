//! Decides whether a run accepts an incoming signal or answer, given the run's phase and the signal's kind and size.
//! [`super::signal`] decides which wait it ends.

use serde_json::json;

use crate::event::Fact;
use crate::expr::depth;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{self, Limits};
use crate::plan::{Action, Step, Wait, WaitFor};
use crate::run::machine::context::Context;
use crate::run::values::payloads::over_payload;
use crate::run::{Phase, Rejected, Run, Signal, SignalKind};

impl Signal {
    /// The data of a person's yes or no.
    pub fn decision(is_approved: bool, comment: Option<&str>) -> Json {
        let mut data = json!({ "approved": is_approved });
        if let Some(comment) = comment {
            data["comment"] = json!(comment);
        }
        Json::from_value(&data)
    }
}

impl SignalKind {
    /// Whether a signal of this kind may end `wait`, assuming that the wait has no named approvers.
    pub fn may_end(self, wait: &Wait) -> bool {
        let is_approval = matches!(wait.on, WaitFor::Approval(_));
        match self {
            Self::Any => true,
            Self::Decision => is_approval,
            Self::Data => !is_approval,
            Self::GroupDecision => false,
        }
    }
}

impl Run {
    /// Handles an incoming signal in any phase of the run. A run that is undoing its steps, is being cancelled or has
    /// ended refuses it, unless it repeats an earlier request or answers a question of an undo.
    pub(in crate::run) fn arrived(
        &self,
        cx: &mut Context<'_>,
        signal: Signal,
    ) -> Result<(), Rejected> {
        // An undo may wait for the approval that its tool declares.
        let is_for_undo = |fact: &Fact| {
            self.is_undoing() && fact.step.is_some_and(|(step, _)| self.hold(step).is_some())
        };
        match self.phase {
            Phase::Pending | Phase::Running | Phase::Failing if !self.is_undoing() => {
                self.signal(cx, signal)
            }
            _ => {
                // A client that lost the response repeats its request, and must get the same response even if the run
                // has ended since. So decide the signal on a draft, and see what it would do.
                let mut draft = cx.draft();
                let verdict = self.signal(&mut draft, signal);
                let mut drafted = draft.decision;
                match verdict {
                    // Success without an event means that the run has this signal already.
                    Ok(()) if drafted.events.is_empty() => Ok(()),
                    Ok(()) if drafted.events.iter().all(is_for_undo) => {
                        cx.decision.events.append(&mut drafted.events);
                        Ok(())
                    }
                    // An undo is waiting for an answer, so the run's phase is not what is wrong with this one.
                    Err(refusal) if self.is_undoing() && !self.facts.agenda.held.is_empty() => {
                        Err(refusal)
                    }
                    Err(answered @ Rejected::Answered { .. }) => Err(answered),
                    Ok(()) | Err(_) => self.refuse("signal"),
                }
            }
        }
    }

    /// Checks that a signal of this kind may end the wait of `step` or, if `step` is `None`, every future wait with
    /// this name.
    pub(super) fn check_kind(
        &self,
        kind: SignalKind,
        name: &str,
        step: Option<StepIndex>,
    ) -> Result<(), Rejected> {
        let may_end = |step: &Step| match &step.action {
            Action::Wait(wait) => kind.may_end(wait),
            Action::Call(_) | Action::Steps(_) | Action::Dynamic(_) | Action::Child(..) => true,
        };
        let is_allowed = match (step, &self.plan) {
            (Some(step), _) => self.wait(step).is_none_or(|wait| kind.may_end(wait)),
            (None, Some(plan)) => {
                let mut named = plan.steps().filter(|step| step.answers_to() == Some(name));
                named.all(may_end)
            }
            (None, None) => true,
        };
        if is_allowed {
            return Ok(());
        }
        let name = step.map_or_else(|| name.to_owned(), |step| self.name_of(step));
        Err(match kind {
            SignalKind::Decision => Rejected::NoApproval(name),
            SignalKind::Any | SignalKind::Data | SignalKind::GroupDecision => {
                Rejected::MayNotApprove(name)
            }
        })
    }

    /// Checks that the run has room for the signal. `is_kept` means that it will be buffered until a step waits for it.
    pub(super) fn check_size(
        &self,
        signal: &Signal,
        is_kept: bool,
        limits: &Limits,
    ) -> Result<(), Rejected> {
        if is_kept && self.facts.signals.count() >= limits::KEPT_SIGNALS {
            return Err(Rejected::TooManySignals);
        }
        let over_run = || self.over_run(&signal.data, limits);
        // A short answer to an open wait does not count against the run's size, so that it ends the wait even in a run
        // that is full.
        let counts = is_kept || signal.data.size() > limits.inline_bytes;
        let over = over_payload("the data", &signal.data, limits)
            .or_else(|| over_run().filter(|_| counts));
        if let Some(error) = over {
            return Err(Rejected::TooLarge(error.message));
        }
        // No expression could use data that is nested this deeply.
        match depth(signal.data.as_str()) > limits::JSON_DEPTH {
            true => {
                let most = limits::JSON_DEPTH;
                let problem = format!("the data nests deeper than {most} levels; flatten it");
                Err(Rejected::TooLarge(problem.into()))
            }
            false => Ok(()),
        }
    }
}
