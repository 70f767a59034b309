//! The wait for the messages of a thread. It holds no slot: the run sleeps between its looks into the line.
//!
//! ```text
//!   step_waiting ──> Effect::Gather ─┬─ Messages ──> messages_taken, step_completed
//!                         ^          └─ Later ──> a timer, or an arrival ──┐
//!                         └────────────────────────────────────────────────┘
//! ```
//!
//! A look that ends nothing records nothing, so a run that is loaded again just looks again.

use std::collections::BTreeSet;

use crate::approvers::People;
use crate::event::{Event, WaitKind};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{GATHER_PAUSE, GATHERED_BYTES, Limits};
use crate::run::machine::context::Context;
use crate::run::state::inbox::{InboxTerms, NextLook};
use crate::run::{Effect, Gathered, Gathering, InboxMessage, Run};
use crate::tool::ToolError;

impl Run {
    /// An inbox call begins. A fork or a replay is in no line, so it has only what its source has recorded.
    pub(in crate::run) fn begin_inbox(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
    ) -> Result<(), ToolError> {
        self.check_thread("the inbox")?;
        let attempt = self.last_attempt(step).next();
        let waiting = Event::StepWaiting {
            kind: WaitKind::Time,
            text: None,
            until: self.inbox_terms(step).within.map(|time| cx.now.after(time)),
        };
        cx.note(waiting.of(step, attempt));
        if self.thread().is_none() {
            let empty = Event::StepCompleted {
                output: Json::from_trusted("[]"),
                duration_us: 0,
            };
            cx.note(empty.of(step, attempt));
        }
        Ok(())
    }

    /// An agent takes what is there.
    fn inbox_terms(&self, step: StepIndex) -> InboxTerms {
        let wait = self.recorded_input(step).and_then(|it| self.payload(it));
        let terms = wait.and_then(|wait| InboxTerms::read(wait).ok());
        terms.unwrap_or_default()
    }

    /// Asks for the looks that are due at the end of a turn.
    pub(in crate::run) fn look_for_messages(&mut self, cx: &mut Context<'_>) {
        for step in self.facts.workflows.inbox.gathering.clone() {
            let attempt = self.last_attempt(step);
            let last = self.live.functions.looks.get(&step).copied();
            let last = last.filter(|look| look.attempt == attempt);
            if last.is_some_and(|look| look.at > cx.now) || self.must_pause(&cx.turn) {
                continue;
            }
            if !last.is_some_and(|look| look.is_open) {
                let gathering = self.gathering(step, cx.limits).map(Box::new);
                cx.decision.effects.extend(gathering.map(Effect::Gather));
                if !self.commit(cx) {
                    return;
                }
            }
            // The store notes this time, and so wakes the run if its node ends before the response.
            let look = NextLook {
                attempt,
                at: cx.now.after(GATHER_PAUSE),
                is_open: true,
            };
            self.live.functions.looks.insert(step, look);
        }
    }

    fn gathering(&self, step: StepIndex, limits: &Limits) -> Option<Gathering> {
        let (state, terms) = (self.step(step)?, self.inbox_terms(step));
        Some(Gathering {
            step,
            attempt: state.attempt,
            thread: self.thread()?.clone(),
            delivered: BTreeSet::from_iter(self.delivered_messages()),
            limit: terms.limit,
            quiet: terms.quiet,
            until: state.until,
            latest: self.facts.workflows.inbox.latest.max(self.created_at),
            room: limits.payload_bytes.min(GATHERED_BYTES),
            workflow: self.plan.as_ref()?.only_workflow().cloned(),
            accepted: self.accepted.clone()?,
            submitter: self.submitter().cloned(),
            on_behalf_of: self.on_behalf_of().cloned(),
            extent: self.rewind_for(step).map(|it| it.extent),
            fixed: self.sent().map(|sent| sent.fixed),
        })
    }

    /// Takes the response to a look. One for a call that has ended changes nothing.
    pub(in crate::run) fn gathered(
        &mut self,
        cx: &mut Context<'_>,
        (step, attempt): (StepIndex, Attempt),
        gathered: &Gathered,
    ) {
        let is_gathering = self.facts.workflows.inbox.gathering.contains(&step);
        if !is_gathering || self.last_attempt(step) != attempt || self.part_of(step).is_stopped {
            return;
        }
        let at = match gathered {
            Gathered::Later(at) => *at,
            Gathered::Messages(messages) => {
                self.end_inbox(cx, step, messages);
                cx.now
            }
        };
        let is_open = false;
        let look = NextLook {
            attempt,
            at,
            is_open,
        };
        self.live.functions.looks.insert(step, look);
    }

    /// Ends a call with these messages, unless another one has got some of them meanwhile.
    fn end_inbox(&self, cx: &mut Context<'_>, step: StepIndex, messages: &[InboxMessage]) {
        let runs = Vec::from_iter(messages.iter().map(|message| message.run_id));
        let delivered = BTreeSet::from_iter(self.delivered_messages());
        if runs.iter().any(|run| delivered.contains(run)) {
            return;
        }
        let output = listed(messages);
        if let Err(error) = self.check_value("output", &output, cx.limits) {
            return cx.note(self.failure(step, error));
        }
        if let Some(latest) = messages.iter().map(|message| message.created_at).max() {
            cx.note(self.about(step, Event::MessagesTaken { runs, latest }));
        }
        let mut people = People::default();
        for more in messages.iter().filter_map(|it| it.people.as_deref()) {
            people.add(more);
        }
        cx.decision.name_people(people.without(&self.people()));
        cx.note(self.about(step, self.group_done(step, output, cx.now)));
    }
}

/// The output of a call. The inputs stay the text that they are.
fn listed(messages: &[InboxMessage]) -> Json {
    let item = |message: &InboxMessage| {
        let (run, at, input) = (message.run_id, message.created_at, message.input.as_str());
        format!(r#"{{"run_id":"{run}","input":{input},"created_at":"{at}"}}"#)
    };
    let items = Vec::from_iter(messages.iter().map(item));
    Json::from_string(format!("[{}]", items.join(",")))
}
