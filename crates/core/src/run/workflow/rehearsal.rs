//! Runs a *rehearsal*, which predicts what deploying new code would do to an open run without touching that run.
//!
//! Before a deployment, a user wants to know whether a run that waits for an approval will continue under the new
//! code, or be held for a person. To find out, a separate one-step run (the *replay*) has a worker with the new code
//! execute the function. The replay passes that function's entries (its messages to the node) and model requests on to
//! a throwaway copy of the open run (the *source*), and passes the copy's answers back.
//!
//! ```text
//!   replay worker ── entries, requests ──> the replay ──> a copy of the source ── events, effects ──> dropped
//!                 <──────── answers ────── (one step) <──┘
//! ```
//!
//! The copy is in memory only. It decides the function's entries and model requests with the same code as any run, so
//! the guard against repeated effects and the matching of requests behave as in a deployment. But the machine's loop
//! never runs on it, so nothing in it starts, ends or times out, and the function soon gets no further. [`forecast`]
//! then reads the verdict from the copy, and the replay completes with it.
//!
//! In a real deployment, a suspended function runs again only when its approval has ended, so the copy's guard treats
//! open approvals as granted. The function is not told that, and still stops at them.
//!
//! Architecture Invariant: of what the copy decides, only the answers leave this module.

mod forecast;
mod functions;
pub(super) mod state;

use std::sync::Arc;

use self::state::Rehearsal;
use crate::event::Event;
use crate::ids::{Address, StepIndex};
use crate::json::Json;
use crate::limits::{self, Limits};
use crate::payload::Payload;
use crate::proxy::{ProxyAnswer, ProxyInput, Refusal};
use crate::replay::rehearsal::{Forecast, Verdict};
use crate::run::machine::context::Context;
use crate::run::{Effect, Outcome, Phase, Run, StepStatus};
use crate::time::Timestamp;
use crate::workflow::{
    Answer, AnswerStatus, OverReason, RaisedKind, ReceivedEntry, Rehearsing, ReplayMode,
};

impl Run {
    /// The function that this replay rehearses: its address in the source, and its key there.
    pub fn rehearsed(&self) -> Option<&(Address, Arc<str>)> {
        self.facts.replay.as_ref()?.rehearsed()
    }

    /// Whether this entry starts the function from the top, so that it needs a fresh copy from [`Run::rehearse_on`]
    /// first.
    #[doc(hidden)]
    pub fn begins_a_rehearsal(&self, input: &ReceivedEntry) -> bool {
        let own = self.live.rehearsal.as_ref();
        self.rehearsed().is_some()
            && input.entry.after.0 == 0
            && input.entry.rehearsal.is_some()
            && self.over_reason(input.step, input.attempt).is_none()
            && own.is_none_or(|own| own.began_with < (input.attempt, input.entry.n))
    }

    /// Gives the replay a copy of the source's current state. `misfit` says why the new code's schema refuses the
    /// input.
    #[doc(hidden)]
    pub fn rehearse_on(&mut self, input: &ReceivedEntry, source: Self, misfit: Option<String>) {
        let unfit = |misfit| {
            let reason = format!("the new code does not accept the input of the run: {misfit}");
            Forecast::new(Verdict::CannotStart, reason)
        };
        self.live.rehearsal = Some(Box::new(Rehearsal {
            began_with: (input.attempt, input.entry.n),
            forecast: misfit.map(unfit),
            recorded_steps: source.steps.len(),
            copy: source,
            code: None,
            doubted: None,
            joined: Vec::new(),
            missing: Vec::new(),
            requested_at: Timestamp(0),
        }));
    }

    /// Ends the rehearsal that just began with `CannotStart`, because the new code lacks something that the source
    /// needs.
    pub fn lack_in_rehearsal(&mut self, reason: String) {
        if let Some(own) = &mut self.live.rehearsal {
            (own.forecast).get_or_insert_with(|| Forecast::new(Verdict::CannotStart, reason));
        }
    }

    /// The references of the payloads that the copy needs before it can match a waiting model request.
    pub fn missing_in_source(&self) -> &[Json] {
        self.live.rehearsal.as_ref().map_or(&[], |own| &own.missing)
    }

    /// Gives the copy the payloads that `missing_in_source` listed.
    pub fn lend_to_source(&mut self, payloads: Vec<Payload>) {
        if let Some(own) = &mut self.live.rehearsal {
            own.missing.clear();
            own.copy.lend(payloads);
        }
    }

