//! Keeps changed workflow code from skipping a recorded approval or question, and so doing what a person has refused
//! or not yet allowed.
//!
//! Suppose that a run waits for the approval of a refund, and a deployment deletes that approval. The replay now calls
//! `refund` without having reached the recorded question, so the function is held until a person decides. If the
//! deployment only rewords the approval, the function asks a new question. That one becomes the *successor* of the old
//! one, which stops blocking calls once the successor has ended.
//!
//! ```text
//!   a new call ─┬─ asks a person ───> takes the place of an unreached question, once it has ended
//!               ├─ has an effect ───> is held while an unreached question stands
//!               └─ else ────────────> passes
//! ```
//!
//! `fold/questions.rs` says when a question *stands*, which means that it still blocks calls.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Scope;
use crate::event::{ASK, CallKind, Divergence, Unmet};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::state::workflows::{Slot, Stage, Workflow};
use crate::run::workflow::request::Request;
use crate::tool::ErrorKind;
use crate::workflow::ValueId;

/// Unreached questions with their scopes, oldest first.
type Questions = BTreeMap<StepIndex, Scope>;

/// The questions that count for a call in these scopes.
fn within(questions: &Questions, scopes: &[Scope]) -> Vec<StepIndex> {
    let found = questions.iter().filter(|(_, scope)| scopes.contains(scope));
    found.map(|(step, _)| *step).collect()
}

