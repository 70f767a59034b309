//! Detects that a recorded model answer may have gone to the wrong request, and holds the function for a person.
//!
//! After a deployment, a request with a new prompt may take the recorded answer for the same messages
//! (`conversation.rs`). That is a guess. Suppose that the deployment added a classifier that is given the same
//! messages before the agent: the classifier may then take the agent's answer. The mistake shows when the agent's own
//! request arrives, in one of two ways:
//!
//! ```text
//!   the recorded request comes after all ─────────────────────────┬─> proxy_closed ──> code_diverged
//!   the same messages come with a third prompt, before the wait ──┘
//! ```
//!
//! In the second case, the agent's prompt was edited as well. That counts only if a wait follows the recorded call,
//! and the replay has not passed one yet. Otherwise a third prompt is simply a new request.

use std::sync::Arc;

use super::Serving;
use super::edit::Divided;
use super::matching::{Found, Keys};
use crate::event::{CallKind, Divergence, ShownCall, Unmet};
use crate::ids::{StepIndex, ToolName};
use crate::json::Json;
use crate::limits::PROXY_QUIET;
use crate::model::LLM;
use crate::proxy::{ProxyAnswer, ProxyInput, RequestDigest};
use crate::run::state::proxy::Taken;
use crate::run::state::workflows::Stage;

impl Serving<'_, '_> {
    /// If the request got this call's answer although its prompt differs, remembers that under its conversation.
    pub(super) fn note_taken(
        &mut self,
        input: &ProxyInput,
        digest: &RequestDigest,
        keys: &Keys,
        call: StepIndex,
    ) {
        let proxy = self.run.proxy(self.workflow);
        if let Some(masked) = proxy.and_then(|it| Some(it.requests.get(&call)?.terms.masked))
            && let Some(own) = self
                .claims()
                .and_then(|it| it.callers.get_mut(&input.parent))
            && own.given_away.contains(&(masked, call))
            && let Some(request) = Divided::of(digest, keys)
        {
            let taken = Taken {
                call,
                by: keys.clocked.unwrap_or(keys.exact),
                doubted_until: None,
            };
            own.taken.insert(request.conversation(), taken);
        }
    }

    /// Finds a call whose answer went to a request with an edited prompt, although this request, with yet another
    /// prompt, fits it just as well. Returns `None` if the request has to wait.
    pub(super) fn find_taken(
        &mut self,
        input: &ProxyInput,
        digest: &RequestDigest,
        keys: &Keys,
    ) -> Option<Found> {
        let own = self.claims_of(input).filter(|own| !own.taken.is_empty());
        let found = own.and_then(|own| {
            let conversation = Divided::of(digest, keys)?.conversation();
            Some((conversation, *own.taken.get(&conversation)?))
        });
        let is_third = |(_, taken): &(u128, Taken)| taken.by != keys.clocked.unwrap_or(keys.exact);
        let Some((conversation, taken)) = found.filter(is_third) else {
            return Some(Found::Nothing);
        };
        // The recorded request came before the waits that follow it in the record. So once the replay has passed one
        // of them, this request cannot be the recorded one.
        let Some(waits) = self.ended_waits_behind(taken.call) else {
            return Some(Found::Nothing);
        };
        // Older SDKs do not report which waits the replay has passed, so without a report all of them count as passed.
        let passed = self.run.live.functions.passed.get(&self.workflow);
        if waits
            .iter()
            .any(|it| passed.is_none_or(|all| all.contains(it)))
        {
            return Some(Found::Nothing);
        }
        // A request that bypasses the SDK can overtake the SDK's report of a passed wait. So give that report a
        // second, unless no wait has ended and there can be none.
        let until = taken
            .doubted_until
            .unwrap_or(self.cx.now.after(PROXY_QUIET));
        if waits.is_empty() || until <= self.cx.now {
            return Some(Found::GivenAway(taken.call));
        }
        let own = self.claims()?.callers.get_mut(&input.parent)?;
        own.taken.get_mut(&conversation)?.doubted_until = Some(until);
        let due = &mut self.run.live.requests.due;
        *due = Some(due.map_or(until, |other| other.min(until)));
        None
    }

    /// The waits, approved calls and workflows after `call` that have ended. `None` if there are none at all, not even
    /// open ones: the earlier attempt may then have died at any point, and a new request is simply the next one.
    fn ended_waits_behind(&self, call: StepIndex) -> Option<Vec<StepIndex>> {
        let record = self.run.record(self.workflow).into_iter();
        let later = record.flat_map(|record| record.calls.range(call..));
        let waits = later.filter(|(step, state)| {
            let kind = self.run.recorded_call(**step).map(|call| call.kind);
            let may_wait = matches!(kind, Some(CallKind::Wait | CallKind::Workflow));
            may_wait || state.question.is_some()
        });
        let mut waits = waits.peekable();
        waits.peek()?;
        let ended = waits.filter(|(_, state)| state.stage == Stage::Ended);
        Some(ended.map(|(step, _)| *step).collect())
    }

    /// Holds the function, because its request may be the real owner of an answer that went to another prompt.
    pub(super) fn hold_for_match(&mut self, input: &ProxyInput, step: StepIndex) -> ProxyAnswer {
        let reason = format!(
            "after a prompt changed, Crane may have given the answer of the recorded request {} to the wrong model \
             request. Two requests had its messages but different prompts, and the first got the answer. Answer \
             \"repeat\" to send that first request to its model, or restore the old prompts and use `crane runs \
             try-now`",
            self.run.name_of(step)
        );
        let divergence = Divergence {
            reason: reason.into(),
            call: Some(ShownCall {
                step: self.run.address(step),
                target: ToolName::new(LLM),
                name: None,
                input: Json::null(),
            }),
            error: None,
            recorded: Vec::new(),
            replaced: Vec::new(),
            passed: Vec::new(),
            may_keep: false,
            unmet: Some(Unmet::Missed(self.run.match_waiver(step))),
        };
        if let Some(claims) = self.claims() {
            claims.divergence = Some(Arc::new(divergence));
        }
        self.fence(input)
    }
}
