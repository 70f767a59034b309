//! Lets a model request take a recorded answer although a deployment has edited its prompt. This is the last rule of
//! matching.
//!
//! Suppose that an agent has had ten answers from its model and now waits for an approval, and a deployment fixes a
//! typo in its system prompt. In the replay, none of the ten requests equals its recorded one, and all would be paid
//! for again. So a request may take the answer that another code version got for the same *conversation*, which is the
//! request without its prompt.
//!
//! ```text
//!   one prompt fits ──> the edit is known, or a second is quiet ──> request_received with the match
//! ```
//!
//! The first match for an edit waits until the replay has been quiet for one second (`PROXY_QUIET`), since the
//! recorded request may still come.
//!
//! If the same messages occur with several prompts, recorded or new, they are a *panel*, like several judges of one
//! text. Nothing tells which answer belongs to which prompt, so none is reused. A judge that has already taken its own
//! answer does not count, so an unedited guardrail does not block the match for its agent.

use std::collections::HashSet;
use std::sync::Arc;

use super::Serving;
use super::edit::{Divided, Edit};
use super::matching::{Found, Keys};
use crate::event::{Event, RequestMatch};
use crate::ids::StepIndex;
use crate::limits::{PROXY_CANDIDATES, PROXY_QUIET};
use crate::proxy::{ProxyInput, RequestDigest, StoredAnswer};
use crate::run::Run;
use crate::run::state::proxy::{CallerClaims, Claims, RecordedRequest};
use crate::warning::WarningKind;

type Similar<'r> = (StepIndex, &'r RecordedRequest);

/// What the record has for a request with another prompt.
enum Fit {
    Call(StepIndex, Edit),
    /// Its conversation is recorded with several prompts.
    Panel,
    Nothing,
}

impl Run {
    /// Whether another code version recorded this call, so that the function's current attempt may take its answer for
    /// an edited prompt. That excludes calls from a failed attempt, and calls from before a fork or a retry that the
    /// function has not asked for since.
    pub(super) fn is_of_other_version(&self, workflow: StepIndex, step: StepIndex) -> bool {
        let found = self.record(workflow).zip(self.proxy(workflow));
        found.is_some_and(|(record, proxy)| {
            proxy.requests.get(&step).is_some_and(|request| {
                !request.is_of_failure
                    && !request.is_inherited
                    && !request.versions.contains(&record.versions.latest)
            })
        })
    }

    /// Whether the recorded answer of `step` calls a tool that the edit removed or changed; `None` while the answer is
    /// not available.
    fn needs_lost_tool(&self, step: StepIndex, new: &Divided<'_>, edit: &Edit) -> Option<bool> {
        if edit.lost_tools.is_empty() {
            return Some(false);
        }
        let answer = StoredAnswer::read(self.payload(self.recorded_answer(step)?)?);
        let called = answer.map(|answer| new.prompts.called(&new.digest.route, &answer));
        Some(called.is_none_or(|names| names.iter().any(|name| edit.lost_tools.contains(name))))
    }
}

impl Serving<'_, '_> {
    /// The claims of this execution of the function, which track the recorded answers that it has used.
    pub(super) fn claims(&mut self) -> Option<&mut Claims> {
        self.run.live.requests.claims.get_mut(&self.workflow)
    }

    /// The claims of the function or local call that sent this request.
    pub(super) fn claims_of(&self, input: &ProxyInput) -> Option<&CallerClaims> {
        let claims = self.run.live.requests.claims.get(&self.workflow)?;
        claims.callers.get(&input.parent)
    }

    /// Restarts the quiet period: the replay is making progress, so other requests may be about to come.
    pub(super) fn note_activity(&mut self) {
        let until = self.cx.now.after(PROXY_QUIET);
        if let Some(claims) = self.claims() {
            claims.quiet_at = Some(until);
        }
    }

    /// Records that a fork or a retried run asked for an inherited call, which counts as the run's own from now on.
    pub(super) fn adopt(&mut self, step: StepIndex, keys: &Keys) {
        let proxy = self.run.proxy(self.workflow);
        let request = proxy.and_then(|proxy| proxy.requests.get(&step));
        if request.is_some_and(|request| request.is_inherited) && !self.run.is_replay() {
            self.record_match(step, keys, 0);
        }
    }

