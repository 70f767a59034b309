//! Carries out an inbox call, with which the run that a thread is executing receives the messages that wait behind it.
//!
//! A call might ask for all messages until the user has been quiet for two seconds. The machine cannot read the
//! thread's queue (its *line*) itself, so it asks the run's actor to do so. Each such poll is a *look*. The response
//! has either the messages, which end the call, or a time at which to look again. In between, the step only waits, and
//! occupies no slot.
//!
//! ```text
//!   step_waiting ──> Effect::Gather ─┬─ Messages ──> messages_taken, step_completed
//!                         ^          └─ Later ──> a timer, or an arrival ──┐
//!                         └────────────────────────────────────────────────┘
//! ```
//!
//! A look that does not end the call leaves no event. After a crash, the run therefore simply looks again.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;

use crate::approvers::People;
use crate::event::{Event, WaitKind};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{GATHER_PAUSE, GATHERED_BYTES, GATHERED_MESSAGES, Limits};
use crate::plan::parse_duration;
use crate::run::machine::context::Context;
use crate::run::{Effect, Gathered, Gathering, InboxMessage, Run};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// When an inbox call next looks into the line. This is not recorded, and a call that has none looks at once.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) struct NextLook {
    attempt: Attempt,
    at: Timestamp,
    /// Whether the last look has no response yet.
    is_open: bool,
}

/// The options of an inbox call, which say when it stops waiting for more messages.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::run) struct InboxTerms {
    /// The call ends when no message has arrived for this long.
    quiet: Option<Duration>,
    /// The call ends after this time at the latest. Without it, the call takes the messages that are there.
    within: Option<Duration>,
    /// The call ends when it has this many messages.
    limit: Option<usize>,
}

impl InboxTerms {
    /// Parses and validates the options in the input of a function's wait.
    pub(in crate::run) fn read(wait: &Json) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Wait {
            inbox: Written,
        }
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Written {
            quiet: Option<String>,
            within: Option<String>,
            limit: Option<usize>,
        }
        let Wait { inbox } = serde_json::from_str(wait.as_str()).map_err(|it| it.to_string())?;
        let time = |text: Option<String>| text.as_deref().map(parse_duration).transpose();
        let quiet = time(inbox.quiet)?;
        let within = time(inbox.within)?;
        let limit = inbox.limit;
        if quiet.is_some() && within.is_none() {
            return Err("quiet needs within, since the messages may never pause".to_owned());
        }
        match limit.filter(|limit| !(1..=GATHERED_MESSAGES).contains(limit)) {
            Some(limit) => Err(format!(
                "the limit is {limit}, and must be from 1 to {GATHERED_MESSAGES}"
            )),
            None => Ok(Self {
                quiet,
                within,
                limit,
            }),
        }
    }
}

impl Run {
    /// Begins an inbox call.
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
            // A fork or a replay is in no line, so it gets no messages beyond those that its source recorded.
            let empty = Event::completed_with(Json::from_trusted("[]"));
            cx.note(empty.of(step, attempt));
        }
        Ok(())
    }

    /// The options of an inbox call. An agent's call has none, and takes the messages that are there.
    fn inbox_terms(&self, step: StepIndex) -> InboxTerms {
        let wait = self.recorded_input(step).and_then(|it| self.payload(it));
        let terms = wait.and_then(|wait| InboxTerms::read(wait).ok());
        terms.unwrap_or_default()
    }

    /// For each call that waits for messages, the time when its next look is due.
    pub(in crate::run) fn next_looks(&self) -> impl Iterator<Item = Timestamp> {
        let waiting = self.facts.workflows.inbox.waiting_calls();
        waiting.filter(|_| !self.is_paused()).filter_map(|step| {
            let state = self.step(step)?;
            let look = self.live.functions.looks.get(&step);
            let look = look.filter(|look| look.attempt == state.attempt);
            // A call that has not looked yet in this attempt has been due since it began.
            Some(look.map_or(state.attempted_at, |look| look.at))
        })
    }

    /// Requests the looks that are due. It runs at the end of a turn of the machine.
    pub(in crate::run) fn look_for_messages(&mut self, cx: &mut Context<'_>) {
        for step in self.facts.workflows.inbox.gathering.clone() {
            let attempt = self.last_attempt(step);
            let last = self.live.functions.looks.get(&step).copied();
            let last = last.filter(|look| look.attempt == attempt);
            // Skip a look that is not due yet, or that must wait because the machine's turn is full or payloads are
            // loading.
            if last.is_some_and(|look| look.at > cx.now) || self.must_pause(&cx.turn) {
                continue;
            }
            // Do not ask again while the previous look has no response.
            if !last.is_some_and(|look| look.is_open) {
                let gathering = self.gathering(step, cx.limits).map(Box::new);
                cx.decision.effects.extend(gathering.map(Effect::Gather));
                if !self.commit(cx) {
                    return;
                }
            }
            // Set a time for the next look even though a response is expected. The store saves it as the run's wake-up
            // time, and so wakes the run if this node dies before the response arrives.
            let look = NextLook {
                attempt,
                at: cx.now.after(GATHER_PAUSE),
                is_open: true,
            };
            self.live.functions.looks.insert(step, look);
        }
    }

    /// Builds the request for one look, with all that the actor needs to choose the messages that this call may take.
    fn gathering(&self, step: StepIndex, limits: &Limits) -> Option<Gathering> {
        let state = self.step(step)?;
        let terms = self.inbox_terms(step);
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

    /// Takes the response to a look. A response for a call that has ended changes nothing.
    pub(in crate::run) fn gathered(
        &mut self,
        cx: &mut Context<'_>,
        step: StepIndex,
        attempt: Attempt,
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
                // If the messages were dropped and the call has not ended, it looks again at once.
                cx.now
            }
        };
        let look = NextLook {
            attempt,
            at,
            is_open: false,
        };
        self.live.functions.looks.insert(step, look);
    }

    /// Ends a call with these messages. If another call has received one of them meanwhile, this call looks again.
    fn end_inbox(&self, cx: &mut Context<'_>, step: StepIndex, messages: &[InboxMessage]) {
        let runs = Vec::from_iter(messages.iter().map(|message| message.run_id));
        let delivered = BTreeSet::from_iter(self.delivered_messages());
        // Two calls can look at the same time and find the same message, which only one of them may deliver.
        if runs.iter().any(|run| delivered.contains(run)) {
            return;
        }
        let output = listed(messages);
        if let Err(error) = self.check_value("output", &output, cx.limits) {
            return cx.note(self.failure(step, error));
        }
        // A call that ends without messages records no `messages_taken`.
        if let Some(latest) = messages.iter().map(|message| message.created_at).max() {
            cx.note(self.about(step, Event::MessagesTaken { runs, latest }));
        }
        // A message may name people of its own. Record those that this run does not know yet.
        let mut people = People::default();
        for more in messages.iter().filter_map(|it| it.people.as_deref()) {
            people.add(more);
        }
        cx.decision.name_people(people.without(&self.people()));
        cx.note(self.about(step, self.group_done(step, output, cx.now)));
    }
}

/// The output of an inbox call. It copies the text of each input, without parsing it.
fn listed(messages: &[InboxMessage]) -> Json {
    let item = |message: &InboxMessage| {
        let run = message.run_id;
        let at = message.created_at;
        let input = message.input.as_str();
        format!(r#"{{"run_id":"{run}","input":{input},"created_at":"{at}"}}"#)
    };
    let items = Vec::from_iter(messages.iter().map(item));
    Json::from_string(format!("[{}]", items.join(",")))
}
