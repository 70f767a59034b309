//! Makes a replay take the same fallback path as the original attempt.
//!
//! Suppose that model A returns a 503, the function asks model B, and then acts on B's answer. If a replay sent the
//! first request anew and A answered this time, the function would pay again and leave its recorded path. So once a
//! caller has gone on after a provider's error, the error is recorded as *followed*, and a replay gets it again. Until
//! then it is *open*, and a replay sends the request anew.
//!
//! ```text
//!   the caller gets the answer to another request ─┬─> a note with the error ──> a replay gets it, once for each try
//!   it makes an at-most-once call, or `ctx.llm` ───┘
//! ```
//!
//! The request to B is a *stand-in*: a later call that asked the same thing as the failed one. It proves that the
//! caller handled the error, so some rules are stronger if there is one.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::edit::Divided;
use super::matching::{Found, Keys, agree, under};
use super::{ENDED, Serving};
use crate::event::{FollowedError, Note};
use crate::ids::StepIndex;
use crate::limits::PROXY_CANDIDATES;
use crate::model::entry_of;
use crate::proxy::{ProxyAnswer, ProxyInput, ReplayedAnswer, RequestDigest, StoredAnswer};
use crate::run::state::provider_errors::SentRequest;
use crate::run::state::proxy::{Caller, RecordedRequest};
use crate::run::{Phase, Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Returns and clears the names of the configured models that the run's functions have fallen back from.
    #[doc(hidden)]
    pub fn take_replaced_models(&mut self) -> BTreeSet<Arc<str>> {
        std::mem::take(&mut self.live.requests.replaced_models)
    }

    fn request_of(&self, step: StepIndex) -> Option<&RecordedRequest> {
        self.proxy_around(step)?.requests.get(&step)
    }

    /// Whether `step` asked the same as the earlier call `failed`: it has the same messages, or it went to another
    /// model with the same first text. Messages in different wire formats can only be compared by their text.
    fn stands_in_for(&self, step: StepIndex, failed: StepIndex) -> bool {
        // The link of the last message is a hash of all the messages.
        let messages =
            |step| self.request_link(step, self.request_of(step)?.messages().checked_sub(1)?);
        let model = |step| Some(&self.facts.models.request(step)?.model);
        let first_words = |step| {
            let message = self.live.requests.sent.get(&step)?.first_message.as_ref()?;
            longest_text(&message.to_value()).map(str::to_owned)
        };
        let both_calls = self.request_of(step).zip(self.call_state(failed));
        both_calls.is_some_and(|(request, failed)| request.sent > failed.ended)
            && (messages(step).is_some_and(|own| Some(own) == messages(failed))
                || model(step) != model(failed)
                    && first_words(step).is_some_and(|own| Some(own) == first_words(failed)))
    }

    /// The running or completed stand-in of a failed call, if it came soon after in the same attempt and proxy session.
    fn stand_in_of(&self, failed: StepIndex) -> Option<StepIndex> {
        let caller = &self.recorded_call(failed)?.parent;
        let calls = self.proxy_around(failed)?.by_caller.get(caller)?;
        let later = calls
            .iter()
            .skip(calls.partition_point(|step| *step <= failed));
        let occasion = |step| self.request_of(step).map(|request| request.asked);
        let mut later = later.copied().take(PROXY_CANDIDATES);
        later.find(|step| {
            matches!(
                self.status_of(*step),
                Some(StepStatus::Running | StepStatus::Completed)
            ) && occasion(*step) == occasion(failed)
                && self.stands_in_for(*step, failed)
        })
    }

    /// Builds the content of the note that makes the error of a failed call followed.
    fn error_to_follow(&self, step: StepIndex, has_stand_in: bool) -> Option<FollowedError> {
        let sent = self.live.requests.sent.get(&step);
        let error = self.step(step)?.error.as_ref()?;
        // The provider's response is only in memory, and only if it was short. Without it, one is made up.
        let response = sent.and_then(|sent| sent.response.clone());
        Some(FollowedError {
            call: self.recorded_call(step)?.id.clone(),
            tries: self.request_of(step)?.tries + sent.map_or(0, |sent| sent.replayed_tries),
            is_broken_off: response.is_none() && sent.is_some_and(|sent| sent.has_begun),
            response: response.unwrap_or_else(|| response_for(error)),
            has_stand_in,
        })
    }
}

