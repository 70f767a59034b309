//! A turn: a batch of inputs becomes one batch of records and the effects that follow from it.
//!
//! ```text
//!   for each input: decide ──> absorb ──> settle (a run with nothing left to do ends)
//!   then once:      start what may start
//!   then:           leave out what is superfluous by now; timer, close
//! ```
//!
//! Steps start once per turn, after the last input: a run that is started and cancelled in the same
//! turn starts nothing.
//!
//! A turn has a bound: what follows of its inputs may be decided in further turns ([`Turn::is_full`]).

use std::sync::Arc;

use super::durability::Durability;
use super::messages::{Decision, Effect, Input, Rejected, Submission, Turn};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::limits::{Limits, UNCOUNTED_BYTES};
use crate::plan::Plan;
use crate::run::{Phase, Run};
use crate::time::Timestamp;

/// What an input brings beside what is decided on it.
#[derive(Default)]
struct Aside {
    /// The compiled plan that the event brings.
    plan: Option<Arc<Plan>>,
    /// The run has a slot.
    slot: bool,
    /// The end of the run must not wait for undos and children.
    is_abort: bool,
}

impl Run {
    /// Decides and applies `inputs` in order, starts what may start, and numbers what came of it.
    /// The answers are those to the inputs, in order; a refused input changes nothing.
    ///
    /// The run is then ahead of the store: the records are to be appended in order, and nothing of
    /// them may leave the node before they are durable ([`Run::saved`]). When that fails, this value
    /// is to be dropped.
    pub fn turn(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        now: Timestamp,
        limits: &Limits,
    ) -> (Turn, Vec<Result<(), Rejected>>) {
        let inputs = inputs.into_iter().map(|input| (None, input));
        self.turn_by(inputs, now, limits)
    }

    /// As [`Run::turn`], with the name of the person or client that each input comes from, if it has one.
    /// The events that are decided on the input alone have that name.
    pub fn turn_by(
        &mut self,
        inputs: impl IntoIterator<Item = (Option<Arc<str>>, Input)>,
        now: Timestamp,
        limits: &Limits,
    ) -> (Turn, Vec<Result<(), Rejected>>) {
        let mut turn = Turn::default();
        let mut decision = Decision::default();
        let mut answers = Vec::new();
        let timer = self.next_timer(now);
        self.follow_rewinds(now, limits, &mut decision, &mut turn);
        for input in inputs {
            answers.push(self.take(input, now, limits, &mut decision, &mut turn));
        }
        if self.delayed_until().is_some_and(|until| until <= now) {
            self.end_delay(limits, &mut decision);
            self.commit(&mut decision, now, limits, &mut turn);
            self.settle(now, limits, &mut decision, &mut turn);
        }
        loop {
            self.end_overdue(now, limits, &mut decision, &mut turn);
            if !self.live.requests.waiting.is_empty() {
                self.serve_waiting(now, limits, &mut decision, &mut turn);
                self.settle(now, limits, &mut decision, &mut turn);
            }
            self.start_ready(now, limits, &mut decision, &mut turn);
            let outdated = self.outdated_holds(&turn);
            if !outdated.is_empty() {
                decision.events.extend(outdated);
                if self.commit(&mut decision, now, limits, &mut turn) && !self.must_pause(&turn) {
                    continue;
                }
            }
            if self.is_replay()
                && !self.must_pause(&turn)
                && self.skip_idle_time(now, limits, &mut decision, &mut turn)
            {
                continue;
            }
            // A wait may have begun just now whose time is over already.
            let next = self.next_deadline();
            if self.must_pause(&turn) || next.is_none_or(|until| until > now) {
                break;
            }
        }
        if self.facts.workflows.is_used() && limits.parallel_steps > 0 && self.may_begin_work() {
            self.look_for_messages(now, limits, &mut decision, &mut turn);
        }
        self.order_children(now, &mut turn);
        // The next turn continues when this one is on disk, so that no batch grows without end.
        turn.eager |= turn.is_full();
        self.revise(timer, now, &mut turn);
        self.answer_functions(&mut turn);
        self.end_claims(&mut turn);
        self.close_ended(&mut turn);
        #[cfg(test)]
        crate::run::tests::journals::add(&turn);
        (turn, answers)
    }

