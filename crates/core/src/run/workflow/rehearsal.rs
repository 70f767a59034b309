//! A *rehearsal* predicts what deploying new code would do to an open run (the *source*). A replay run executes one of
//! the source's functions with the new code, against a throwaway copy of the source.
//!
//! ```text
//!   replay worker ── entries, requests ──> the replay ──> a copy of the source ── events, effects ──> dropped
//!                 <──────── answers ────── (one step) <──┘
//! ```
//!
//! The copy is in memory only. It decides the function's entries and model requests with the same code as any run, so
//! the guard and the matching behave as in a deployment. It takes no turns, so nothing in it starts, ends or times out.
//! When the function gets no further, [`forecast`] reads the verdict from the copy, and the replay completes with it.
//!
//! A suspended function runs again when its approval has ended, so the copy's guard treats open approvals as granted.
//! The function is not told that, and still stops at them.
//!
//! Architecture Invariant: of what the copy decides, only the answers leave this module.
//!
//! An *entry* is a function's message to the node with its calls and results, and an *answer* is the reply. The *guard*
//! is the check that stops a changed function for a person before it repeats an effect.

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

    /// Whether this entry begins a run of the function, so that it needs [`Run::rehearse_on`] first.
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

    /// The references whose payloads the copy needs for a request that waits.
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

    /// Lets the copy decide an entry.
    pub(super) fn rehearse_entry(&mut self, cx: &mut Context<'_>, input: &ReceivedEntry) {
        let (entry, is_over) = (&input.entry, self.over_reason(input.step, input.attempt));
        cx.turn.eager = true;
        if let Some(reason) =
            is_over.or((self.phase != Phase::Running).then_some(OverReason::Stale))
        {
            return cx.turn.answers.push(Answer::over(reason));
        }
        self.live
            .rehearsal
            .take_if(|own| own.began_with.0 != input.attempt);
        let mut own = self.live.rehearsal.take();
        let decided = match (own.as_deref_mut(), entry.after.0, &entry.rehearsal) {
            (None, 0, None) if entry.n > 1 => Err(concluded(&Forecast::new(
                Verdict::CannotTell,
                "the SDK of the new code does not know rehearsals; upgrade it",
            ))),
            (_, 0, None) => Ok(Answer {
                rehearsal: true,
                more: true,
                ..Answer::default()
            }),
            // The source could not be read.
            (None, 0, Some(_)) => Ok(Answer::later()),
            // The copy was lost with an actor, so the function starts over.
            (None, ..) => Err(Outcome::Released),
            (Some(own), ..) => {
                own.copy.live.catalog = self.live.catalog.clone();
                let function = self.rehearsed().map(|(step, _)| step.as_str());
                let answer = own.take_entry(cx, function.unwrap_or_default(), input);
                own.forecast
                    .as_ref()
                    .map_or(Ok(answer), |it| Err(concluded(it)))
            }
        };
        self.live.rehearsal = own;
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
        let (own, ended) = (
            self.live.rehearsal.take(),
            ProxyAnswer::Refused(Refusal::Ended),
        );
        let open = own.iter().flat_map(|own| own.open_requests());
        cx.turn
            .proxied
            .extend(open.map(|ticket| (ticket, ended.clone())));
        self.reported(cx, code, outcome, 0);
        self.commit(cx);
    }

    /// Lets the copy decide a request to a model. One that the record does not answer gets no answer.
    pub(super) fn rehearse_request(&mut self, cx: &mut Context<'_>, input: &ProxyInput) {
        let is_running = self.over_reason(input.step, input.attempt).is_none();
        let own = self.live.rehearsal.as_deref_mut();
        let own = own.filter(|own| is_running && own.began_with.0 == input.attempt);
        // A request without a digest would be forwarded to the provider.
        let Some((own, code)) = own
            .and_then(|own| own.code.map(|code| (own, code)))
            .filter(|_| input.digest.is_some())
        else {
            let answer = ProxyAnswer::Refused(Refusal::Ended);
            return cx.turn.proxied.push((input.ticket, answer));
        };
        own.requested_at = cx.now;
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

fn concluded(forecast: &Forecast) -> Outcome {
    Outcome::Completed(Json::from_value(&serde_json::json!(forecast)))
}

/// The limits for a copy, which stores no payloads. With `places` at 0, a new request waits instead of starting a call.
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
        let (entry, closed) = (&input.entry, in_copy(cx.limits, 0));
        let answer = self.decide(code, input.clone(), cx.now, &closed);
        if answer.status == AnswerStatus::Diverges {
            self.doubted = Some(input.clone());
        } else if !entry.calls.is_empty() {
            self.doubted = None;
        }
        self.serve(cx, None, &closed);
        let is_idle = entry.rehearsal.as_ref().and_then(|it| it.idle);
        let is_idle = is_idle.or(entry.suspend.then_some(true));
        // A request may only be waiting for its match.
        let has_settled = cx.now.since(self.requested_at) >= limits::REHEARSAL_SETTLING;
        let is_stuck = match self.open_requests().next() {
            Some(_) => is_idle.is_some() && has_settled,
            None => is_idle == Some(true) && answer.record.is_empty(),
        };
        if is_stuck
            || answer.status == AnswerStatus::Over
            || self.copy.forecast_of_hold(code).is_some()
        {
            if let Some(mut doubted) = self.doubted.take() {
                (doubted.entry.n, doubted.entry.tentative) = (entry.n, false);
                doubted.entry.unreached.clone_from(&entry.unreached);
                self.decide(code, doubted, cx.now, &closed);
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

    /// Decides the waiting requests again, and then `new`. Each is treated as first in the queue, since those before it
    /// may wait forever.
    fn serve(&mut self, cx: &mut Context<'_>, new: Option<ProxyInput>, limits: &Limits) {
        let copy = &mut self.copy;
        let mut in_copy = Context::new(cx.now, limits);
        let mut left = std::mem::take(&mut copy.live.requests.waiting);
        let requests = Vec::from_iter(left.values_mut().flat_map(std::mem::take));
        for request in requests.into_iter().chain(new) {
            copy.take_proxied(&mut in_copy, &request);
            for (code, waiting) in std::mem::take(&mut copy.live.requests.waiting) {
                left.entry(code).or_default().extend(waiting);
            }
        }
        left.retain(|_, waiting| !waiting.is_empty());
        copy.live.requests.waiting = left;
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
    /// Lets the sender of an entry run a function of this copy from the top, whatever the function is waiting for.
    fn begin_rehearsal(
        &mut self,
        function: &str,
        input: &ReceivedEntry,
        now: Timestamp,
    ) -> Result<StepIndex, Box<Forecast>> {
        let unable = |reason: &str| Box::new(Forecast::new(Verdict::CannotTell, reason));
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
        (
            self.facts.queuing.open_claims,
            self.facts.queuing.needs_turn,
        ) = (0, false);
        self.facts.queuing.end_delay();
        let mut facts = Vec::from_iter(self.is_paused().then(|| Event::RunResumed.into()));
        // An attempt that runs goes on, so that its local calls do not end without an outcome.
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
