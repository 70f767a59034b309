//! A retry with `from` repeats steps that have ended, and what follows from them, so that repaired data is read.
//!
//! ```text
//!   load (named) ──> check ──────> approval ──> pay (at most once) ─────────> extract (failed)
//!   runs again       runs again    asks again   keeps its result, or is held   starts over
//! ```
//!
//! `reach` finds these steps, `fate` decides about each, and `fold` applies the decision. `survey` finds the names in child
//! runs and items, which decide for themselves when they get their orders.
//!
//! Released clients must fold the run without `steps_redone`, so only released events may reset a step. If a step of a
//! plan runs again, the run is therefore *restarted* with its own input: all steps are stale, and those that
//! `steps_redone` does not list keep their results. A function's calls need no restart (see `state/redo.rs`).

mod fate;
mod fold;
mod made_up;
mod reach;
mod survey;

use std::borrow::Cow;
use std::collections::BTreeSet;

pub use survey::{Survey, Surveying, Visit};

use crate::event::{AddedEvent, Event, Fact, RedoneSteps, Restart, RetryFrom};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::run::machine::context::Context;
use crate::run::{Rejected, Reopening, Repetition, Retry, Run};
use crate::warning::{Warning, WarningKind};

/// The steps that a person allows to repeat their at-most-once calls.
#[derive(Clone, Copy)]
enum Allowed<'a> {
    /// The calls with these addresses, and all inside them.
    Named(&'a BTreeSet<String>),
    /// All, since the retry of the parent has named this run.
    All,
}

/// What a retry is asked to repeat.
#[derive(Clone, Copy)]
struct Request<'a> {
    names: &'a RetryFrom,
    survey: &'a Survey,
    allowed: Allowed<'a>,
    /// Whether the run is restarted in any case, by its parent.
    is_restarted: bool,
}

/// Why a retry cannot repeat what its `from` names.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Refusal {
    problem: String,
    /// The step that a person would have to allow.
    step: String,
}

impl Refusal {
    /// The problem, and the advice to name this step in `repeat`.
    fn advising(&self, step: &str) -> String {
        format!(
            "{}; retry from a later step, or allow that with \"repeat\": [{step:?}] (--repeat {step})",
            self.problem
        )
    }
}

/// The decision about a retry's `from`.
#[derive(Default)]
pub(super) struct Redoing {
    steps: RedoneSteps,
    /// Whether a step of a plan has to be reset.
    needs_restart: bool,
    /// The failed calls that their functions have handled, and that start over all the same.
    reopened: Vec<StepIndex>,
    /// The names in `repeat` that this decision has carried out.
    pub(super) used_names: BTreeSet<String>,
}

impl Redoing {
    /// Whether a map that has ended begins again.
    pub(super) fn reopens(&self, step: StepIndex) -> bool {
        self.steps.again.contains(&step) || self.reopened.contains(&step)
    }

    /// The restart that `run_reopened` must have.
    fn restart(&self, run: &Run) -> Option<Box<Restart>> {
        let input = &run.accepted.as_ref().filter(|_| self.needs_restart)?.input;
        Some(Box::new(Restart {
            // If the input is a payload that is not in memory, the commit drops this decision and loads it.
            input: run.payload(input).cloned().unwrap_or_else(Json::null),
            is_undone: false,
        }))
    }

    /// The run as the checks of a retry must see it: with all steps stale, if it will be restarted.
    fn foreseen<'r>(&self, run: &'r Run) -> Cow<'r, Run> {
        match self.needs_restart {
            true => Cow::Owned(run.foreseeing_restart()),
            false => Cow::Borrowed(run),
        }
    }

    /// The events that follow `run_reopened`.
    fn events(self, run: &Run) -> Vec<Fact> {
        let mut events = Vec::from_iter(self.reopened.iter().map(|step| run.release_of(*step)));
        if self.steps != RedoneSteps::default() {
            events.push(AddedEvent::StepsRedone(Box::new(self.steps)).into());
        }
        events
    }
}

