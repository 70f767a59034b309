//! Keeps the record's list of calls that matter to an equal call, and folds the events with which one call follows
//! another. `run/workflow/equal_calls.rs` decides them.

use std::sync::Arc;

use crate::event::Guard;
use crate::ids::{Address, StepIndex};
use crate::run::state::equal_calls::{Concern, Following, Follows};
use crate::run::state::workflows::Stage;
use crate::run::{Doubted, EffectState, Run, StepStatus, WaitReason};
use crate::time::Timestamp;
use crate::tool::ApprovalTerms;

impl Run {
    /// Folds `call_joined` and `call_deferred`. The call waits instead of beginning.
    pub(in crate::run) fn fold_call_follows(
        &mut self,
        step: StepIndex,
        how: Follows,
        earlier: &Address,
        approve: Option<Arc<ApprovalTerms>>,
        at: Timestamp,
    ) {
        let Some((workflow, earlier)) = self.parent_of(step).zip(self.find(earlier.as_str()))
        else {
            return;
        };
        if let Some(record) = self.record_mut(workflow) {
            let following = Following {
                earlier,
                how,
                approve,
            };
            record.equal_calls.link(step, following);
        }
        self.move_step(step, at, |run| {
            run.change(step, |state| {
                state.ask(WaitReason::EqualCall, state.attempt, None, None, at)
            })
        });
        self.note(step);
    }

    /// Brings the list and the links up to date after a change of one call.
    pub(in crate::run) fn track_equal_calls(&mut self, workflow: StepIndex, step: StepIndex) {
        let has_none = |run: &Self| {
            run.record(workflow)
                .is_none_or(|it| it.equal_calls.is_empty())
        };
        if has_none(self) && !self.minds_equal_calls(step) {
            return;
        }
        if let Some(following) = self.following(step).cloned() {
            let (earlier, how) = (following.earlier, self.follows_now(step, &following));
            if let Some(record) = self.record_mut(workflow) {
                match how {
                    Some(how) => record
                        .equal_calls
                        .link(step, Following { how, ..following }),
                    None => record.equal_calls.unlink(step),
                }
            }
            self.list_call(workflow, earlier);
        }
        self.list_call(workflow, step);
        for follower in Vec::from_iter(self.followers(step)) {
            self.note(follower);
        }
    }

    /// How a call follows an equal one after its latest change; `None` if it is to begin by itself, or starts over.
    fn follows_now(&self, step: StepIndex, before: &Following) -> Option<Follows> {
        let has_result = |step| self.status_of(step) == Some(StepStatus::Completed);
        match self.status_of(step)? {
            _ if self.waits_for_equal_call(step) => Some(before.how),
            _ if before.how == Follows::Defers => None,
            StepStatus::Pending | StepStatus::Waiting => None,
            _ if has_result(step) && !has_result(before.earlier) => Some(Follows::HadJoined),
            _ => Some(before.how),
        }
    }

    /// A quick test, which is false for a call without a safeguard.
    pub(in crate::run) fn minds_equal_calls(&self, step: StepIndex) -> bool {
        self.guard_of(step) == Guard::AtMostOnce || self.has_read_reference(step)
    }

    fn list_call(&mut self, workflow: StepIndex, step: StepIndex) {
        let concern = self.minds_equal_calls(step).then(|| self.concern(step));
        let place = concern
            .flatten()
            .and_then(|it| Some((self.likeness(step)?, it)));
        if let Some(record) = self.record_mut(workflow) {
            record.equal_calls.list(step, place);
        }
    }

    /// Whether the function has asked for a call that has not begun, and needs no answer and no other call to begin. It
    /// only waits for its turn, so an equal call has to treat it like one that is running.
    pub(in crate::run) fn is_due(&self, step: StepIndex) -> bool {
        matches!(
            self.stage_of(step),
            Stage::Ready | Stage::Open | Stage::Blocked
        ) && self.effect_state(step) == EffectState::NotBegun
            && !self.waits_for_equal_call(step)
            && !self.is_left_unread(step)
    }

    fn concern(&self, step: StepIndex) -> Option<Concern> {
        if self.is_due(step) {
            return Some(Concern::Running);
        }
        let state = Some(self.effect_state(step)).filter(|state| state.stands())?;
        let is_unread = self.is_left_unread(step);
        // A fork knows neither when a copied call was made, nor whether another caller has read its outcome.
        let is_claimed = || self.is_kept(step) || self.is_claimed(step);
        match state {
            _ if is_unread && !is_claimed() => Some(Concern::Unclaimed),
            EffectState::InDoubt(Doubted::Open) => Some(Concern::Open),
            _ if is_unread || state.is_in_doubt() => Some(Concern::Uncertain),
            // It has given its caller an error, and was then settled as done.
            _ if self.status_of(step) == Some(StepStatus::Failed) => Some(Concern::Uncertain),
            EffectState::Running => Some(Concern::Running),
            _ => None,
        }
    }
}
