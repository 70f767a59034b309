//! Keeps new code from repeating an at-most-once call in a form that is not at most once.
//!
//! Suppose that a run has called `pay(claim=7)`, and a deployment renames the step to `transfer`, which sends its
//! `reference` as an idempotency key and so may be repeated. Or it moves the payment into a run that the function
//! starts. The other rules let both calls pass, as they must let an added `audit(claim=7)` pass. What tells them from
//! `audit` is that a start has effects which this run cannot see, and that `transfer` reads its reference.
//!
//! So while an at-most-once call of other code is unreached, a new call that shares an argument value with it is a
//! *suspect*:
//!
//! ```text
//!   a start ──────────────────────────────────────────────────────────────────────────> held
//!   a step ──> begins without its reference ─┬─ asks for it ──> stopped ──> sent again ──> held
//!                                            └─ does not ─────> ends as usual
//! ```
//!
//! The stopped step is sent again so that it is held like any other call: only once no parallel branch of the function
//! is on its way to the recorded call. If one gets there, the step is no suspect any more, and starts over.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::Value;

use super::{Scope, Unreached};
use crate::event::{CallKind, Divergence, Guard, ShownCall};
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::plan::Step;
use crate::run::Run;
use crate::run::effects::{Earlier, EffectState, Occasion, Ruling, Safeguard, may_begin};
use crate::run::machine::report::cancelled;
use crate::run::state::started_runs;
use crate::run::state::workflows::{CallState, ReferenceUse, Slot, Stage, Workflow};
use crate::run::workflow::entry::{CutShort, Deciding};
use crate::run::workflow::request::{Reader, Request};
use crate::workflow::{IfChanged, WorkflowEntry};

/// The unreached at-most-once calls that other code has made.
#[derive(Default)]
struct Protected {
    all: Vec<(Scope, StepIndex)>,
    by_value: HashMap<String, Vec<(Scope, StepIndex)>>,
    /// The calls whose inputs are payloads. No entry reads those, so they count as having every value.
    too_large: Vec<(Scope, StepIndex)>,
}

/// What becomes of the suspects in an entry.
enum Judgment {
    /// These steps begin without their references.
    Withhold(BTreeSet<Arc<str>>),
    /// The function is held, for a start or for this step that was stopped.
    Hold(Box<Divergence>, Option<StepIndex>),
}

/// A call in an entry that may be a suspect.
struct Candidate<'r> {
    request: Request,
    record: &'r Workflow,
    /// Its step, if it is in the record already.
    recorded: Option<(StepIndex, &'r CallState)>,
    scopes: Vec<Scope>,
}

impl Deciding<'_, '_> {
    /// Holds the function for a suspect among the calls of an entry, or has the references of suspects withheld.
    pub(in crate::run::workflow) fn guard_renames(
        &mut self,
        entry: &WorkflowEntry,
    ) -> Result<(), CutShort> {
        let record = self.record()?;
        if entry.unreached.is_empty() || record.versions.changed == Seq(0) {
            return Ok(());
        }
        match self.run.judge_suspects(record, entry, self.reader()) {
            Judgment::Withhold(ids) => {
                self.reply.without_reference = ids;
                Ok(())
            }
            Judgment::Hold(divergence, stopped) => {
                // The stopped step is withdrawn, so that it is in nobody's way after a rollback or a `keep`.
                if let Some(step) = stopped
                    && !entry.tentative
                    && self.run.is_in_progress(step)
                {
                    self.apply(cancelled(step, self.run.last_attempt(step)))?;
                }
                self.hold(*divergence, entry)
            }
        }
    }
}

impl Run {
    fn judge_suspects(
        &self,
        record: &Workflow,
        entry: &WorkflowEntry,
        reader: Reader<'_>,
    ) -> Judgment {
        let protected = self.protected_calls(record, &entry.unreached);
        let mut withheld = BTreeSet::new();
        let calls = entry.calls.iter().filter(|_| !protected.all.is_empty());
        for call in calls.filter(|call| call.step.is_some()) {
            let Some(new) = self.candidate(record, reader.read(call)) else {
                continue;
            };
            let values = new.values();
            let mut shared = protected.sharing(&values).filter(|old| new.may_repeat(old));
            let Some((_, first)) = shared.next() else {
                continue;
            };
            if !new.is_held() {
                withheld.insert(call.id.clone());
                continue;
            }
            let shared = BTreeSet::from_iter(shared.map(|(_, step)| step).chain([first]));
            let divergence = self.hold_of_suspect(&new, &protected, &shared);
            return Judgment::Hold(Box::new(divergence), new.recorded.map(|(step, _)| step));
        }
        Judgment::Withhold(withheld)
    }