    /// Records that the request with these keys gets the answer of `step`, so that later replays find it by its hash.
    /// `edit` is the hash of both prompts, or 0 for an adoption.
    fn record_match(&mut self, step: StepIndex, keys: &Keys, edit: u128) {
        let matched = RequestMatch {
            masked: keys.masked,
            times: keys.times.clone(),
            edit,
        };
        let event = Event::RequestReceived {
            id: keys.id,
            terms: None,
            matched: Some(Arc::new(matched)),
        };
        self.apply(self.run.about(step, event));
    }

    /// Finds the call for a request that no other rule has matched, and records the match; `None` if it has to wait.
    pub(super) fn find_edited(
        &mut self,
        input: &ProxyInput,
        digest: &RequestDigest,
        keys: &Keys,
        is_first: bool,
    ) -> Option<Found> {
        let (run, workflow) = (&*self.run, self.workflow);
        let is_other = |step: &StepIndex| run.is_of_other_version(workflow, *step);
        // Without an unused call of another version, there is nothing to take. Checking that first spares most
        // requests all the work below.
        let applies = !run.is_replay()
            && (self.claims_of(input)).is_some_and(|own| own.unused.iter().any(is_other));
        let new = applies.then(|| Divided::of(digest, keys)).flatten();
        // A request is noted even while it waits behind others, so that the first in the queue can see a panel.
        let Some(new) = new.filter(|new| self.is_only_prompt(input, new) && is_first) else {
            return Some(Found::Nothing);
        };
        let fit = self.edited_call(input, &new);
        // An answer that calls a tool which the edit has removed is of no use to the new code.
        let needs_lost_tool = match &fit {
            Fit::Call(step, edit) => self.run.needs_lost_tool(*step, &new, edit),
            Fit::Panel | Fit::Nothing => Some(false),
        };
        // The comparison may have needed a payload that is not in memory. Committing asks for it, and the request
        // waits.
        if !(self.run).commit(self.cx) {
            return None;
        }
        // An edit that has been matched before needs no quiet second, or each request of a long conversation would
        // wait.
        let is_known = match &fit {
            _ if needs_lost_tool? => return Some(Found::Nothing),
            Fit::Nothing => return Some(Found::Nothing),
            Fit::Call(_, edit) => self.run.proxy(workflow)?.edits.contains(&edit.hash),
            // The other judges may be about to take their own answers, which would leave only one prompt.
            Fit::Panel => false,
        };
        let now = self.cx.now;
        let claims = self.claims()?;
        if !claims.is_complete {
            return Some(Found::PerhapsUsed);
        } else if let Some(at) = claims.quiet_at.filter(|at| !is_known && *at > now) {
            let due = &mut self.run.live.requests.due;
            *due = Some(due.map_or(at, |other| other.min(at)));
            return None;
        }
        // It is still a panel after the quiet second. Mark the conversation, so that its requests go to the model.
        let Fit::Call(step, edit) = fit else {
            let own = claims.callers.get_mut(&input.parent)?;
            own.prompts.insert(new.conversation(), None);
            return Some(Found::Nothing);
        };
        self.claim_for_other(input, keys, step);
        self.record_match(step, keys, edit.hash);
        if !is_known {
            self.warn_of_edit(step, &edit.describe(digest));
        }
        Some(Found::Call(step))
    }

    /// Notes the prompt of a new request under its conversation. Returns whether all new requests with that
    /// conversation have had the same prompt so far.
    fn is_only_prompt(&mut self, input: &ProxyInput, new: &Divided<'_>) -> bool {
        let prompt = Some(new.keys.clocked.unwrap_or(new.keys.exact));
        let claims = self.claims();
        let Some(own) = claims.and_then(|claims| claims.callers.get_mut(&input.parent)) else {
            return false;
        };
        let before = own.prompts.len();
        let only = own.prompts.entry(new.conversation()).or_insert(prompt);
        // A second prompt turns the entry into `None` for good.
        only.take_if(|only| Some(*only) != prompt);
        let is_only = only.is_some();
        // Only a conversation that is seen for the first time restarts the quiet second. A waiting request comes
        // through here again and again, and would otherwise wait forever.
        if own.prompts.len() > before {
            self.note_activity();
        }
        is_only
    }

