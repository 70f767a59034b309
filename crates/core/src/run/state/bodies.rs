//! Remembers the attempts whose *body*, their code in a worker, may still have an effect that an undo must take back.
//! Only calls with an undo are entered.
//!
//! A timeout or a cancel ends an attempt for the run, but its body may go on. The undo waits for it for a while. If the
//! undo begins nevertheless, it *overtakes* the body, and a later success of that body makes it count as failed.
//!
//! ```text
//!   step_started ──> Open ──step_undoing──> Overtaken ──a retry of the run──> Superseded
//!                     └── the attempt gets an answer, or its output comes late ──> forgotten
//! ```
//!
//! That success may come after the end of the run, so it is a [`LateResult`] and no event. Only a reader's copy of the
//! run knows of it. `run/undo/bodies.rs` has the decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::undos::Done;
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits;
use crate::run::{LateResult, Run, StepStatus};
use crate::time::Timestamp;

/// The bodies that may outlive their attempts.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Bodies {
    attempts: BTreeMap<(StepIndex, Attempt), Body>,
    /// What bodies have returned after the end of their attempts, for the next undo of each step.
    late_outputs: BTreeMap<StepIndex, Json>,
    /// The entries of the undos that have overtaken a body, so that a person can have them repeated.
    overtaking: BTreeMap<StepIndex, Done>,
}

/// Where the body of an attempt stands that has given no answer.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Body {
    /// Its undo has not begun.
    Open,
    /// Its undo last began at this time.
    Overtaken(Timestamp),
    /// As `Overtaken`, but a retry has reopened the step since. The undo would now take back the new call.
    Superseded(Timestamp),
}

/// An undo after whose beginning the body of its step has succeeded.
pub(in crate::run) struct Overtaking<'a> {
    pub(in crate::run) step: StepIndex,
    pub(in crate::run) output: Option<&'a Json>,
    /// Whether a person can still have it repeated.
    pub(in crate::run) is_repeatable: bool,
}

fn all_of(step: StepIndex) -> RangeInclusive<(StepIndex, Attempt)> {
    (step, Attempt(0))..=(step, Attempt(u32::MAX))
}

impl Bodies {
    pub(super) const NONE: Self = Self {
        attempts: BTreeMap::new(),
        late_outputs: BTreeMap::new(),
        overtaking: BTreeMap::new(),
    };

    pub(in crate::run) fn begin(&mut self, step: StepIndex, attempt: Attempt) {
        self.attempts.insert((step, attempt), Body::Open);
    }

    /// Whether this attempt has given no answer, and its undo has not begun.
    pub(in crate::run) fn is_open(&self, step: StepIndex, attempt: Attempt) -> bool {
        self.attempts.get(&(step, attempt)) == Some(&Body::Open)
    }

    /// Forgets an open attempt whose body is over.
    pub(in crate::run) fn end(&mut self, step: StepIndex, attempt: Attempt) {
        if self.is_open(step, attempt) {
            self.attempts.remove(&(step, attempt));
        }
    }

    /// Whether the next undo of this step has a body to wait for, as far as the journal knows.
    pub(in crate::run) fn may_go_on(&self, step: StepIndex) -> bool {
        let mut bodies = self.attempts.range(all_of(step));
        bodies.any(|(_, body)| !matches!(body, Body::Superseded(_)))
    }

    /// Notes that the undo of a step begins at `at`. `done` is its entry.
    pub(in crate::run) fn overtake(&mut self, step: StepIndex, done: &Done, at: Timestamp) {
        let bodies = self.attempts.range_mut(all_of(step)).map(|(_, body)| body);
        for body in bodies.filter(|body| !matches!(body, Body::Superseded(_))) {
            *body = Body::Overtaken(at);
            self.overtaking.insert(step, done.clone());
        }
    }

    /// Takes the entry with which the undo of a step has overtaken a body.
    pub(in crate::run) fn take_entry(&mut self, step: StepIndex) -> Option<Done> {
        self.overtaking.remove(&step)
    }

    pub(in crate::run) fn has_entry(&self, step: StepIndex) -> bool {
        self.overtaking.contains_key(&step)
    }