impl Run {
    /// The reason to hold the first of these calls that an unreached question blocks, if there is one. `requests` are
    /// new calls, and dormant ones (withdrawn, or reset by a retry) that the function sends again. Each that asks a
    /// person gets the id of the question that it succeeds in `replaces`.
    pub(super) fn guard_questions<'c>(
        &self,
        record: &Workflow,
        unreached: &[Arc<str>],
        requests: impl Iterator<Item = &'c mut Request>,
    ) -> Option<Divergence> {
        let listed = BTreeMap::from_iter(unreached.iter().filter_map(|id| record.find(id)));
        // Sort the unreached questions. The `standing` ones block effects. The `vacant` ones have no successor yet, so
        // a new question can take their place. A granted approval is vacant too: if it is reworded, the new question
        // must take its place, and not that of a later approval which was rejected.
        let (mut standing, mut vacant) = (Questions::new(), Questions::new());
        for step in listed.keys().copied() {
            if let Some(question) = self.guarded_question(step) {
                let entry = (step, self.scope_of(step, &listed));
                let mut later = self.unnoted_successors(record, step).peekable();
                let is_vacant = question.successor.is_none() && later.peek().is_none();
                // Records of earlier releases name no successors, so they are guessed. A guessed one settles this
                // question if the function has reached it and it was decided, or if it has been replaced in turn.
                let settles = |later: StepIndex| match listed.contains_key(&later) {
                    true => self.settled_by(later).is_some(),
                    false => self.is_decided(later),
                };
                let stands = self.stands(step) && !self.is_taken_as_granted(step);
                standing.extend((stands && !later.any(settles)).then_some(entry));
                vacant.extend(is_vacant.then_some(entry));
            }
        }
        for request in requests {
            let dormant = record.find(&request.id).map(|(step, _)| step);
            if dormant.is_none() && standing.is_empty() && vacant.is_empty() {
                continue;
            }
            let scopes = self.scopes_around(record, request);
            // A call that asks is never held here, since a person is about to decide anyway. Each vacant question gets
            // only one successor, or a single new question would excuse several old ones.
            if request.needs_approval || request.kind.asks(&request.site.target) {
                let place = self.place_for(request, dormant, &within(&vacant, &scopes));
                vacant.retain(|step, _| Some(*step) != place);
                request.replaces =
                    place.and_then(|step| Some(self.recorded_call(step)?.id.clone()));
            } else if request.has_effect() {
                let blocking = match dormant {
                    // Earlier code already made this call, so only its own approval can be missing.
                    Some(step) => Vec::from_iter(Some(step).filter(|step| self.stands(*step))),
                    None => {
                        let mut blocking = within(&standing, &scopes);
                        blocking.retain(|it| request.taking().is_none_or(|map| map.is_behind(*it)));
                        blocking
                    }
                };
                if let Some(first) = blocking.first() {
                    let reason = self.reason_against(request, *first, dormant.is_some());
                    let recorded = self.shown_calls(blocking.iter());
                    let unmet = Unmet::Questions(blocking);
                    return Some(request.held_without(unmet, reason.into(), recorded));
                }
            }
        }
        None
    }

    /// Whether an open approval, or its open replacement, is assumed to be granted. That happens only in a rehearsal,
    /// which tries new code on a copy of the run.
    pub(in crate::run::workflow) fn is_taken_as_granted(&self, step: StepIndex) -> bool {
        let is_open = |step| {
            let stage = self.call_state(step).map(|call| call.stage);
            matches!(stage, Some(Stage::Open | Stage::Asking))
                && self.guarded_question(step).is_some()
                && !self.is_ask(step)
        };
        self.live.new_code.is_some() && (is_open(step) || self.successors(step).any(is_open))
    }

    /// The questions that may have replaced this one under earlier releases, which did not record replacements: those
    /// of the same kind and caller that were added after it ended.
    fn unnoted_successors(
        &self,
        record: &Workflow,
        step: StepIndex,
    ) -> impl Iterator<Item = StepIndex> {
        // Only calls from before the value `rules` need guessing. An SDK records that value with its first new call,
        // and calls from then on name what they replace.
        let noted_since = match record.ids.get(&*ValueId::Rules.pack()) {
            Some(Slot::Value(position)) => record.values.get(*position).map(|value| value.seq),
            Some(Slot::Call(_)) | None => None,
        };
        let own = record.calls.get(&step);
        let ended = own
            .filter(|own| own.stage == Stage::Ended)
            .map(|own| own.ended);
        let caller = move |step| self.recorded_call(step).map(|call| &call.parent);
        let old = record.calls.range(step..).take_while(move |(_, call)| {
            ended.is_some() && noted_since.is_none_or(|noted_since| call.added < noted_since)
        });
        let later =
            old.filter(move |(_, call)| call.question.is_some() && Some(call.added) > ended);
        later.map(|(later, _)| *later).filter(move |later| {
            self.is_ask(*later) == self.is_ask(step)
                && caller(*later) == caller(step)
                && (self.recorded_call(*later)).is_some_and(|call| call.replaces.is_none())
        })
    }

    /// Whether a question has ended, or is the approval of a call that has been granted.
    fn is_decided(&self, question: StepIndex) -> bool {
        let stage = self.call_state(question).map(|call| call.stage);
        stage == Some(Stage::Ended) || self.is_call_approved(question)
    }

    /// Chooses which of the `vacant` questions a request replaces: the oldest of its kind (an ask or an approval),
    /// preferably with the same target and label.
    fn place_for(
        &self,
        request: &Request,
        dormant: Option<StepIndex>,
        vacant: &[StepIndex],
    ) -> Option<StepIndex> {
        // The code has gone back to a question that it asked before. That can only replace the last of its own
        // successors, not an unrelated question.
        if let Some(step) = dormant {
            return self
                .successors(step)
                .last()
                .filter(|last| vacant.contains(last));
        }
        let is_ask = request.kind == CallKind::Wait && request.site.target.as_str() == ASK;
        let has_other_site = |step: &StepIndex| {
            self.recorded_call(*step).is_none_or(|call| {
                (&call.target, &call.name) != (&request.site.target, &request.site.name)
            })
        };
        let of_kind = vacant
            .iter()
            .copied()
            .filter(|step| self.is_ask(*step) == is_ask);
        // `false` sorts first, and among equals `min_by_key` returns the first, which is the oldest.
        of_kind.min_by_key(has_other_site)
    }

    /// Explains to a person why the question `step` blocks the request. `is_own` means that the question is the
    /// request's own earlier approval.
    fn reason_against(&self, request: &Request, step: StepIndex, is_own: bool) -> String {
        let (target, name) = (&request.site.target, self.name_of(step));
        let error = self.step(step).and_then(|state| state.error.as_ref());
        let stage = self.call_state(step).map(|call| call.stage);
        let fate = match (stage, error.map(|error| error.kind)) {
            (Some(Stage::Open | Stage::Asking), _) => "is still open",
            (_, Some(ErrorKind::Rejected)) => "was rejected",
            (_, Some(ErrorKind::Timeout)) => "timed out",
            _ => "was not granted",
        };
        let lacks = match (is_own, self.is_ask(step), self.is_wait(step)) {
            (true, ..) => {
                return format!(
                    "on a replay, the workflow tried to call {target} without an approval. The recorded call {name} \
                     asked for one, which {fate}. Restore the approval in the code and use `crane runs try-now`, or \
                     answer \"repeat\" to make the call without it"
                );
            }
            (_, true, _) => format!("the question {name}, whose answer may forbid that call"),
            (.., true) => format!("the approval {name}, which {fate}"),
            _ => format!("the recorded call {name}, whose approval {fate}"),
        };
        format!(
            "on a replay, the workflow tried a new call of {target}, but skipped {lacks}. Restore that in the code and \
             use `crane runs try-now`, or answer \"repeat\" to make the new call anyway"
        )
    }
}
