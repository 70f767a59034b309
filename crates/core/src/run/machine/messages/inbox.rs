//! The request and the response with which a run fetches the new messages of its thread.
//!
//! Suppose that a user sends a second chat message while the first is still being answered. Each message is a run, so
//! the second one waits in the thread's queue behind the run that is executing, the thread's current *turn*. That run
//! can ask for new messages with a step, an *inbox call*. The machine cannot read other runs, so it sends a
//! `Gathering` to the runtime, which polls the queue once (a *look*) and responds with `Gathered`. A message that is
//! taken *joins* the turn, and does not execute by itself.
//!
//! The methods of `Gathering` are the rules for that poll: which messages may be taken, how many, and when to poll
//! again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::approvers::{People, is_same_caller};
use crate::concurrency::thread::Thread;
use crate::event::{Accepted, Labels};
use crate::ids::{Attempt, RunId, StepIndex, ToolName};
use crate::json::Json;
use crate::limits::{GATHER_RECHECK, GATHERED_MESSAGES};
use crate::run::{Extent, Run};
use crate::time::Timestamp;

/// The label in which the SDKs name the run that has started another one. It does not tell senders apart.
const STARTED_BY: &str = "started_by";

/// The approximate number of bytes that a message takes in the call's output, in addition to its input.
const MESSAGE_BYTES: usize = 120;

/// A request to poll the thread's queue once, for an inbox call.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Gathering {
    /// The call.
    pub step: StepIndex,
    /// Its attempt.
    pub attempt: Attempt,
    /// The thread.
    pub thread: Thread,
    /// The messages that the turn has already.
    pub delivered: BTreeSet<RunId>,
    /// The number of messages at which the call ends before its deadline.
    pub(in crate::run) limit: Option<usize>,
    /// The call ends before its deadline once no message has been sent for this long.
    pub(in crate::run) quiet: Option<Duration>,
    /// The call's deadline; `None` if it only takes the messages that are already there.
    pub(in crate::run) until: Option<Timestamp>,
    /// The time at which the turn's newest message was sent.
    pub(in crate::run) latest: Timestamp,
    /// The maximum size of the call's output, in bytes.
    pub(in crate::run) room: usize,
    pub(in crate::run) workflow: Option<ToolName>,
    pub(in crate::run) accepted: Arc<Accepted>,
    pub(in crate::run) submitter: Option<Arc<str>>,
    pub(in crate::run) on_behalf_of: Option<Arc<str>>,
    /// If a chat page sent the turn's message: the hash of the inputs that the page's access token fixes.
    pub(in crate::run) fixed: Option<u128>,
    /// How severely the turn is affected by a *rewind*, in which the store may have lost events, as after a restore. A
    /// message that a more severe rewind affects must not escape its checks by joining the turn.
    pub(in crate::run) extent: Option<Extent>,
}

/// A message that waits in a thread.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct InboxMessage {
    /// Its run.
    pub run_id: RunId,
    /// The input of that run.
    pub input: Json,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// Who has asked for it beside its submitter.
    pub(in crate::run) people: Option<Box<People>>,
}

/// The result of one poll of the thread's queue.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Gathered {
    /// The call ends with these messages, whose runs have joined the turn. Their inputs are whole values, and not
    /// references to payloads.
    Messages(Vec<InboxMessage>),
    /// The call keeps waiting, and polls again at this time.
    Later(Timestamp),
}

impl InboxMessage {
    /// The message of a run.
    pub fn new(run_id: RunId, input: Json, created_at: Timestamp) -> Self {
        Self {
            run_id,
            input,
            created_at,
            people: None,
        }
    }
}

/// The labels that two messages must share to count as coming from the same sender.
fn of_sender(labels: &Labels) -> impl Iterator<Item = (&String, &String)> {
    labels.iter().filter(|(key, _)| *key != STARTED_BY)
}

impl Gathering {
    /// The message of a waiting run, if the turn may take it. Taking stops at the first message that it may not take.
    pub fn message_of(&self, run: &Run) -> Option<InboxMessage> {
        let accepted = run.accepted.as_ref()?;
        // A message that joins is handled by the turn's workflow, and in the name of the turn's sender. So it must
        // have asked for the same workflow, and come from the same sender with the same fixed inputs.
        let is_alike = run.plan.as_ref()?.only_workflow() == self.workflow.as_ref()
            && of_sender(&accepted.labels).eq(of_sender(&self.accepted.labels))
            && is_same_caller(run.submitter().map(|by| &**by), self.submitter.as_deref())
            && run.on_behalf_of() == self.on_behalf_of.as_ref()
            && run.rewound().map(|it| it.extent) <= self.extent
            && run.sent().map(|sent| sent.fixed) == self.fixed;
        let is_waiting = run.queued_for_thread().is_some() && !run.was_delayed();
        (is_alike && is_waiting).then(|| InboxMessage {
            people: run.facts.origin.people.clone(),
            ..InboxMessage::new(run.id, accepted.input.clone(), run.created_at)
        })
    }

    /// Adds a message to `found`, unless that would exceed the call's size or number of messages. Returns whether it
    /// was added.
    pub fn add(&self, found: &mut Vec<InboxMessage>, message: InboxMessage) -> bool {
        let all = found.iter().chain([&message]);
        let bytes: usize = all.map(|one| MESSAGE_BYTES + one.input.size()).sum();
        let fits = bytes <= self.room && !self.is_full(found.len());
        found.extend(fits.then_some(message));
        fits
    }

    /// Whether so many messages end the call.
    pub fn is_full(&self, count: usize) -> bool {
        count >= self.limit.unwrap_or(GATHERED_MESSAGES)
    }

    /// Whether the arrival of a message can end the call before its next look.
    pub fn awaits_arrivals(&self) -> bool {
        self.limit.is_some() && self.until.is_some()
    }

    /// The time of the next poll; `None` if the call ends now, with the messages in `found`.
    pub fn next_look(&self, found: &[InboxMessage], now: Timestamp) -> Option<Timestamp> {
        let until = self.until.filter(|_| !self.is_full(found.len()))?;
        // Each new message starts the quiet period again, but never extends the deadline.
        let sent = found.iter().map(|message| message.created_at);
        let latest = sent.fold(self.latest, Timestamp::max);
        let end = self.quiet.map_or(until, |it| latest.after(it).min(until));
        // With a `limit`, a new message can end the call early. The notification of a message on another node may be
        // lost, so such a call also polls at intervals.
        let recheck = self.limit.map_or(end, |_| now.after(GATHER_RECHECK));
        (end > now).then(|| end.min(recheck))
    }
}