    fn protected_calls(&self, record: &Workflow, unreached: &[Arc<str>]) -> Protected {
        let mut protected = Protected::default();
        for (scope, steps) in Unreached::new(self, record, unreached).at_most_once {
            for step in steps.into_iter().filter(|it| self.is_protected(*it)) {
                let input = self.recorded_call(step).map(|call| &call.input);
                protected.all.push((scope, step));
                let Some(input) = input.filter(|input| input.reference().is_none()) else {
                    protected.too_large.push((scope, step));
                    continue;
                };
                for value in values_in(&input.to_value()) {
                    let calls = protected.by_value.entry(value).or_default();
                    calls.push((scope, step));
                }
            }
        }
        protected
    }

    /// Whether a recorded at-most-once call is from other code, and must not be repeated under another name.
    fn is_protected(&self, step: StepIndex) -> bool {
        let found = self.record_around(step).zip(self.call_state(step));
        let is_of_other_code = found.is_some_and(|(record, it)| it.added < record.versions.changed);
        // A workflow, an agent or a plan has its effects in other steps, which stand even if it has failed.
        let is_call = self.definition(step).is_some_and(Step::is_call) && !self.is_dynamic(step);
        let earlier = Earlier {
            state: match is_call {
                true => self.effect_state(step),
                false => EffectState::Done,
            },
            safeguard: Safeguard::AtMostOnce,
        };
        is_of_other_code
            && !self.is_wait(step)
            && may_begin(Occasion::Renamed, earlier) == Ruling::Ask
    }

    /// A request that may be a suspect. An at-most-once call is held by another rule, and a pure one has no effect.
    fn candidate<'r>(&self, record: &'r Workflow, request: Request) -> Option<Candidate<'r>> {
        let recorded = record.find(&request.id);
        // Once a step has had its reference, a hold comes too late.
        let is_past = |(step, call): (StepIndex, &CallState)| {
            call.reference == ReferenceUse::Read || self.guard_of(step) != Guard::Repeatable
        };
        let source = record.versions.source.as_ref();
        let is_exempt = request.guard != Guard::Repeatable
            || source.is_some_and(|source| source.redone.contains(&request.site.target))
            || request.if_changed == Some(IfChanged::Repeat)
            || recorded.is_some_and(is_past);
        (!is_exempt).then(|| Candidate {
            scopes: self.scopes_around(record, &request),
            request,
            record,
            recorded,
        })
    }

    /// The hold of a suspect that has values of the recorded calls in `shared`.
    fn hold_of_suspect(
        &self,
        new: &Candidate<'_>,
        protected: &Protected,
        shared: &BTreeSet<StepIndex>,
    ) -> Divergence {
        let first = shared.first().copied().unwrap_or(StepIndex(0));
        // The answer is about all calls of that target, so that a loop of payments needs only one.
        let target = |step| self.recorded_call(step).map(|call| &call.target);
        let alike = protected.all.iter().filter(|old| new.may_repeat(old));
        let alike = alike.filter_map(|(_, it)| (target(*it) == target(first)).then_some(*it));
        let replaced = BTreeSet::from_iter(alike);
        let what = match new.recorded {
            Some(_) => format!(
                "the new step {} read its reference (its idempotency key), and had",
                new.request.site.target
            ),
            None => "the workflow tried to start a run with".to_owned(),
        };
        let reason = format!(
            "{what} an argument of the recorded call {}. That call was skipped in this replay and must not run twice, \
             so the new one could repeat its effect. If both do the same thing, restore the old call and use `crane \
             runs try-now`. Otherwise answer \"repeat\" to make the new call as well",
            self.name_of(first)
        );
        let may_take = |step: &StepIndex| new.request.may_take(new.record, *step);
        Divergence {
            reason: reason.into(),
            call: Some(ShownCall {
                step: new.recorded.and_then(|(step, _)| self.address(step)),
                ..new.request.shown()
            }),
            error: None,
            recorded: self.shown_calls(shared.iter().chain(replaced.difference(shared))),
            // The result of a start is the id of a run, which no recorded call has.
            may_keep: new.recorded.is_some() && replaced.iter().any(may_take),
            // The suspect may be a harmless addition, so `repeat` only lets it pass, and lifts no protection.
            passed: replaced.union(shared).copied().collect(),
            replaced: replaced.into_iter().collect(),
            unmet: None,
        }
    }

    /// In a rehearsal: whether the new call in `step` would be stopped at its reference, while `old` is unreached.
    pub(in crate::run::workflow) fn would_be_stopped(
        &self,
        step: StepIndex,
        old: StepIndex,
    ) -> bool {
        let Some((new, recorded)) = self.recorded_call(step).zip(self.recorded_call(old)) else {
            return false;
        };
        let values = |input: &Json| values_in(&input.to_value());
        (new.kind, new.guard) == (CallKind::Step, Guard::Repeatable)
            && self.guard_of(old) == Guard::AtMostOnce
            && self.is_protected(old)
            && (recorded.input.reference().is_some()
                || !values(&new.input).is_disjoint(&values(&recorded.input)))
    }

    /// Folds a `keep` for a step that was stopped. An SDK gives a recorded result only to a call that its record lacks,
    /// so no answer has the step any more.
    pub(in crate::run::workflow) fn hide_stopped_call(&mut self, code: StepIndex) -> Option<()> {
        let held = self.record_around(code)?.holds.last.as_ref()?;
        let step = self.find(held.call.as_ref()?.step.as_ref()?.as_str())?;
        let record = self.record_mut(self.parent_of(code)?)?;
        let call = record.calls.get(&step)?;
        if (call.stage, call.reference) == (Stage::Dormant, ReferenceUse::Withheld) {
            record.changes.remove(&(call.changed, Slot::Call(step)));
        }
        Some(())
    }
}

