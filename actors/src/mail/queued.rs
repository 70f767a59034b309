//! The envelope in which a command travels to a run's actor, with the channel on which its sender waits for the
//! response.

use std::sync::Arc;

use crane_core::run::{Command, Precondition};
use crane_core::workflow::Answer;
use crane_core::{Run, ShardId};
use tokio::sync::oneshot;

use crate::mail::submit::SubmitError;
use crate::mail::viewer::Viewer;
use crate::models::proxy::calls::{Asking, Decided};
use crate::support::error::ChangeError;
use crate::tasks::queues::text::TextPlace;
use crate::tasks::token::TaskId;

/// A command for a run, with its sender's reply channel.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) input: Command,
    /// The person or client that it comes from, if it has a name.
    pub(crate) by: Option<Arc<str>>,
    pub(crate) reply: Reply,
}

impl Queued {
    pub(crate) fn silent(input: Command) -> Self {
        Self {
            input,
            by: None,
            reply: Reply::None,
        }
    }

    /// The condition that the run must meet for the command to apply.
    pub(crate) fn precondition(&self) -> Option<Precondition> {
        match &self.reply {
            Reply::Verdict(viewer) => viewer.precondition,
            _ => None,
        }
    }

    /// Answers that this node does not own the shard any more.
    pub(crate) fn turn_away(self, shard: ShardId) {
        self.reply.turn_away(shard);
    }
}

/// The caller that waits for the result of a command. It is answered once that result is durable.
#[derive(Debug)]
pub(crate) enum Reply {
    /// Nobody.
    None,
    /// A caller that asked for a change. Its `Viewer` is a closure that gets the resulting run, or the error.
    Verdict(Viewer),
    /// The task queues, which need no copy of the run.
    Durable(oneshot::Sender<Result<(), ChangeError>>),
    /// Somebody who submitted the run.
    Accepted(oneshot::Sender<Result<Run, SubmitError>>),
    /// A workflow's function, identified by its task, whose request (an *entry*) is not decided yet.
    Entry(TaskId, oneshot::Sender<Answer>),
    /// A workflow's function whose entry is decided, with its task and the answer that it will get.
    Answer(TaskId, oneshot::Sender<Answer>, Box<Answer>),
    /// A workflow's function that streams text for a call that runs in its own worker, and asks which step and attempt
    /// the text belongs to. It is identified by its task and the id of that call.
    Place(TaskId, Arc<str>, oneshot::Sender<Option<TextPlace>>),
    /// A client of the model proxy, whose request the run has not got yet.
    Proxy(Box<Asking>),
    /// A client of the model proxy whose request the run has answered, with that answer.
    Proxied(oneshot::Sender<Decided>, Box<Decided>),
}

impl Reply {
    /// Tells a caller why its change was refused. The caller may have gone.
    pub(crate) fn refuse(self, error: ChangeError) {
        match self {
            Self::Verdict(viewer) => viewer.show(Err(error)),
            Self::Durable(sender) => drop(sender.send(Err(error))),
            Self::Entry(_, sender) | Self::Answer(_, sender, _) => {
                drop(sender.send(Answer::later()))
            }
            Self::Proxy(asking) => asking.send_elsewhere(),
            Self::None | Self::Accepted(_) | Self::Place(..) | Self::Proxied(..) => {}
        }
    }

    /// Answers that this node does not own the shard any more. The caller may have gone.
    pub(crate) fn turn_away(self, shard: ShardId) {
        match self {
            Self::None | Self::Place(..) | Self::Proxied(..) => {}
            Self::Proxy(asking) => asking.send_elsewhere(),
            Self::Verdict(_) | Self::Durable(_) | Self::Entry(..) | Self::Answer(..) => {
                self.refuse(ChangeError::NotOwner(shard))
            }
            Self::Accepted(sender) => drop(sender.send(Err(SubmitError::NotOwner(shard)))),
        }
    }
}
