//! Passes on the text that a worker streams while it executes a task, or a *local call*, which is a step that a
//! workflow's function runs in its own worker. The text arrives in numbered pieces, and repeated pieces are dropped. An
//! *entry* is a message in which such a function reports its calls and results, and a *session* is one worker process.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::workflow::WorkflowEntry;
use crane_core::{Address, Attempt, Seq, StepIndex};

use super::TaskQueues;
use crate::ports::texts::{TextWriter, Texts};
use crate::tasks::messages::{SessionId, TaskText};
use crate::tasks::token::TaskId;

/// A task's open text streams, by the id of their local call. `None` is the stream of the task itself.
#[derive(Debug, Default)]
pub(crate) struct OpenTexts(HashMap<Option<Arc<str>>, OpenText>);

#[derive(Debug)]
struct OpenText {
    writer: TextWriter,
    attempt: Attempt,
    /// The number of its last piece.
    last: u64,
}

/// The running attempt that a text belongs to.
#[derive(Debug)]
pub(crate) struct TextPlace {
    pub(crate) step: StepIndex,
    pub(crate) address: Address,
    pub(crate) attempt: Attempt,
    /// The sequence number of an event at which the attempt was running.
    pub(crate) at: Seq,
}

/// What has become of a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Streamed {
    /// The piece was streamed, or dropped for good.
    Done,
    /// The piece is the first of a local call, whose step (`TextPlace`) only the run can look up.
    NeedsPlace,
    /// The piece's task is not in the queues, or its content is not loaded yet.
    NoTask,
}

impl OpenTexts {
    /// Ends the text of the task itself.
    pub(crate) fn end_own(&mut self, has_succeeded: bool) {
        if let Some(own) = self.0.remove(&None) {
            own.writer.end(has_succeeded);
        }
    }

    /// Ends all streams, and discards the text that they have buffered.
    pub(crate) fn close(&mut self) {
        self.0.clear();
    }

    /// Ends the streams of the attempts that this entry of the function ends.
    pub(crate) fn follow(&mut self, entry: &WorkflowEntry) {
        if self.0.is_empty() {
            return;
        }
        for result in &entry.results {
            let call = Some(result.id.clone());
            let open = self.0.get(&call);
            if open.is_some_and(|open| open.attempt == result.attempt)
                && let Some(open) = self.0.remove(&call)
            {
                open.writer.end(result.error.is_none());
            }
        }
        if entry.end.is_some() || entry.suspend {
            self.end_own(entry.end.as_ref().is_some_and(|end| end.error.is_none()));
            self.close();
        }
    }
}

impl TaskQueues {
    /// Streams a piece, unless it is a repeat or another session holds its task.
    pub(crate) fn stream(
        &mut self,
        (id, session): (TaskId, Option<&SessionId>),
        piece: &TaskText,
        place: Option<TextPlace>,
        texts: &Arc<Texts>,
    ) -> Streamed {
        let Some(task) = self.tasks.get_mut(&id) else {
            return Streamed::NoTask;
        };
        let holder = task.session().zip(session);
        if task.is_ending || holder.is_some_and(|(holder, sender)| holder != sender) {
            return Streamed::Done;
        }
        if let Some(open) = task.texts.0.get_mut(&piece.call) {
            if piece.n > open.last {
                open.last = piece.n;
                open.writer.push(&piece.text);
            }
            return Streamed::Done;
        }
        let place = match (place, &piece.call, &task.content) {
            (Some(place), ..) => place,
            (None, Some(_), _) if task.is_function => return Streamed::NeedsPlace,
            (None, Some(_), _) => return Streamed::Done,
            (None, None, None) => return Streamed::NoTask,
            (None, None, Some(content)) => TextPlace {
                step: id.step,
                address: content.step.clone(),
                attempt: id.attempt,
                at: task.function.running_at,
            },
        };
        let (text, attempt) = ((id.run, place.step, place.at), place.attempt);
        let mut writer = texts.writer_from(text, place.address, attempt, piece.n);
        writer.push(&piece.text);
        let open = OpenText {
            writer,
            attempt,
            last: piece.n,
        };
        task.texts.0.insert(piece.call.clone(), open);
        Streamed::Done
    }
}