impl Protected {
    /// The calls that have one of these values, perhaps several times.
    fn sharing(&self, values: &BTreeSet<String>) -> impl Iterator<Item = (Scope, StepIndex)> {
        let lists = values.iter().filter_map(|value| self.by_value.get(value));
        let unknown = (!values.is_empty()).then_some(&self.too_large);
        lists.chain(unknown).flatten().copied()
    }
}

impl Candidate<'_> {
    fn is_start(&self) -> bool {
        started_runs::is_start(self.request.kind, &self.request.site.target)
            && self.request.input.to_value()["workflow"].is_string()
    }

    /// The values in its arguments. Those of a start are the arguments of its run.
    fn values(&self) -> BTreeSet<String> {
        let input = self.request.input.to_value();
        values_in(if self.is_start() {
            &input["input"]
        } else {
            &input
        })
    }

    /// Whether it may stand for this protected call. It does not if it was recorded before that, or if a person has let
    /// it pass.
    fn may_repeat(&self, (scope, step): &(Scope, StepIndex)) -> bool {
        let counts = |old: &CallState| {
            let verdict = old.verdict.as_ref();
            self.recorded.is_none_or(|(_, new)| new.added > old.added)
                && verdict.is_none_or(|verdict| !verdict.passes.contains(&self.request.site))
        };
        self.scopes.contains(scope) && self.record.calls.get(step).is_some_and(counts)
    }

    /// Whether it is held if it is a suspect: a new start, or a step that was stopped and would begin again now.
    fn is_held(&self) -> bool {
        match self.recorded {
            Some((_, call)) => {
                call.reference == ReferenceUse::Withheld
                    && matches!(call.stage, Stage::Ready | Stage::Dormant)
            }
            None => self.is_start(),
        }
    }
}

/// The texts and numbers at any depth of an input, with each number as text. Other values say too little about which
/// effect is meant.
fn values_in(input: &Value) -> BTreeSet<String> {
    let (mut values, mut pending) = (BTreeSet::new(), vec![input]);
    while let Some(value) = pending.pop() {
        match value {
            Value::Array(items) => pending.extend(items),
            Value::Object(members) => pending.extend(members.values()),
            Value::String(text) if !text.is_empty() => _ = values.insert(text.clone()),
            Value::Number(number) => {
                let text = number.to_string();
                values.insert(text.strip_suffix(".0").unwrap_or(&text).to_owned());
            }
            Value::String(_) | Value::Bool(_) | Value::Null => {}
        }
    }
    values
}