/// The longest string in a message, ignoring the members `role` and `type`.
fn longest_text(value: &Value) -> Option<&str> {
    let by_length = |text: &&str| text.len();
    match value {
        Value::String(text) => Some(text),
        Value::Array(items) => items.iter().filter_map(longest_text).max_by_key(by_length),
        Value::Object(members) => (members.iter())
            .filter(|(name, _)| !matches!(name.as_str(), "role" | "type"))
            .filter_map(|(_, member)| longest_text(member))
            .max_by_key(by_length),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Makes up an error response for a failure that has none to store, in a form that all providers' clients can read.
fn response_for(error: &ToolError) -> StoredAnswer {
    let status = match error.kind {
        ErrorKind::RateLimited => 429,
        _ => 502,
    };
    let detail = json!({ "type": "api_error", "code": status, "message": error.message });
    StoredAnswer {
        status,
        content_type: "application/json".to_owned(),
        encoding: None,
        body: json!({ "type": "error", "error": detail }).to_string(),
    }
}

impl Serving<'_, '_> {
    /// Keeps in memory the details of a newly sent request that no event has.
    pub(super) fn note_sent(
        &mut self,
        step: StepIndex,
        input: &ProxyInput,
        digest: &RequestDigest,
        limit: Option<u64>,
    ) {
        let mut messages = digest.messages.iter().map(|message| &message.json);
        let first =
            (digest.prompts).and_then(|wire| messages.find(|it| wire.instruction(it).is_none()));
        let sent = SentRequest {
            first_message: first.cloned(),
            limit,
            replayed_tries: self.replayed_tries(input, step),
            ..SentRequest::default()
        };
        self.run.live.requests.sent.insert(step, sent);
    }

    /// How many times the request's caller has got the followed error of `step` in its current execution.
    fn replayed_tries(&self, input: &ProxyInput, step: StepIndex) -> u32 {
        let claims = self.claims_of(input);
        claims.map_or(0, |own| {
            own.replayed_errors.get(&step).map_or(0, |tries| *tries)
        })
    }

    /// Records these errors as followed. `is_fallback` means that the caller asks another model after all of them.
    fn note_followed(&mut self, errors: Vec<FollowedError>, is_fallback: bool) {
        if self.run.phase != Phase::Running || self.run.part_of(self.code).is_stopped {
            return;
        }
        for error in errors {
            let failed = (self.run.record(self.workflow)).and_then(|it| it.any_call(&error.call));
            let replaced = failed.filter(|_| is_fallback || error.has_stand_in);
            let request = replaced.and_then(|step| self.run.facts.models.request(step));
            let model = request.map(|request| entry_of(&request.model).into());
            self.run.live.requests.replaced_models.extend(model);
            let note = Note::ErrorFollowed(Arc::new(error));
            self.apply(self.run.noted(self.workflow, &note));
        }
    }

    /// Marks the caller's earlier errors as followed, now that this call has its answer.
    pub(super) fn follow_errors_by_answer(&mut self, step: StepIndex) -> Option<()> {
        let run = &*self.run;
        let caller = &run.recorded_call(step)?.parent;
        let (errors, asked) = (
            run.provider_errors(self.workflow, caller)?,
            run.request_of(step)?.asked,
        );
        // The caller gets this answer only if the execution that sent the request is still running.
        let reaches_caller = asked == run.occasion(self.workflow, caller.as_deref())
            && (run.callers(step).next())
                .is_none_or(|it| run.status_of(it) == Some(StepStatus::Running));
        let open = errors
            .open_on(asked)
            .filter_map(|it| run.error_to_follow(it, run.stands_in_for(step, it)));
        // The answer of a stand-in counts even if it came too late for its caller. Otherwise a replay would ask the
        // first model again, and pay for a second answer.
        let open = open.filter(|error| reaches_caller || error.has_stand_in);
        // An error may be followed already, because another branch got its answer before the fallback did. Note it
        // again, now with its stand-in.
        let recent = errors.followed.iter().rev().take(PROXY_CANDIDATES);
        let replaced = recent.filter(|(failed, followed)| {
            !followed.error.has_stand_in && run.stands_in_for(step, **failed)
        });
        let replaced = replaced.map(|(_, followed)| FollowedError {
            has_stand_in: true,
            ..FollowedError::clone(&followed.error)
        });
        self.note_followed(open.chain(replaced).collect(), false);
        Some(())
    }

    /// Marks errors as followed if their caller then started a local call, inside which `step` has now got its answer.
    /// A fallback may be wrapped in a step of its own.
    pub(super) fn follow_errors_around(&mut self, step: StepIndex) {
        let (run, mut followed) = (&*self.run, Vec::new());
        for local in run.callers(step) {
            let Some((call, state)) = run.recorded_call(local).zip(run.call_state(local)) else {
                continue;
            };
            let occasion = run.occasion(self.workflow, call.parent.as_deref());
            let errors = run.provider_errors(self.workflow, &call.parent).into_iter();
            let open = errors.flat_map(|errors| errors.open_on(occasion));
            let earlier =
                open.filter(|it| run.call_state(*it).is_some_and(|it| it.ended < state.added));
            followed.extend(
                earlier.filter_map(|it| run.error_to_follow(it, run.stands_in_for(step, it))),
            );
        }
        self.note_followed(followed, true);
    }

    /// Marks the open errors as followed, because the new call `step` is at most once or asks one of the node's
    /// models, and a replay must come to it again. This covers the errors of the function and of the local calls
    /// around the new call.
    pub(in crate::run::workflow) fn follow_errors_by_call(&mut self, step: StepIndex) {
        let run = &*self.run;
        let callers = run.callers(step).map(|it| run.as_caller(it)).chain([None]);
        let open = callers.filter_map(|caller| {
            let errors = run.provider_errors(self.workflow, &caller)?;
            Some(errors.open_on(run.occasion(self.workflow, caller.as_deref())))
        });
        let errors = open
            .flatten()
            .filter_map(|it| run.error_to_follow(it, false));
        self.note_followed(errors.collect(), run.asks_own_model(step));
    }

    /// Finds the error that this request got in an earlier attempt, when no recorded answer fits; `None` if it has to
    /// wait.
    pub(super) fn find_error(
        &mut self,
        input: &ProxyInput,
        keys: &Keys,
        is_exact: bool,
    ) -> Option<Found> {
        let run = &*self.run;
        let Some(errors) = run.provider_errors(self.workflow, &input.parent) else {
            return Some(Found::Nothing);
        };
        let is_equal = |step: &StepIndex| {
            run.request_of(*step)
                .is_some_and(|it| it.terms.exact == keys.exact)
        };
        let fits = |step: &StepIndex| {
            !is_equal(step) && agree(&run.request_times(*step), &keys.times, is_exact)
        };
        // Equal requests come first, and then those that differ only in the present time.
        let alike = || under(&errors.by_hash, keys.masked);
        let fitting = alike()
            .filter(is_equal)
            .chain(alike().take(PROXY_CANDIDATES).filter(fits));
        self.error_among(input, fitting.collect())
    }

    /// Finds the error that another code version got for this request with another prompt. The fallback's recorded
    /// answer can be reused across the edit, but only if the replay gets the error that leads to it. Returns `None` if
    /// the request has to wait.
    pub(super) fn find_edited_error(
        &mut self,
        input: &ProxyInput,
        digest: &RequestDigest,
        keys: &Keys,
    ) -> Option<Found> {
        let (run, workflow) = (&*self.run, self.workflow);
        let errors = run
            .provider_errors(workflow, &input.parent)
            .filter(|_| !run.is_replay());
        let failed = errors.into_iter().flat_map(|errors| &errors.by_hash);
        let similar = failed.filter_map(|(_, step)| Some((*step, run.request_of(*step)?)));
        let similar = Vec::from_iter(similar.filter(|(step, request)| {
            request.messages() == keys.links.len() && run.is_of_other_version(workflow, *step)
        }));
        let Some(new) = similar.first().and_then(|_| Divided::of(digest, keys)) else {
            return Some(Found::Nothing);
        };
        let edited = similar.iter().filter(|(step, request)| {
            new.begins_like(run, *step) && new.edit_of(run, *step, &request.terms).is_some()
        });
        let edited = edited.map(|(step, _)| *step).collect();
        // The comparison may have needed a payload that is not in memory. Committing asks for it, and the request
        // waits.
        let is_loaded = (self.run).commit(self.cx);
        is_loaded.then(|| self.error_among(input, edited))?
    }

    /// Chooses the error that a request gets from the `failed` calls that match it; `None` while the fallback of one
    /// of them still runs.
    fn error_among(&mut self, input: &ProxyInput, mut failed: Vec<StepIndex>) -> Option<Found> {
        let run = &*self.run;
        let present = run.occasion(self.workflow, input.parent.as_deref());
        // Only the errors of earlier executions are replayed. If the request failed in this one, the client is
        // retrying it, and should reach the provider.
        failed.retain(|step| run.request_of(*step).is_some_and(|it| it.asked != present));
        // An error may have a stand-in but no note yet. If the stand-in still runs, its end decides which path the
        // replay takes. If it was answered after the workflow had stopped, or under an earlier release, the note is
        // written now.
        let mut unnoted = Vec::new();
        for step in &failed {
            let followed = self.followed_error(&input.parent, *step);
            let stand_in = followed.is_none().then(|| run.stand_in_of(*step));
            match stand_in.flatten().and_then(|it| run.status_of(it)) {
                Some(StepStatus::Running) => return None,
                Some(_) => unnoted.extend(run.error_to_follow(*step, true)),
                None => {}
            }
        }
        self.note_followed(unnoted, true);
        Some(self.next_error(input, &failed))
    }

    /// Chooses the first of these followed errors that the caller has not yet got as often as it did originally. A
    /// client retries a few times before it falls back, and each of those tries needs the error.
    fn next_error(&self, input: &ProxyInput, steps: &[StepIndex]) -> Found {
        let error = |step: StepIndex| self.followed_error(&input.parent, step);
        let has_tries_left = |step: &&StepIndex| {
            error(**step).is_some_and(|it| self.replayed_tries(input, **step) < it.tries)
        };
        // A client may try more often than it did, for example because it has no long `Retry-After` to give up on.
        let is_retried =
            |step: &&StepIndex| input.is_retry && error(**step).is_some_and(|it| it.has_stand_in);
        let claims = self.run.live.requests.claims.get(&self.workflow);
        match (steps.iter().find(has_tries_left)).or_else(|| steps.iter().find(is_retried)) {
            // The counts of replayed errors are only in memory, and were lost if the run was reloaded.
            Some(_) if !claims.is_some_and(|claims| claims.is_complete) => Found::PerhapsUsed,
            Some(step) => Found::Error(*step),
            None => Found::Nothing,
        }
    }

    fn followed_error(&self, caller: &Caller, step: StepIndex) -> Option<&FollowedError> {
        let errors = self.run.provider_errors(self.workflow, caller)?;
        Some(&errors.followed.get(&step)?.error)
    }

    /// Gives a request the followed error of this call.
    pub(super) fn replay_error(&mut self, input: &ProxyInput, step: StepIndex) -> ProxyAnswer {
        self.note_activity();
        self.with_claims(input, |_, claims, _| {
            *claims.replayed_errors.entry(step).or_default() += 1
        });
        // No event has that count, so the actor must stay in memory.
        if let Some(claims) = self.claims() {
            claims.is_needed = true;
        }
        let found = self
            .proxied_call(step)
            .zip(self.followed_error(&input.parent, step));
        found.map_or(ENDED, |(call, error)| ProxyAnswer::Recorded {
            call,
            answer: ReplayedAnswer {
                response: error.response.clone(),
                is_broken_off: error.is_broken_off,
            }
            .to_released(),
        })
    }
}
