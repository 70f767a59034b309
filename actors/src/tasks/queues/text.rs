//! The texts that a worker streams for a task, and for the local calls of a function.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::workflow::Entry;
use crane_core::{Address, Attempt, Seq, StepIndex};

use super::TaskQueues;
use crate::ports::texts::{TextWriter, Texts};
use crate::tasks::messages::{SessionId, TaskText};
use crate::tasks::token::TaskId;

/// The open texts of a task, by the id of their local call.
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
    /// An event at which it was running.
    pub(crate) at: Seq,
}

/// What has become of a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Streamed {
    /// It is streamed, or never will be.
    Done,
    /// It is the first of a local call, which only the run can find.
    NeedsPlace,
    /// Its task is not in the queues, or not complete yet.
    NoTask,
}

impl OpenTexts {
    /// Ends the text of the task itself.
    pub(crate) fn end_own(&mut self, has_succeeded: bool) {
        if let Some(own) = self.0.remove(&None) {
            own.writer.end(has_succeeded);
        }
    }

    /// Ends all of them, without what they have held back.
    pub(crate) fn close(&mut self) {
        self.0.clear();
    }

    /// Ends those whose attempts an entry ends.
    pub(crate) fn follow(&mut self, entry: &Entry) {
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
