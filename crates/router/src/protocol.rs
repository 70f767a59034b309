//! Requests about runs and their responses: the same types for this node and for others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crane_actors::follow::TextCursor;
use crane_actors::links::LinkAnswer;
use crane_actors::submit;
use crane_core::event::WaitKind;
use crane_core::run::view::ValueBudget;
use crane_core::run::{ChildOrder, Precondition, RunMessage, SignalTo};
use crane_core::{Address, RunCommand, RunId, RunStatus, Seq, StepStatus, Timestamp};
use crane_store::{Paged, Position, Summary};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use serde::{Deserialize, Serialize};

use crate::error::RouteError;
use crate::inspection::Inspection;

/// The name of the person or client that asks, if it has one.
pub(crate) type By = Option<Arc<str>>;

/// A request about one run.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    /// Accept the run; it is durable when this is answered.
    Submit(Box<NewRun>),
    /// Return the run as it is stored, with the values that this budget admits.
    Load(ValueBudget),
    /// Return it without payloads.
    Summarize,
    /// Return its summary with its result or failure.
    Outcome,
    /// Apply a command to it.
    Command(RunCommand, By),
    /// Apply a command to it if the precondition holds. An owner of an earlier version applies the command in any case.
    CommandIf(Precondition, RunCommand, By),
    /// Hand it a message of its parent or of a child.
    Family(FamilyMessage),
    /// Hand it what was sent to it, or to one of its steps.
    Message(RunMessage),
    /// Return steps of it.
    Steps(Box<StepQuery>),
    /// Return one of its views.
    Inspect(Box<Inspection>),
    /// Return a piece of an input, an output or the result.
    Payload(PayloadQuery),
    /// Return its open waits that somebody can end.
    Waits(Box<RunWaits>),
    /// Return the run when it has ended, or as it is after a while.
    End {
        /// How long at most, from now.
        wait: Duration,
        /// How much of it.
        view: View,
    },
    /// Return the events after a certain one.
    Events(After),
    /// Return what a link to the run leads to, after what was sent through it.
    Link(Box<LinkRequest>),
}

/// How much of a run is returned to a caller that submits it or waits for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum View {
    /// All of it, with the values of its steps.
    #[default]
    Whole,
    /// Its summary with its result or failure. An owner of an earlier version returns the whole run instead.
    Outcome,
}

impl View {
    /// The request for the run as it is stored.
    pub(crate) fn request(self) -> Request {
        match self {
            Self::Whole => Request::load(),
            Self::Outcome => Request::Outcome,
        }
    }
}

/// A message between a parent run and its child, or from a turn to a run that it takes.
#[derive(Clone, Debug)]
pub(crate) enum FamilyMessage {
    /// From its parent.
    ToChild(Box<ChildOrder>),
    /// From the child of this step.
    ToParent(Address),
    /// From this turn of its thread.
    Join(RunId),
}

/// A link that was opened, or an answer through it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LinkRequest {
    /// The token of the link.
    pub(crate) token: String,
    /// The answer; `None` only looks.
    pub(crate) answer: Option<LinkAnswer>,
}

/// Which steps of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepQuery {
    /// Only those inside of this step, item or turn, at any depth, by its address; without it all but the
    /// plan's own.
    pub under: Option<String>,
    /// Only those with one of these statuses; without any, all that have started.
    pub statuses: Vec<StepStatus>,
    /// How many at most.
    pub limit: usize,
    /// Only those that came into the run before this one, by its address.
    pub before: Option<String>,
}

/// A value of a run that can be downloaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunValue {
    /// The input of the run.
    Input,
    /// Its result.
    Result,
    /// The resolved input of the step with this address.
    StepInput(String),
    /// The output of the step with this address.
    StepOutput(String),
    /// The [`Conversation`](crane_core::model::Conversation) of a step, in one piece.
    Conversation {
        /// Its address.
        step: String,
        /// Whether it has what a summary has replaced.
        is_whole: bool,
    },
}

/// Which piece of which value. Each piece but the last has [`crane_core::limits::DOWNLOAD_PIECE_BYTES`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PayloadQuery {
    pub(crate) value: RunValue,
    /// Where the piece begins in its JSON text, in bytes.
    pub(crate) offset: usize,
}

/// Which open waits of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunWaits {
    /// Only those of these kinds.
    pub(crate) kinds: Vec<WaitKind>,
    /// Only those of later steps than this one.
    pub(crate) after: Option<Address>,
    /// How many at most.
    pub(crate) limit: usize,
    /// Also those of held workflows. Earlier versions would refuse that kind in `kinds`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) diverged: bool,
}

/// A run to be accepted.
#[derive(Clone, Debug)]
pub(crate) struct NewRun {
    /// What was submitted; its `id` is the run's.
    pub(crate) submission: submit::Request,
    /// How long its end may be waited for before the response.
    pub(crate) wait: Option<Wait>,
    /// How much of it the response has.
    pub(crate) view: View,
}

impl From<submit::Request> for NewRun {
    /// A submission that is answered at once, with the whole run.
    fn from(submission: submit::Request) -> Self {
        Self {
            submission,
            wait: None,
            view: View::Whole,
        }
    }
}

/// Resolves when this node stops and its callers get their responses at once.
pub type Stop = Shared<BoxFuture<'static, ()>>;

/// How long a caller waits for the end of a run.
#[derive(Clone, Debug)]
pub struct Wait {
    /// The longest time.
    pub at_most: Duration,
    /// Ends the wait early.
    pub stop: Stop,
}