    /// Lets the copy decide an entry, and answers the function. If that yields the verdict, the replay ends with it.
    pub(super) fn rehearse_entry(&mut self, cx: &mut Context<'_>, input: &ReceivedEntry) {
        let entry = &input.entry;
        let is_over = self.over_reason(input.step, input.attempt);
        cx.turn.eager = true;
        if let Some(reason) =
            is_over.or((self.phase != Phase::Running).then_some(OverReason::Stale))
        {
            return cx.turn.answers.push(Answer::over(reason));
        }
        // A copy that an earlier attempt has worked on is of no use to this one.
        self.live
            .rehearsal
            .take_if(|rehearsal| rehearsal.began_with.0 != input.attempt);
        let mut rehearsal = self.live.rehearsal.take();
        // `Ok` is an answer with which the function goes on, and `Err` is the outcome that ends its attempt. `after`
        // is 0 until the function has read something of its record.
        let decided = match (rehearsal.as_deref_mut(), entry.after.0, &entry.rehearsal) {
            // The SDK was asked for its declaration (see the next arm), and has sent another entry without it.
            (None, 0, None) if entry.n > 1 => Err(concluded(&Forecast::new(
                Verdict::CannotTell,
                "the SDK of the new code does not know rehearsals; upgrade it",
            ))),
            // The node only knows the declaration of the old code, so the first answer asks for the new one.
            (_, 0, None) => Ok(Answer {
                rehearsal: true,
                more: true,
                ..Answer::default()
            }),
            // The declaration is here, but the source could not be read, so there is no copy yet.
            (None, 0, Some(_)) => Ok(Answer::later()),
            // The copy was lost with an actor, so the function starts over.
            (None, ..) => Err(Outcome::Released),
            (Some(rehearsal), ..) => {
                rehearsal.copy.live.catalog = self.live.catalog.clone();
                let function = self.rehearsed().map(|(step, _)| step.as_str());
                let answer = rehearsal.take_entry(cx, function.unwrap_or_default(), input);
                rehearsal
                    .forecast
                    .as_ref()
                    .map_or(Ok(answer), |it| Err(concluded(it)))
            }
        };
        self.live.rehearsal = rehearsal;
        match decided {
            Ok(answer) => {
                cx.turn.answers.push(answer);
            }
            Err(outcome) => {
                self.end_rehearsal(cx, input.step, outcome);
                cx.turn.answers.push(Answer::over(OverReason::Ended));
            }
        }
    }

    /// Ends the attempt of the replay's own function, and drops the copy.
    fn end_rehearsal(&mut self, cx: &mut Context<'_>, code: StepIndex, outcome: Outcome) {
        let rehearsal = self.live.rehearsal.take();
        let ended = ProxyAnswer::Refused(Refusal::Ended);
        // The clients of the unanswered model requests are still waiting, and must be released.
        let open = rehearsal
            .iter()
            .flat_map(|rehearsal| rehearsal.open_requests());
        cx.turn
            .proxied
            .extend(open.map(|ticket| (ticket, ended.clone())));
        self.reported(cx, code, outcome, 0);
        self.commit(cx);
    }

    /// Lets the copy decide a request to a model. If the record has no answer for it, the request waits until the
    /// rehearsal ends.
    pub(super) fn rehearse_request(&mut self, cx: &mut Context<'_>, input: &ProxyInput) {
        let is_running = self.over_reason(input.step, input.attempt).is_none();
        let own = self.live.rehearsal.as_deref_mut();
        let own = own.filter(|own| is_running && own.began_with.0 == input.attempt);
        // A request without a digest, such as a token count, would be forwarded to the provider.
        let Some((own, code)) = own
            .and_then(|own| own.code.map(|code| (own, code)))
            .filter(|_| input.digest.is_some())
        else {
            let answer = ProxyAnswer::Refused(Refusal::Ended);
            return cx.turn.proxied.push((input.ticket, answer));
        };
        own.requested_at = cx.now;
        // The function has another step and attempt number in the copy than in the replay.
        let request = ProxyInput {
            step: code,
            attempt: own.copy.last_attempt(code),
            ..input.clone()
        };
        own.serve(cx, Some(request), &in_copy(cx.limits, 0));
        if let Some(held) = own.copy.forecast_of_hold(code) {
            self.end_rehearsal(cx, input.step, concluded(&held));
        }
    }
}

/// The outcome with which the replay's step completes. Its output is the forecast.
fn concluded(forecast: &Forecast) -> Outcome {
    Outcome::Completed(Json::from_value(&serde_json::json!(forecast)))
}

/// The limits for a copy, which stores no payloads and may run `places` calls at once. With 0, a new model request
/// waits instead of starting a call.
fn in_copy(limits: &Limits, places: usize) -> Limits {
    Limits {
        inline_bytes: usize::MAX,
        parallel_steps: places,
        ..limits.clone()
    }
}