impl Run {
    /// Decides what the `from` of a user's retry repeats.
    ///
    /// # Errors
    /// When a name is unknown, or a completed at-most-once call would be made again and `repeat` does not name it.
    pub(super) fn redoing(&self, retry: &Retry) -> Result<Redoing, Rejected> {
        let request = Request {
            names: &retry.names,
            survey: &retry.survey,
            allowed: Allowed::Named(&retry.options.repeat),
            is_restarted: false,
        };
        (retry.survey.check(self, retry)).map_err(Rejected::RetryOptions)?;
        let refuse = |refusal: Refusal| Rejected::RetryOptions(refusal.advising(&refusal.step));
        let mut redoing = self.decide_fates(request).map_err(refuse)?;
        let maps = self.maps_begun_by(&retry.options.repeat);
        (self.check_made_up(maps, request.allowed, &mut redoing)).map_err(refuse)?;
        Ok(redoing)
    }

    /// Decides what the `from` of a parent's retry repeats in this child run. The parent has checked only some of its
    /// items, and a child cannot refuse an order. So where a user's retry would be refused, it only warns and continues.
    pub(in crate::run) fn redo_in_child(
        &self,
        reopening: &Reopening,
        is_restarted: bool,
    ) -> (Option<Box<Restart>>, Vec<Fact>) {
        let (no_names, no_steps) = (RetryFrom::default(), BTreeSet::new());
        let request = Request {
            names: reopening.names.as_ref().unwrap_or(&no_names),
            survey: &reopening.survey,
            allowed: match reopening.may_repeat {
                true => Allowed::All,
                false => Allowed::Named(&no_steps),
            },
            is_restarted: is_restarted && reopening.names.is_some(),
        };
        let decided = self
            .decide_fates(request)
            .map_err(|refusal| refusal.problem);
        let decided = decided.and_then(|redoing| {
            let restarted = redoing.needs_restart.then(|| self.foreseeing_restart());
            match restarted.and_then(|run| run.unknown_outcomes().next()) {
                Some(step) => Err(format!("the outcome of {step} is unknown")),
                None => Ok(redoing),
            }
        });
        let mut warning = None;
        let redoing = decided.unwrap_or_else(|problem| {
            let message = format!(
                "the parent's retry did not redo the steps named in \"from\" (--from) in this child run, since \
                 {problem}. If they must run again, deal with that first. Then repeat them in a copy of this run: \
                 `crane runs fork {} --from STEP`",
                self.id
            );
            let given = [Warning::new(WarningKind::Misuse, &message)];
            warning = self.warnings_in_any_phase(StepIndex(0), &given, None);
            let names = &no_names;
            self.decide_fates(Request { names, ..request })
                .unwrap_or_default()
        });
        let restart = redoing.restart(self);
        (
            restart,
            redoing.events(self).into_iter().chain(warning).collect(),
        )
    }

    /// Decides a user's retry of a run that has ended, as far as its steps go: the event that reopens it, and those that
    /// carry out its options.
    ///
    /// # Errors
    /// When the options are wrong, or lack a step. Nothing is noted then.
    pub(in crate::run) fn reopen_for_user(
        &self,
        cx: &mut Context<'_>,
        retry: &Retry,
        budgets: Vec<Fact>,
    ) -> Result<(), Rejected> {
        let mut redoing = self.redoing(retry)?;
        let run = redoing.foreseen(self);
        let items = run.release_items(&retry.options.repeat, &mut redoing)?;
        let assumed = run.assumed(retry, &redoing.used_names, cx.limits)?;
        cx.note(Event::RunReopened {
            round: self.round.next(),
            undo: false,
            restart: redoing.restart(self),
        });
        let options = &retry.options;
        let named = options.repeat.iter().chain(options.assume.keys());
        let warnings = run.warn_of_repeats(Repetition::Retry, &named.map(String::as_str).collect());
        let events = [redoing.events(self), items, assumed, budgets, warnings];
        cx.decision.events.extend(events.into_iter().flatten());
        Ok(())
    }

    /// The run as the guard of this retry must see it. A retry with `from` may begin more steps again than a plain one.
    #[doc(hidden)]
    pub fn as_retried_by(&self, retry: &Retry) -> Cow<'_, Self> {
        let redoing = self.redoing(retry).unwrap_or_default();
        redoing.foreseen(self)
    }
}