impl Wait {
    /// A wait for `at_most` that ends early when `stop` resolves.
    pub fn new(at_most: Duration, stop: impl Future<Output = ()> + Send + 'static) -> Self {
        let stop = stop.boxed().shared();
        Self { at_most, stop }
    }
}

/// Which events, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct After {
    /// Only events behind this one.
    pub(crate) seq: Seq,
    /// How long to wait for one; zero asks for what is stored and needs no owner.
    pub(crate) wait: Duration,
    /// As what.
    pub(crate) form: Form,
    /// For the values in them.
    pub(crate) budget: ValueBudget,
    /// How much text of running steps the reader has, if it wants more. Only for frames, and with a wait.
    pub(crate) text: Option<TextCursor>,
}

/// How events are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// As frames of an event stream.
    Frames,
    /// As elements of an array in JSON.
    Elements,
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Response {
    /// The run.
    Run(RenderedRun),
    /// Events of it.
    Events(Events),
    /// There is no such run.
    NotFound,
    /// The request was refused or has failed.
    Refused(RouteError),
}

/// A run, rendered by the node that owns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RenderedRun {
    /// The run as JSON text.
    pub(crate) text: Bytes,
    /// Its status.
    pub(crate) status: RunStatus,
    /// Whether this very request created it.
    pub(crate) created: bool,
    /// Whether a read has found calls of which its owner may know more. It is not sent to other nodes.
    pub(crate) needs_owner: bool,
}

/// Some events that follow on each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Events {
    /// The last event of the run up to which the reader has them all now.
    pub(crate) seen: Seq,
    /// Whether that one ended the run's current round.
    pub(crate) ended: bool,
    /// Whether more are stored.
    pub(crate) more: bool,
    /// The events, rendered; empty when there are no new ones.
    pub(crate) bytes: Bytes,
    /// How much text of running steps the reader has now, if it has asked the owner for text.
    pub(crate) text: Option<TextCursor>,
}

/// What is known of a run without reading its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    /// Its status.
    pub status: RunStatus,
    /// Its last event.
    pub seq: Seq,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When it ended, if it has.
    pub completed_at: Option<Timestamp>,
}

impl From<&Summary> for Outline {
    fn from(summary: &Summary) -> Self {
        Self {
            status: summary.status,
            seq: summary.seq,
            created_at: summary.created_at,
            completed_at: summary.completed_at,
        }
    }
}

/// A page of runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunPage {
    /// Runs that match, on all pages.
    pub total: usize,
    /// The runs of the page, newest first.
    pub runs: Vec<ListedRun>,
}

impl Paged for RunPage {
    fn position(&self, index: usize) -> Option<Position> {
        let run = self.runs.get(index)?;
        Some((run.outline.created_at, run.id))
    }
}

/// A run of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedRun {
    /// Its id.
    pub id: RunId,
    /// What is known of it without its events.
    pub outline: Outline,
}

/// Why a node has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// It does not own the run's shard (any more); nothing was done.
    NotOwner,
    /// It may have been done or not.
    Unknown,
}

impl Request {
    /// The request for a run that is a whole response.
    pub(crate) fn load() -> Self {
        Self::Load(ValueBudget::default())
    }

    /// The submission of a run with this id.
    pub(crate) fn submit(run: RunId, new: impl Into<NewRun>) -> Self {
        let mut request = Self::Submit(Box::new(new.into()));
        request.set_run(run);
        request
    }

    /// Gives the run of a submission another id.
    pub(crate) fn set_run(&mut self, run: RunId) {
        if let Self::Submit(new) = self {
            new.submission.id = Some(run);
        }
    }

    /// Whether the request may be repeated without doing more than once.
    pub(crate) fn may_be_repeated(&self) -> bool {
        match self {
            // A run that exists already is found by its id.
            Self::Submit(_)
            | Self::Load(_)
            | Self::Summarize
            | Self::Outcome
            | Self::Family(_)
            | Self::End { .. }
            | Self::Events(_)
            | Self::Steps(_)
            | Self::Payload(_)
            | Self::Inspect(_)
            | Self::Waits(_) => true,
            Self::Command(command, _) | Self::CommandIf(_, command, _) => command.is_idempotent(),
            Self::Link(link) => {
                let answer = link.answer.as_ref();
                answer.is_none_or(|answer| answer.key.is_some() || answer.step.is_some())
            }
            Self::Message(
                RunMessage::SettleLate(_)
                | RunMessage::ClearRewind { .. }
                | RunMessage::StopTurn { .. },
            ) => true,
            // The answer to one step counts once, and so does a request with a key.
            Self::Message(RunMessage::Signal(signal)) => {
                signal.key.is_some()
                    || matches!(signal.to, SignalTo::Step(_) | SignalTo::Question(..))
            }
        }
    }

    /// How long the response may be delayed on purpose.
    pub(crate) fn wait(&self) -> Duration {
        match self {
            Self::Submit(new) => {
                let wait = new.wait.as_ref();
                wait.map_or(Duration::ZERO, |wait| wait.at_most)
            }
            Self::End { wait, .. } => *wait,
            Self::Events(after) => after.wait,
            Self::Load(_)
            | Self::Summarize
            | Self::Outcome
            | Self::Command(..)
            | Self::CommandIf(..)
            | Self::Family(_)
            | Self::Message(_)
            | Self::Steps(_)
            | Self::Payload(_)
            | Self::Inspect(_)
            | Self::Waits(_)
            | Self::Link(_) => Duration::ZERO,
        }
    }
}