    /// Ends what has taken too long, and lets those continue whose time has come, of all steps for which no
    /// call runs here.
    fn end_overdue(
        &mut self,
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
        turn: &mut Turn,
    ) {
        while let Some(due) = self.next_deadline()
            && due <= now
            && !self.must_pause(turn)
        {
            match self.first_deadline().filter(|(until, _)| *until == due) {
                Some((_, step)) => self.time_is_over(step, now, limits, decision),
                None => self.run_out_of_time(
                    self.time_limit().and_then(|(_, owner)| owner),
                    now,
                    decision,
                ),
            }
            self.commit(decision, now, limits, turn);
            self.settle(now, limits, decision, turn);
        }
    }

    /// Whether what follows from the run's state must wait for the next turn.
    pub(in crate::run) fn must_pause(&self, turn: &Turn) -> bool {
        turn.is_full() || self.live.payloads.is_loading()
    }

    /// Decides and applies one input.
    fn take(
        &mut self,
        (by, mut input): (Option<Arc<str>>, Input),
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
        turn: &mut Turn,
    ) -> Result<(), Rejected> {
        if let Input::Loaded(payloads) = &mut input {
            self.live
                .payloads
                .loaded(std::mem::take(payloads), self.seq.next());
        }
        if let Input::Recalled(agent, messages) = &input {
            self.live.recalled.insert(*agent, messages.clone());
            self.live.payloads.loaded(Vec::new(), self.seq.next());
        }
        match &input {
            Input::Entry(entry) => self.take_entry(entry, now, limits, decision, turn),
            Input::Proxy(request) if self.rehearsed().is_some() => {
                self.rehearse_request(request, now, limits, turn)
            }
            Input::Proxy(request) => self.take_proxied(request, now, limits, decision, turn),
            Input::Gathered(step, attempt, found) => {
                self.gathered((*step, *attempt), found, now, limits, decision)
            }
            Input::Recovered { .. } => self.raise_all_news(),
            _ => self.note_child_input(&input, now),
        }
        let aside = self.prepare(&input)?;
        let proxied = self.note_proxied_report(&input);
        self.decide_into(input, now, limits, decision)?;
        if let Some(by) = by {
            for fact in &mut decision.events {
                fact.by = Some(Arc::clone(&by));
            }
        }
        if aside.plan.is_some() {
            self.live.attached = aside.plan;
        }
        self.live.slot |= aside.slot;
        self.live.is_aborting = aside.is_abort;
        let is_committed = self.commit(decision, now, limits, turn);
        self.live.is_aborting = false;
        if !is_committed {
            return Err(Rejected::NotLoaded);
        }
        self.follow_rewinds(now, limits, decision, turn);
        if let Some(step) = proxied {
            self.after_proxied(step, now, limits, decision, turn);
        }
        self.settle(now, limits, decision, turn);
        Ok(())
    }

    /// What of an input concerns the actor and not the state. A submitted plan that the caller did
    /// not compile is compiled here, before anything has changed.
    fn prepare(&self, input: &Input) -> Result<Aside, Rejected> {
        let mut aside = Aside::default();
        match input {
            Input::Submit(submission) if self.phase == Phase::Empty => {
                aside.plan = compiled(submission)?;
            }
            Input::Planned(Ok(plan)) => aside.plan = Some(Arc::clone(plan)),
            Input::Start | Input::Retry(_) => aside.slot = true,
            Input::Abort => aside.is_abort = true,
            Input::Submit(_)
            | Input::Admit(..)
            | Input::Open(_)
            | Input::AdmitTurn(..)
            | Input::Join(_)
            | Input::JoinEnded(..)
            | Input::Planned(Err(_))
            | Input::StepReported { .. }
            | Input::StepTaken { .. }
            | Input::VersionsServed(_)
            | Input::StepQueued { .. }
            | Input::CallQueued { .. }
            | Input::CallAdmitted { .. }
            | Input::Signal(_)
            | Input::Planning(_)
            | Input::Loaded(_)
            | Input::Recalled(..)
            | Input::Entry(_)
            | Input::Proxy(_)
            | Input::Warn(..)
            | Input::TimerFired
            | Input::Cancel
            | Input::Control(_)
            | Input::TryNow(_)
            | Input::TryAllNow
            | Input::SkipTimer
            | Input::Order(..)
            | Input::ChildReported(..)
            | Input::ChildChanged(_)
            | Input::Gathered(..)
            | Input::Recovered { .. }
            | Input::Poison(_) => {}
        }
        Ok(aside)
    }

