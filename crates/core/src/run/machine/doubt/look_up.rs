//! The look-ups of a call in doubt. Each is a task in a queue of its own, so no worker can take it for the call.

use std::sync::Arc;

use serde::Deserialize;

use crate::event::{Addition, ErrorDetail, Fact, Reconcile, Settled};
use crate::ids::{Attempt, StepIndex, ToolName};
use crate::json::Json;
use crate::limits::LOOK_UP_PAUSES;
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::run::{Effect, Outcome, Rejected, Run, StartStep};
use crate::tool::{LOOK_UPS, NO_EFFECT, ToolError};

const OTHER_REFERENCE: &str = "the look-up has found no effect, but before the store was rewound, the call may have \
    been made under another reference; search for it by its arguments";

/// The output of a look-up.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Finding {
    Found(Json),
    Nothing(Arc<str>),
    Unclear(Arc<str>),
    NoEffect(Arc<str>),
    Failed {
        message: Arc<str>,
        r#type: Option<Arc<str>>,
        data: Option<Json>,
    },
}

impl Finding {
    /// An error of the look-up itself says nothing about the call.
    fn of(outcome: Outcome) -> Result<Self, Arc<str>> {
        let problem = match outcome {
            Outcome::Traced(outcome, _) => return Self::of(*outcome),
            Outcome::Completed(output) => match serde_json::from_str(output.as_str()) {
                Ok(finding) => return Ok(finding),
                Err(error) => format!("the output of the look-up is invalid: {error}"),
            },
            Outcome::Failed(error) | Outcome::Raised(error, _) => {
                format!("the look-up has failed: {error}")
            }
            _ => "the look-up was lost with its worker".to_owned(),
        };
        Err(problem.into())
    }
}

impl Run {
    /// The fact that makes the next look-up of a call due, if it is in doubt and has a function for that.
    pub(in crate::run) fn look_again(&self, step: StepIndex) -> Option<Fact> {
        self.doubt(step)?;
        (self.reconcile(step)? == Reconcile::LookUp)
            .then(|| self.added(step, Addition::LookUpRequested {}))
    }

    /// The time has come for the next look-up of a call, or is over for the present one.
    pub(in crate::run) fn look_up_is_due(&self, cx: &mut Context<'_>, step: StepIndex) {
        let start = self
            .look_up(step)
            .is_none()
            .then(|| self.next_look_up(step));
        let Some(start) = start.flatten() else {
            return self.end_look_up(cx, step, "the look-up has not answered".into());
        };
        let overdue = self.is_body_running(step);
        cx.note(self.added(step, Addition::LookUpStarted { overdue }));
        cx.decision.effects.push(Effect::StartStep(start));
    }

    fn next_look_up(&self, step: StepIndex) -> Option<Box<StartStep>> {
        let input = self.payload(self.step(step)?.input.as_ref()?)?;
        let number = Attempt::of_look_up(self.reconciling(step)?.look_ups);
        let served = match self.executor(step).is_inline() {
            true => self.parent_of(step)?,
            false => step,
        };
        let mut start = self.start_of(step, number, input.clone())?;
        start.tool = ToolName::new(format!("{LOOK_UPS}{}", self.tool(served)?));
        Some(start)
    }

    /// A look-up has ended.
    pub(in crate::run) fn looked_up(
        &self,
        cx: &mut Context<'_>,
        (step, attempt): (StepIndex, Attempt),
        outcome: Outcome,
    ) -> Result<(), Rejected> {
        let look_up = self.doubt(step).and_then(|doubt| doubt.look_up);
        let look_up = look_up.filter(|it| it.number == attempt);
        let look_up = look_up.ok_or(Rejected::Stale { step, attempt })?;
        if outcome == Outcome::Interrupted {
            // One that has ended with its node does not count.
            cx.decision.events.extend(self.look_again(step));
            return Ok(());
        }
        let settled = Finding::of(outcome).and_then(|finding| match finding {
            Finding::Nothing(problem) if !self.looks_once(step) => Err(problem),
            Finding::Unclear(problem) => Err(problem),
            Finding::Found(output) => match self.check_value("output", &output, cx.limits) {
                Ok(()) => Ok((Settled::Reconciled, Outcome::Completed(output))),
                Err(error) => Err(error.message),
            },
            Finding::NoEffect(_) | Finding::Nothing(_)
                if look_up.is_early || self.is_body_running(step) =>
            {
                Err(
                    "the look-up has found no effect, but a worker was still running the call"
                        .into(),
                )
            }
            Finding::NoEffect(_) if self.may_have_other_reference(step) => {
                Err(OTHER_REFERENCE.into())
            }
            Finding::NoEffect(message) | Finding::Nothing(message) => {
                let error = ToolError::transient(format!("{NO_EFFECT}{message}"));
                Ok((Settled::NoEffect, Outcome::Failed(error)))
            }
            Finding::Failed {
                message,
                r#type,
                data,
            } => {
                let error = ToolError::permanent(message);
                let outcome = match ErrorDetail::new(r#type, data) {
                    Some(detail) => Outcome::Raised(error, Box::new(detail)),
                    None => Outcome::Failed(error),
                };
                Ok((Settled::Failed, outcome))
            }
        });
        match settled {
            Ok((how, end)) => self.settle_doubt(cx, step, (how, None), end),
            Err(problem) => self.end_look_up(cx, step, problem),
        }
        Ok(())
    }

    fn end_look_up(&self, cx: &mut Context<'_>, step: StepIndex, problem: Arc<str>) {
        let problem = bounded(ToolError::transient(problem)).message;
        cx.note(self.added(step, Addition::LookUpEnded { problem }));
        let doubt = self.doubt(step).filter(|doubt| doubt.asked_at.is_none());
        if doubt.is_some_and(|doubt| doubt.looks as usize >= LOOK_UP_PAUSES.len()) {
            cx.note(self.added(step, Addition::OutcomeAsked {}));
        }
    }
}