    /// The recorded calls that may have the conversation of a request: they have as many messages, and the same ones up
    /// to its first instruction message. Calls from before a fork or the retry of a failed run are left out, unless the
    /// function has asked for them since. Returns `None` if none of the calls has or is getting an answer.
    fn similar_calls(&self, input: &ProxyInput, new: &Divided<'_>) -> Option<Vec<Similar<'_>>> {
        let run = &*self.run;
        let (proxy, links) = (run.proxy(self.workflow)?, &new.keys.links);
        let calls = proxy.by_caller.get(&input.parent)?.iter();
        let calls = calls.filter_map(|step| Some((*step, proxy.requests.get(step)?)));
        let mut calls = Vec::from_iter(calls.filter(|(step, request)| {
            !request.is_inherited
                && request.messages() == links.len()
                && new.begins_like(run, *step)
        }));
        // Calls without an answer count too, since they may be judges of a panel. But those that come before the first
        // answer and are of another version are dropped: a later version has asked again in their place.
        let (first, answered) = *calls.iter().find(|(step, _)| run.can_answer(*step))?;
        calls.retain(|(step, it)| {
            *step >= first || it.versions.first() == answered.versions.first()
        });
        Some(calls)
    }

    /// Finds the oldest call whose answer the request may take, if all recorded calls with its conversation have the
    /// same prompt.
    fn edited_call(&self, input: &ProxyInput, new: &Divided<'_>) -> Fit {
        let run = &*self.run;
        let Some((own, mut calls)) = self.claims_of(input).zip(self.similar_calls(input, new))
        else {
            return Fit::Nothing;
        };
        let is_free = |step: StepIndex| {
            own.unused.contains(&step)
                && run.can_answer(step)
                && run.is_of_other_version(self.workflow, step)
                && !run.is_kept_from_others(step)
        };
        let free = calls.iter().filter(|(step, _)| is_free(*step));
        let occasions = Vec::from_iter(free.map(|(_, request)| request.asked));
        if occasions.is_empty() {
            return Fit::Nothing;
        }
        // A call that has answered its own request belongs to another judge, and is ignored if it was sent in the same
        // execution as the free calls. One from another execution may have replaced a free call, whose judge then has
        // its answer already, so it still counts toward a panel.
        calls.retain(|(step, request)| {
            let is_claimed = run.can_answer(*step)
                && !own.unused.contains(step)
                && !own.given_away.contains(&(request.terms.masked, *step));
            !is_claimed || occasions.iter().any(|asked| *asked != request.asked)
        });
        // Compare each distinct recorded request with the new one. Exactly one may differ from it only in its prompt;
        // a second one makes a panel. Comparisons are costly, so give up after too many that do not fit.
        let (mut fitting, mut unfit, mut oldest) = (None, HashSet::new(), None);
        for (step, recorded) in calls {
            let (request, terms) = (recorded.identity(), &recorded.terms);
            if unfit.contains(&request) {
                continue;
            }
            if fitting.as_ref().is_none_or(|(known, _)| *known != request) {
                match new.edit_of(run, step, terms) {
                    Some(edit) if fitting.is_none() => fitting = Some((request, edit)),
                    None if unfit.len() < PROXY_CANDIDATES => {
                        unfit.insert(request);
                        continue;
                    }
                    Some(_) => return Fit::Panel,
                    None => return Fit::Nothing,
                }
            }
            oldest = oldest.or(is_free(step).then_some(step));
        }
        let found = oldest.zip(fitting);
        found.map_or(Fit::Nothing, |(step, (_, edit))| Fit::Call(step, edit))
    }

    fn warn_of_edit(&mut self, step: StepIndex, difference: &str) {
        let message = format!(
            "a deployment changed {difference}. The run reused the answers to the old prompt, such as that of {}. If \
             they still fit, do nothing; otherwise start a new run",
            self.run.name_of(step)
        );
        let kind = WarningKind::ChangedPrompt;
        if let Some(warning) = self.run.warning(self.code, kind, &message) {
            self.apply(warning);
        }
    }
}