    /// Takes out of the effects what the turn as a whole makes superfluous: a question that is asked
    /// twice or answered, a timer that is not the next one any more. The next one is set when it was
    /// not before, or when an input found the one that was set gone.
    fn revise(&self, before: Option<Timestamp>, now: Timestamp, turn: &mut Turn) {
        // A delayed run asks when it is due.
        let mut answered =
            self.plan.is_some() || self.phase != Phase::Pending || self.was_never_due();
        let mut gone = false;
        turn.effects.retain(|effect| match effect {
            Effect::MakePlan { .. } => !std::mem::replace(&mut answered, true),
            Effect::SetTimer { .. } => {
                gone = true;
                false
            }
            Effect::Load(_)
            | Effect::Recall(..)
            | Effect::OrderChild(..)
            | Effect::Gather(_)
            | Effect::StartStep(_)
            | Effect::AbortStep { .. }
            | Effect::Close => true,
        });
        if let Some(at) = self.next_timer(now)
            && at > now
            && (gone || before != Some(at))
        {
            turn.effects.push(Effect::SetTimer { at });
        }
    }

    /// The earliest timer that is not due yet; what is due only waits for a free place, and a report
    /// will bring that.
    fn next_timer(&self, now: Timestamp) -> Option<Timestamp> {
        let later = (Timestamp(now.0.saturating_add(1)), StepIndex(0));
        let next = self
            .facts
            .agenda
            .timers
            .range(later..)
            .next()
            .filter(|_| !self.is_paused())
            .into_iter();
        next.map(|(at, _)| *at)
            .chain(self.next_deadline())
            .chain(self.delayed_until())
            .chain(self.live.check_children_at)
            .chain(self.live.requests.due)
            .chain(self.next_looks().filter(|at| *at > now))
            .min()
    }

    /// Closes the run if it has ended. An end that a later input of the same turn took back does not count.
    fn close_ended(&self, turn: &mut Turn) {
        let closing = turn.effects.contains(&Effect::Close);
        turn.effects.retain(|effect| *effect != Effect::Close);
        let ended = turn.records.iter().any(|record| record.event.is_terminal());
        if (closing || ended) && self.status().is_ended() {
            turn.effects.push(Effect::Close);
        }
    }

    /// Turns what was decided into records of the turn and leaves the decision empty. Returns false if it was
    /// decided without a payload that it needs: then the turn asks for that instead.
    pub(in crate::run) fn commit(
        &mut self,
        decision: &mut Decision,
        now: Timestamp,
        limits: &Limits,
        turn: &mut Turn,
    ) -> bool {
        let was_loading = self.live.payloads.is_loading();
        let missing = self.take_missing();
        if !missing.is_empty() {
            *decision = Decision::default();
            // One request at a time: this decision is made again, and asks again.
            turn.effects
                .extend((!was_loading).then_some(Effect::Load(missing)));
            return false;
        }
        self.record_untaken(decision);
        if self.facts.calls.doubts.is_used() {
            self.raise_doubts(decision);
            self.doubt_timeouts(decision);
        }
        if self.live.noticed.get().is_some() {
            self.record_noticed(decision);
        }
        for fact in decision.events.drain(..) {
            let mut record = fact.record(self.seq.next(), now);
            self.defer_end(&mut record.event);
            if let Event::StepStarted { input } = &record.event
                && input.size() > UNCOUNTED_BYTES
            {
                turn.input_bytes += input.size();
            }
            self.shorten_start(&mut record);
            let inline_bytes = self.inline_bytes(&record, limits);
            self.live.payloads.set_apart(&mut record, inline_bytes);
            // What is decided on a state always fits it; the tests hold this for every event.
            debug_assert_eq!(self.check(&record), Ok(()));
            match self.durability(&record) {
                Durability::Eager => turn.eager = true,
                Durability::BeforeEffects => self.live.unsaved = record.seq,
                Durability::Lazy => {}
            }
            if self.live.makes_spans {
                turn.spans
                    .extend(self.span_ended_by(&record, &turn.records));
            }
            self.absorb(&record);
            turn.records.push(record);
        }
        if matches!(decision.effects.last(), Some(Effect::Recall(..))) {
            self.live.payloads.pause();
        }
        turn.effects.append(&mut decision.effects);
        true
    }
}

fn compiled(submission: &Submission) -> Result<Option<Arc<Plan>>, Rejected> {
    let given = submission.plan.clone();
    let Some(text) = &submission.accepted.plan else {
        return Ok(given);
    };
    if let Some(plan) = given.filter(|plan| plan.source == *text) {
        return Ok(Some(plan));
    }
    match Plan::load(text) {
        Ok(plan) => Ok(Some(Arc::new(plan))),
        Err(findings) => Err(Rejected::Plan { findings }),
    }
}