    /// Begins a retry of the run, which makes the undone steps again. Those in `standing` were not undone.
    pub(super) fn supersede(&mut self, standing: &BTreeMap<StepIndex, Done>) {
        for ((step, _), body) in &mut self.attempts {
            if let Body::Overtaken(at) = *body
                && !standing.contains_key(step)
            {
                *body = Body::Superseded(at);
            }
        }
        self.overtaking.clear();
    }

    pub(in crate::run) fn late_output(&self, step: StepIndex) -> Option<&Json> {
        self.late_outputs.get(&step)
    }

    pub(in crate::run) fn set_late_output(&mut self, step: StepIndex, output: Option<Json>) {
        match output {
            Some(output) => self.late_outputs.insert(step, output),
            None => self.late_outputs.remove(&step),
        };
    }

    /// Whether any undo has begun although a body had given no answer.
    pub(in crate::run) fn is_any_overtaken(&self) -> bool {
        self.attempts.values().any(|body| *body != Body::Open)
    }
}

impl Run {
    /// The step whose undo is next and waits for the step's body, with the time at which it begins regardless.
    ///
    /// The journal only shows that such a body may exist. But a turn that finds none begins the undo, so between turns
    /// this is exact.
    #[doc(hidden)]
    pub fn awaited_body(&self) -> Option<(StepIndex, Timestamp)> {
        let undoing = self.facts.undos.undoing.as_ref()?;
        let (_, step) = *undoing.stack.last()?;
        let is_next = !undoing.is_busy && !self.facts.children.are_open();
        let is_awaited = is_next
            && self.facts.undos.bodies.may_go_on(step)
            && !self.keeps_undos_back()
            && !self.is_held_by_rewind();
        is_awaited.then(|| (step, undoing.since.after(limits::UNDO_WAIT)))
    }

    /// The ended attempts of a call with an undo, for which a worker may still report a result.
    pub(in crate::run) fn outliving_attempts(
        &self,
        step: StepIndex,
    ) -> impl Iterator<Item = Attempt> {
        let running = self
            .step(step)
            .filter(|state| state.status == StepStatus::Running)
            .map(|state| state.attempt);
        let attempts = self.facts.undos.bodies.attempts.range(all_of(step));
        attempts
            .map(|((_, attempt), _)| *attempt)
            .filter(move |attempt| Some(*attempt) != running)
    }

    /// The undo that `late` shows to have come too early. One that has failed anyway does not count.
    pub(in crate::run) fn overtaking<'a>(&self, late: &'a LateResult) -> Option<Overtaking<'a>> {
        let undos = &*self.facts.undos;
        let step = self.find(late.step.as_str())?;
        let (began_at, is_repeatable) = match undos.bodies.attempts.get(&(step, late.attempt))? {
            Body::Open => return None,
            Body::Overtaken(_) if undos.done.contains_key(&step) => return None,
            Body::Overtaken(at) => (*at, undos.bodies.has_entry(step)),
            Body::Superseded(at) => (*at, false),
        };
        (late.error.is_none() && late.at > began_at).then_some(Overtaking {
            step,
            output: late.output.as_ref(),
            is_repeatable,
        })
    }

    /// The steps whose bodies have succeeded after their undos had begun. Only a reader's copy of a run has any.
    #[doc(hidden)]
    pub fn overtaken_steps(&self) -> BTreeSet<StepIndex> {
        let late = self.late_results().iter();
        late.filter_map(|late| Some(self.overtaking(late)?.step))
            .collect()
    }

    /// Whether this result shows that an undo which has not failed by itself came too early.
    #[doc(hidden)]
    pub fn is_overtaken_by(&self, late: &LateResult) -> bool {
        self.overtaking(late).is_some()
    }

    /// Whether an undo that has not begun could use the output of this attempt.
    #[doc(hidden)]
    pub fn wants_late_output(&self, step: StepIndex, attempt: Attempt) -> bool {
        self.facts.undos.bodies.is_open(step, attempt)
            && self.outliving_attempts(step).any(|it| it == attempt)
            && self.doubt(step).is_none()
            && !self.status().is_ended()
    }
}
