//! A turn: a batch of commands becomes one batch of *records* (numbered events) and the effects that follow from it.
//!
//! ```text
//!   for each command: decide ──> absorb ──> settle (a run with nothing left to do ends)
//!   then once:        start what may start
//!   then:             leave out what is superfluous by now; timer, close
//! ```
//!
//! To *commit* a decision is to fold (*absorb*) its events into the run in memory. To *settle* is to advance the run
//! until nothing more follows without a command. The store's *marks* say that it may have lost events, as after a
//! restore, and a turn records new ones first.
//!
//! Steps start once per turn, after the last command: a run that is started and cancelled in the same turn starts
//! nothing.
//!
//! A turn has a bound: what follows of its commands may be decided in further turns ([`Turn::is_full`]).

use std::sync::Arc;

use super::durability::Durability;
use super::messages::{Decision, Effect, Rejected, Turn};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::limits::{Limits, UNCOUNTED_BYTES};
use crate::run::machine::context::Context;
use crate::run::{Command, Phase, Run, doubts, rewinds};
use crate::time::Timestamp;

impl Run {
    /// Decides and applies `commands` in order, starts what may start, and numbers what came of it. Each command has
    /// the name of the person or client that it comes from, if it has one, and the events that are decided on the
    /// command alone get that name. Returns the verdict on each; a refused command changes nothing.
    ///
    /// The run is then ahead of the store: the records are to be appended in order, and nothing of
    /// them may leave the node before they are durable ([`Run::saved`]). When that fails, this value
    /// is to be dropped.
    #[doc(hidden)]
    pub fn take_turn(
        &mut self,
        commands: impl IntoIterator<Item = (Option<Arc<str>>, Command)>,
        now: Timestamp,
        limits: &Limits,
    ) -> (Turn, Vec<Result<(), Rejected>>) {
        let mut cx = Context::new(now, limits);
        let timer = self.next_timer(now);
        rewinds::follow_marks(self, &mut cx);
        let mut verdicts = Vec::new();
        for (by, command) in commands {
            verdicts.push(self.take(&mut cx, by.as_ref(), command));
        }
        self.do_what_is_due(&mut cx);
        self.end_turn(&mut cx, timer);
        (cx.turn, verdicts)
    }

    /// Ends what is overdue and starts what is ready, until nothing more can happen at this time.
    fn do_what_is_due(&mut self, cx: &mut Context<'_>) {
        if self.delayed_until().is_some_and(|until| until <= cx.now) {
            self.end_delay(cx);
            self.commit(cx);
            self.settle(cx);
        }
        loop {
            self.end_overdue(cx);
            if !self.live.requests.waiting.is_empty() {
                self.serve_waiting(cx);
                self.settle(cx);
            }
            self.start_ready(cx);
            let outdated = self.outdated_holds(&cx.turn);
            if !outdated.is_empty() {
                cx.decision.events.extend(outdated);
                if self.commit(cx) && !self.must_pause(&cx.turn) {
                    continue;
                }
            }
            if self.mode().skips_time() && !self.must_pause(&cx.turn) && self.skip_idle_time(cx) {
                continue;
            }
            // A wait may have begun just now whose time is over already.
            let next = self.next_deadline();
            if self.must_pause(&cx.turn) || next.is_none_or(|until| until > cx.now) {
                break;
            }
        }
    }

    /// Adds the effects and answers that follow from the turn as a whole. `timer` is the one that was set before it.
    fn end_turn(&mut self, cx: &mut Context<'_>, timer: Option<Timestamp>) {
        if self.facts.workflows.is_used() && cx.limits.parallel_steps > 0 && self.may_begin_work() {
            self.look_for_messages(cx);
        }
        self.order_children(cx);
        // The next turn continues when this one is on disk, so that no batch grows without end.
        cx.turn.eager |= cx.turn.is_full();
        self.revise(cx, timer);
        self.answer_functions(cx);
        self.end_claims(cx);
        self.close_ended(cx);
        #[cfg(test)]
        crate::run::tests::journals::add(&cx.turn);
    }

    /// Handles every deadline that has passed, of a budget or of a step that has no call running on this node.
    fn end_overdue(&mut self, cx: &mut Context<'_>) {
        while let Some(due) = self.next_deadline()
            && due <= cx.now
            && !self.must_pause(&cx.turn)
        {
            match self.first_deadline().filter(|(until, _)| *until == due) {
                Some((_, step)) => self.time_is_over(cx, step),
                None => self.run_out_of_time(cx, self.time_limit().and_then(|(_, owner)| owner)),
            }
            self.commit(cx);
            self.settle(cx);
        }
    }