impl Rehearsal {
    /// The tickets of the requests that have no answer.
    fn open_requests(&self) -> impl Iterator<Item = u64> {
        let waiting = self.copy.live.requests.waiting.values().flatten();
        waiting
            .map(|request| request.ticket)
            .chain(self.joined.iter().copied())
    }

    /// Passes an entry to the copy, and sets `forecast` if the function has got as far as it can. `function` is the
    /// function's address in the source.
    fn take_entry(
        &mut self,
        cx: &mut Context<'_>,
        function: &str,
        input: &ReceivedEntry,
    ) -> Answer {
        if self.code.is_none() && self.forecast.is_none() {
            match self.copy.begin_rehearsal(function, input, cx.now) {
                Ok(code) => self.code = Some(code),
                Err(forecast) => self.forecast = Some(*forecast),
            }
        }
        let Some(code) = self.code else {
            return Answer::default();
        };
        let entry = &input.entry;
        let no_new_calls = in_copy(cx.limits, 0);
        let answer = self.decide(code, input.clone(), cx.now, &no_new_calls);
        // The guard objects to a tentative entry, but does not hold the function yet, since another branch may still
        // make the missing call. Save the entry in case none does.
        if answer.status == AnswerStatus::Diverges {
            self.doubted = Some(input.clone());
        } else if !entry.calls.is_empty() {
            self.doubted = None;
        }
        // No timer fires in the copy, so the waiting model requests are decided again with each entry.
        self.serve(cx, None, &no_new_calls);
        let is_idle = entry.rehearsal.as_ref().and_then(|it| it.idle);
        let is_idle = is_idle.or(entry.suspend.then_some(true));
        // An unanswered request does not prove that the function is stuck: a request with an edited prompt waits for a
        // second before it takes a recorded answer.
        let has_settled = cx.now.since(self.requested_at) >= limits::REHEARSAL_SETTLING;
        // The SDK sets `idle` once the function has been quiet for a second. With an open request, that is enough.
        // Otherwise the function must wait only for its calls, and this answer must bring it nothing new.
        let is_stuck = match self.open_requests().next() {
            Some(_) => is_idle.is_some() && has_settled,
            None => is_idle == Some(true) && answer.record.is_empty(),
        };
        if is_stuck
            || answer.status == AnswerStatus::Over
            || self.copy.forecast_of_hold(code).is_some()
        {
            // No branch has resolved the guard's objection. Repeat that entry as a final one, as the SDK would in a
            // deployment, so that the copy records the hold.
            if let Some(mut doubted) = self.doubted.take() {
                (doubted.entry.n, doubted.entry.tentative) = (entry.n, false);
                doubted.entry.unreached.clone_from(&entry.unreached);
                self.decide(code, doubted, cx.now, &no_new_calls);
            }
            // The waiting requests become calls of the copy, which notes how they differ from recorded ones.
            self.serve(cx, None, &in_copy(cx.limits, usize::MAX));
            self.forecast = Some(
                self.copy
                    .forecast(code, self.recorded_steps, &entry.unreached),
            );
        }
        answer
    }

    /// Lets the copy decide an entry, and returns its answer. A local call may start only if it has recorded calls
    /// inside and is declared with `replay="enter"`.
    fn decide(
        &mut self,
        code: StepIndex,
        mut input: ReceivedEntry,
        now: Timestamp,
        limits: &Limits,
    ) -> Answer {
        let copy = &mut self.copy;
        let mut in_copy = Context::new(now, limits);
        // Address the entry to the function in the copy. It must not suspend there, which would end its attempt.
        (input.step, input.attempt, input.entry.suspend) = (code, copy.last_attempt(code), false);
        // In a real deployment, further attempts would only raise the same error.
        if let Some(error) = input.entry.end.as_mut().and_then(|end| end.error.as_mut()) {
            error.kind = RaisedKind::Permanent;
        }
        copy.take_entry(&mut in_copy, &input);
        copy.answer_functions(&mut in_copy);
        let mut answer = in_copy.turn.answers.pop().unwrap_or_default();
        let is_entered = |id: &Arc<str>| {
            let options = input
                .entry
                .calls
                .iter()
                .find(|call| call.id == *id)
                .map(|call| call.read_options());
            options.is_some_and(|it| it.is_ok_and(|it| it.replay == Some(ReplayMode::Enter)))
                && copy
                    .record_around(code)
                    .is_some_and(|record| record.parents.contains(id))
        };
        answer.start.retain(|start| is_entered(&start.id));
        // The worker would log these warnings as if they came from a real run.
        (answer.warnings, answer.unrecorded_tools) = Default::default();
        answer
    }

