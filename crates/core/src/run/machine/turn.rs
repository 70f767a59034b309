//! The entry point of the run machine. A *turn* takes a batch of commands, and returns one batch of numbered events
//! (*records*) with the effects that follow from them.
//!
//! ```text
//!   for each command: decide ──> absorb ──> settle (a run with nothing left to do ends)
//!   then once:        start what may start
//!   then:             leave out what is superfluous by now; timer, close
//! ```
//!
//! A decision only proposes events. `commit` numbers them and folds (*absorbs*) them into the run in memory, so that
//! the next decision sees them. `settle` then adds what follows by itself, such as the end of a group whose last step
//! has ended. Nothing is stored here; the caller does that with the result.
//!
//! Steps start once per turn, after the last command: a run that is started and cancelled in the same turn starts
//! nothing.
//!
//! The size of a turn is limited, so what follows from its commands may be left to further turns ([`Turn::is_full`]).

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
    /// Decides and applies `commands` in order, and then starts the steps that are ready. Returns the turn, and for
    /// each command whether it was accepted. A refused command changes nothing.
    ///
    /// A command may come with the name of the person or client that sent it. Its direct events get that name.
    ///
    /// The run in memory is then ahead of the store. The caller must append the records in order, and nothing of them
    /// may leave the node before they are durable ([`Run::saved`]). If the append fails, it must drop this `Run`.
    #[doc(hidden)]
    pub fn take_turn(
        &mut self,
        commands: impl IntoIterator<Item = (Option<Arc<str>>, Command)>,
        now: Timestamp,
        limits: &Limits,
    ) -> (Turn, Vec<Result<(), Rejected>>) {
        let mut cx = Context::new(now, limits);
        let timer_before = self.next_timer(now);
        // If the store has lost events, as after a restore, the run must record that first. Any other decision could
        // repeat a call that the lost events had already made.
        rewinds::follow_marks(self, &mut cx);
        let mut verdicts = Vec::new();
        for (by, command) in commands {
            verdicts.push(self.take(&mut cx, by.as_ref(), command));
        }
        self.do_what_is_due(&mut cx);
        self.end_turn(&mut cx, timer_before);
        (cx.turn, verdicts)
    }

    /// Ends what is overdue and starts what is ready, until nothing more can happen at this time.
    fn do_what_is_due(&mut self, cx: &mut Context<'_>) {
        if self.is_overdue(cx.now) {
            self.end_delay(cx);
            self.commit(cx);
            self.settle(cx);
        }
        loop {
            // Each stage can make more work due for the others, so they repeat until none has any.
            // Signals come first, so that one which is there wins against a wait with a timeout of zero.
            self.give_signals(cx);
            self.end_overdue(cx);
            // Proxied model requests that waited for a free slot or for room in a budget may be able to go now.
            if !self.live.requests.waiting.is_empty() {
                self.serve_waiting(cx);
                self.settle(cx);
            }
            self.start_ready(cx);
            // A workflow's function may wait for a person because of a question that has ended meanwhile. It runs
            // again.
            let outdated = self.outdated_holds(&cx.turn);
            if !outdated.is_empty() {
                cx.decision.events.extend(outdated);
                if self.commit(cx) && !self.must_pause(&cx.turn) {
                    continue;
                }
            }
            // A wait that has expired meanwhile leaves its signal to another function.
            if self.give_signals(cx) {
                continue;
            }
            // A replay in which every step waits jumps ahead instead of sleeping.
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

    /// Adds the effects and answers that follow from the turn as a whole. `timer_before` is the run's next timer as it
    /// was before the turn.
    fn end_turn(&mut self, cx: &mut Context<'_>, timer_before: Option<Timestamp>) {
        if self.facts.workflows.is_used() && cx.limits.parallel_steps > 0 && self.may_begin_work() {
            self.look_for_messages(cx);
        }
        self.order_children(cx);
        // A full turn must be on disk before the next one continues its work. Otherwise lazy turns could pile up into
        // a batch without bound.
        cx.turn.eager |= cx.turn.is_full();
        self.revise(cx, timer_before);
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
            // If the deadline is not that of a step, a time budget has run out.
            match self.first_deadline().filter(|(until, _)| *until == due) {
                Some((_, step)) => self.time_is_over(cx, step),
                None => self.run_out_of_time(cx, self.time_limit().and_then(|(_, owner)| owner)),
            }
            self.commit(cx);
            self.settle(cx);
        }
    }

    /// Whether further work must be left to a later turn, because this one is full or the run waits for payloads to
    /// load. This has nothing to do with a run that a user has paused.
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
        // Parts of a provider's response are in no event, so save them in memory before the command is consumed.
        let mut proxied = None;
        if let Some((step, outcome)) = self.proxied_report(&command) {
            self.remember_response(step, outcome);
            proxied = Some(step);
        }
        // A run is due at its time, even if it has not woken since. Its thread only forgets a message that ends earlier.
        let ends_run = matches!(
            command,
            Command::Cancel | Command::Abort | Command::Poison(_)
        );
        if ends_run && self.is_overdue(cx.now) {
            cx.note(Event::RunDue);
            self.commit(cx);
        }
        self.dispatch(cx, command)?;
        if by.is_some() {
            cx.attribute_to(by);
        }
        let is_committed = self.commit(cx);
        // An abort ends the run without waiting for undos and children. That exception must not outlast its own
        // commit.
        self.live.is_aborting = false;
        if !is_committed {
            return Err(Rejected::NotLoaded);
        }
        // An ended run records no rewinds. If this command has reopened it, it must catch up before it starts a call.
        rewinds::follow_marks(self, cx);
        doubts::record_learned(self, cx);
        if let Some(step) = proxied {
            self.after_proxied(cx, step);
        }
        self.settle(cx);
        Ok(())
    }

    /// Removes the effects that the turn as a whole made unnecessary: a request for a plan that is repeated or already
    /// answered, and timers that are no longer the next one. Sets the next timer if it changed, or if a command asked
    /// for it again.
    fn revise(&self, cx: &mut Context<'_>, timer_before: Option<Timestamp>) {
        // A delayed run asks for its plan only when it is due.
        let mut needs_no_plan =
            self.plan.is_some() || self.phase != Phase::Pending || self.was_never_due();
        let mut was_timer_requested = false;
        cx.turn.effects.retain(|effect| match effect {
            // Keep at most one request, the first.
            Effect::MakePlan { .. } => !std::mem::replace(&mut needs_no_plan, true),
            Effect::SetTimer { .. } => {
                was_timer_requested = true;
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
        // The run has a single timer, and setting it replaces the earlier one.
        if let Some(at) = self.next_timer(cx.now)
            && at > cx.now
            && (was_timer_requested || timer_before != Some(at))
        {
            cx.turn.effects.push(Effect::SetTimer { at });
        }
    }

    /// The time for which the run's timer should be set.
    fn next_timer(&self, now: Timestamp) -> Option<Timestamp> {
        // Skip the attempts that are due already. They only wait for a free slot, which comes with the report of
        // another call and not with time.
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
            .chain(self.live.child_checks.next)
            .chain(self.live.requests.due)
            .chain(self.next_looks().filter(|at| *at > now))
            .chain(self.awaited_body().map(|(_, until)| until))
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

    /// Applies the pending decision: numbers its events, folds them into the run, and moves them and its effects into
    /// the turn. Returns false if the decision had to be dropped, because it read a payload that is not in memory.
    pub(in crate::run) fn commit(&mut self, cx: &mut Context<'_>) -> bool {
        // A decision that could not read a value may be wrong. Drop it, and ask the runtime to load the value.
        let was_loading = self.live.payloads.is_loading();
        let missing = self.take_missing();
        if !missing.is_empty() {
            cx.decision = Decision::default();
            // Only one load runs at a time. If one is in progress, the decision is made again after it, and asks again.
            cx.turn
                .effects
                .extend((!was_loading).then_some(Effect::Load(missing)));
            return false;
        }
        // Features now amend the decision. First, a cancelled task that no worker has taken is recorded as still
        // queued, so that it does not count as a call that may have had its effect.
        self.record_untaken(cx);
        if self.facts.calls.doubts.is_used() || self.facts.calls.sightings.is_used() {
            // Every way for an attempt to fail passes here, so none can fail a call that belongs in doubt.
            doubts::intercept_failures(self, cx);
        }
        if self.facts.workflows.is_used() {
            self.wind_up_functions(cx);
            self.warn_of_unused_retries(cx);
        }
        if self.live.noticed.get().is_some() {
            self.record_noticed(cx);
        }
        for fact in cx.decision.events.drain(..) {
            let mut record = fact.record(self.seq.next(), cx.now);
            // A run with undos or open children cannot fail or be cancelled yet, so that event becomes `run_undoing`.
            self.defer_end(&mut record.event);
            if let Event::StepStarted { input } = &record.event
                && input.size() > UNCOUNTED_BYTES
            {
                cx.turn.input_bytes += input.size();
            }
            // Keep the event small: leave out an input that is recorded already, and store large values as payloads.
            self.shorten_start(&mut record);
            let inline_bytes = self.inline_bytes(&record, cx.limits);
            self.live.payloads.set_apart(&mut record, inline_bytes);
            // A decision must produce only events that the check accepts, or the run could not be loaded again.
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
        // An agent needs an earlier conversation. The run waits for it as it does for a payload.
        if matches!(cx.decision.effects.last(), Some(Effect::Recall(..))) {
            self.live.payloads.pause();
        }
        cx.turn.effects.append(&mut cx.decision.effects);
        true
    }
}