    /// Whether what follows from the run's state must wait for the next turn.
    pub(in crate::run) fn must_pause(&self, turn: &Turn) -> bool {
        turn.is_full() || self.live.payloads.is_loading()
    }

    /// Decides and applies one command.
    fn take(
        &mut self,
        cx: &mut Context<'_>,
        by: Option<&Arc<str>>,
        command: Command,
    ) -> Result<(), Rejected> {
        let mut proxied = None;
        if let Some((step, outcome)) = self.proxied_report(&command) {
            self.remember_response(step, outcome);
            proxied = Some(step);
        }
        self.dispatch(cx, command)?;
        if by.is_some() {
            cx.attribute_to(by);
        }
        let is_committed = self.commit(cx);
        // Only the end that an abort decides may leave undos and children behind.
        self.live.is_aborting = false;
        if !is_committed {
            return Err(Rejected::NotLoaded);
        }
        rewinds::follow_marks(self, cx);
        if let Some(step) = proxied {
            self.after_proxied(cx, step);
        }
        self.settle(cx);
        Ok(())
    }

    /// Removes the effects that the turn as a whole made unnecessary: a request for a plan that is repeated or already
    /// answered, and timers that are no longer the next one. Sets the next timer if it changed, or if a command asked
    /// for it again.
    fn revise(&self, cx: &mut Context<'_>, before: Option<Timestamp>) {
        // A delayed run asks for its plan only when it is due.
        let mut answered =
            self.plan.is_some() || self.phase != Phase::Pending || self.was_never_due();
        let mut gone = false;
        cx.turn.effects.retain(|effect| match effect {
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
        if let Some(at) = self.next_timer(cx.now)
            && at > cx.now
            && (gone || before != Some(at))
        {
            cx.turn.effects.push(Effect::SetTimer { at });
        }
    }

    /// The earliest timer that is not due yet. A call that is due only waits for a free slot, which the report of
    /// another call will bring.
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
    fn close_ended(&self, cx: &mut Context<'_>) {
        let closing = cx.turn.effects.contains(&Effect::Close);
        cx.turn.effects.retain(|effect| *effect != Effect::Close);
        let ended = cx
            .turn
            .records
            .iter()
            .any(|record| record.event.is_terminal());
        if (closing || ended) && self.status().is_ended() {
            cx.turn.effects.push(Effect::Close);
        }
    }

    /// Turns what was decided into records of the turn and leaves the decision empty. Returns false if it was
    /// decided without a payload that it needs: then the turn asks for that instead.
    pub(in crate::run) fn commit(&mut self, cx: &mut Context<'_>) -> bool {
        let was_loading = self.live.payloads.is_loading();
        let missing = self.take_missing();
        if !missing.is_empty() {
            cx.decision = Decision::default();
            // One request at a time: this decision is made again, and asks again.
            cx.turn
                .effects
                .extend((!was_loading).then_some(Effect::Load(missing)));
            return false;
        }
        self.record_untaken(cx);
        if self.facts.calls.doubts.is_used() {
            // Every way for an attempt to fail passes here, so none can fail a call that belongs in doubt.
            doubts::intercept_failures(self, cx);
        }
        if self.live.noticed.get().is_some() {
            self.record_noticed(cx);
        }
        for fact in cx.decision.events.drain(..) {
            let mut record = fact.record(self.seq.next(), cx.now);
            self.defer_end(&mut record.event);
            if let Event::StepStarted { input } = &record.event
                && input.size() > UNCOUNTED_BYTES
            {
                cx.turn.input_bytes += input.size();
            }
            self.shorten_start(&mut record);
            let inline_bytes = self.inline_bytes(&record, cx.limits);
            self.live.payloads.set_apart(&mut record, inline_bytes);
            // What is decided on a state always fits it; the tests hold this for every event.
            debug_assert_eq!(self.check(&record, &record.event.unpack()), Ok(()));
            match self.durability(&record) {
                Durability::Eager => cx.turn.eager = true,
                Durability::BeforeEffects => self.live.unsaved = record.seq,
                Durability::Lazy => {}
            }
            if self.live.makes_spans {
                cx.turn
                    .spans
                    .extend(self.span_ended_by(&record, &cx.turn.records));
            }
            self.absorb(&record);
            cx.turn.records.push(record);
        }
        if matches!(cx.decision.effects.last(), Some(Effect::Recall(..))) {
            self.live.payloads.pause();
        }
        cx.turn.effects.append(&mut cx.decision.effects);
        true
    }
}