    /// Decides the waiting model requests again, and then `new`.
    fn serve(&mut self, cx: &mut Context<'_>, new: Option<ProxyInput>, limits: &Limits) {
        let copy = &mut self.copy;
        let mut in_copy = Context::new(cx.now, limits);
        // Normally a request waits behind the earlier ones. Here those may wait forever, so the copy's queue is
        // emptied before each request, which then counts as the first.
        let mut still_waiting = std::mem::take(&mut copy.live.requests.waiting);
        let requests = Vec::from_iter(still_waiting.values_mut().flat_map(std::mem::take));
        for request in requests.into_iter().chain(new) {
            copy.take_proxied(&mut in_copy, &request);
            for (code, waiting) in std::mem::take(&mut copy.live.requests.waiting) {
                still_waiting.entry(code).or_default().extend(waiting);
            }
        }
        still_waiting.retain(|_, waiting| !waiting.is_empty());
        copy.live.requests.waiting = still_waiting;
        // Of the copy's effects, only the loading of payloads is passed on. While that goes on, the function does not
        // count as stuck.
        for effect in in_copy.turn.effects {
            if let Effect::Load(missing) = effect {
                self.missing = missing;
            }
        }
        if !self.missing.is_empty() {
            self.requested_at = cx.now;
        }
        for (ticket, answer) in in_copy.turn.proxied {
            self.requested_at = cx.now;
            // A call that runs in the copy never ends, and nothing may reach a provider. So these requests stay
            // unanswered.
            match answer {
                ProxyAnswer::Running(_) | ProxyAnswer::Allowed => self.joined.push(ticket),
                ProxyAnswer::Recorded { .. }
                | ProxyAnswer::UnknownKey
                | ProxyAnswer::Refused(_) => {
                    cx.turn.proxied.push((ticket, answer));
                }
            }
        }
    }
}

impl Run {
    /// Prepares this copy so that the sender of `input` runs the function at the address `function` from the top,
    /// whatever the function is waiting for. Returns the function's step, or the forecast if there is nothing to
    /// rehearse.
    fn begin_rehearsal(
        &mut self,
        function: &str,
        input: &ReceivedEntry,
        now: Timestamp,
    ) -> Result<StepIndex, Box<Forecast>> {
        let unable = |reason: &str| Box::new(Forecast::new(Verdict::CannotTell, reason));
        // If the function has not begun or will never run again, new code cannot conflict with its record, and the
        // default forecast says that the run continues. The exception is a fork, whose record may be still to come.
        let Some(code) = self.find(function) else {
            return Err(match self.facts.memory {
                Some(_) => unable("the fork has not taken its record over yet; try again"),
                None => Box::default(),
            });
        };
        let Some(workflow) = self.parent_of(code).filter(|step| self.runs_again(*step)) else {
            return Err(Box::default());
        };
        self.live.new_code = input
            .entry
            .rehearsal
            .as_ref()
            .map(|new| Box::new(Rehearsing::clone(new)));
        // Remove whatever would keep the source from working now: its queues, a delayed start and a pause.
        (
            self.facts.queuing.open_claims,
            self.facts.queuing.needs_turn,
        ) = (0, false);
        self.facts.queuing.end_delay();
        let mut facts = Vec::from_iter(self.is_paused().then(|| Event::RunResumed.into()));
        // If an attempt is running, take it over. Ending it would leave its local calls without an outcome.
        let mut attempt = self.last_attempt(code);
        if self.status_of(code) != Some(StepStatus::Running) {
            attempt = attempt.next();
            let input = Json::null();
            facts.push(Event::StepStarted { input }.of(code, attempt));
        }
        if let Some(record) = self.record_mut(workflow) {
            record.versions.end_attempt();
            if let Some(proxy) = &mut record.proxy {
                proxy.is_closed = false;
            }
        }
        // This gives the attempt the new code version, on which the rules for edited prompts and replaced results
        // depend.
        let taken = Event::StepTaken {
            until: now.after(limits::LONGEST_DURATION),
            worker: input.worker.clone(),
            lease: Some(input.lease.clone()),
            code_version: input.code_version.clone(),
        };
        for fact in facts.into_iter().chain([taken.of(code, attempt)]) {
            let applied = self.apply(&fact.record(self.seq.next(), now));
            applied.map_err(|_| unable("the function is about to start over; try again"))?;
        }
        Ok(code)
    }
}
