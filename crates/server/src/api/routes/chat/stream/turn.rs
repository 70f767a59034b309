//! One run of a thread (a *turn*) that a chat response streams. `Live` is a copy of the run that is kept current from
//! its events, and a `Transcript` computes the chat messages from that copy. A *snapshot* is a list of messages that
//! replaces those of the page.

use bytes::Bytes;
use crane_actors::chat::{Transcript, of_kept};
use crane_actors::memory::{Charge, Memory, is_large};
use crane_actors::passes::Pass;
use crane_core::run::view::chat::{Answer, Message};
use crane_core::{Event, Record, Run, RunId, limits};
use crane_router::{RouteError, StreamItem, Tail};

use super::plan::{Wanted, Which};
use crate::api::http::error::ApiError;
use crate::api::routes::chat::difference::Baseline;
use crate::api::routes::chat::{history, refusal};
use crate::api::routes::followed::{Followed, Frames};
use crate::api::state::Api;

/// A run with the reader of its events, which is opened only when somebody waits for them.
pub(super) struct Live {
    followed: Followed,
    tail: Option<Tail>,
    /// How many bytes of event frames were read since the run was loaded.
    heard: usize,
}

pub(super) struct Turn {
    pub(super) wanted: Wanted,
    source: Source,
    /// What the page has of the wanted answer, once that has begun.
    pub(super) sent: Option<Baseline>,
    counted: Option<(usize, Charge)>,
}

/// What a snapshot takes from the turn that is being followed.
#[derive(Clone, Copy)]
pub(super) struct Current<'a> {
    pub(super) run: RunId,
    /// The turn's messages. The user's messages are empty here, since they may be large and only a snapshot includes
    /// them.
    messages: &'a [Message],
    pub(super) has_ended: bool,
}

impl Current<'_> {
    /// The turn's messages, with the content of the user's messages filled in from `recorded`.
    pub(super) fn with_words(self, mut recorded: Vec<Message>) -> Vec<Message> {
        recorded.retain(|message| matches!(message, Message::User(_)));
        let whole = |message: &Message| {
            let found = recorded.iter().position(|it| it.id() == message.id());
            match (message, found) {
                (Message::User(_), Some(position)) => recorded.remove(position),
                _ => message.clone(),
            }
        };
        self.messages.iter().map(whole).collect()
    }
}

enum Source {
    Run(Box<Live>, Box<Transcript>),
    /// The messages that the thread still has of a turn whose run was removed by retention.
    Kept(Vec<Message>),
}

/// Whether a transcript may need the value that an event carries. It never needs the thread's state, which is often the
/// whole conversation.
fn is_needed(_: &Run, record: &Record) -> bool {
    !matches!(
        record.event,
        Event::TurnAdmitted { .. }
            | Event::TurnInterrupted { .. }
            | Event::StateSet { .. }
            | Event::ValueRecorded { .. }
    )
}

impl Live {
    pub(super) fn new(api: &Api, run: Run) -> Self {
        let followed = Followed::new(api.node.runtime().clone(), run, is_needed);
        Self {
            followed,
            tail: None,
            heard: 0,
        }
    }

    pub(super) fn run(&self) -> &Run {
        &self.followed.run
    }

    /// Waits for frames of the run's event stream; `None` at its end. Dropping the future loses nothing.
    pub(super) async fn hear(&mut self, api: &Api) -> Result<Option<Bytes>, RouteError> {
        if self.tail.is_none() {
            let run = &self.followed.run;
            self.tail = Box::pin(api.node.router().tail(run.id, run.seq, false)).await?;
        }
        while let Some(tail) = &mut self.tail {
            match Box::pin(tail.next()).await? {
                StreamItem::Frames(frames) => return Ok(Some(frames)),
                // The tail reads what it has missed from the store.
                StreamItem::Lagged => {}
                StreamItem::Ended => break,
            }
        }
        Ok(None)
    }

    /// Reads these frames, and keeps a transcript current with them if there is one.
    pub(super) async fn read(
        &mut self,
        bytes: &[u8],
        mut transcript: Option<&mut Transcript>,
    ) -> Result<(), RouteError> {
        let (followed, mut frames) = (&mut self.followed, Frames::of(bytes)?);
        let seq = followed.run.seq;
        loop {
            let delta = followed.fold(&mut frames).await?;
            if let Some(transcript) = &mut transcript {
                transcript.update(&followed.run).await?;
                delta
                    .iter()
                    .for_each(|it| transcript.add_piece(&followed.run, it));
            }
            if delta.is_none() {
                break;
            }
        }
        // Events carry whole values, such as the conversation in each request to a model, while a loaded run only
        // refers to them. So the run is reloaded after enough bytes.
        self.heard += if followed.run.seq == seq {
            0
        } else {
            bytes.len()
        };
        let room = limits::CHAT_FOLDED_STEP_BYTES * followed.run.steps.len();
        if self.heard > limits::CHAT_FOLDED_BYTES + room && !followed.run.status().is_ended() {
            self.heard = 0;
            followed.load(followed.run.seq).await?;
            if let Some(transcript) = transcript {
                transcript.update(&followed.run).await?;
            }
        }
        Ok(())
    }
}

impl Turn {
    /// `None` if nothing is left of the turn, or the pass does not show it.
    pub(super) async fn open(
        api: &Api,
        pass: &Pass,
        wanted: Wanted,
    ) -> Result<Option<Self>, ApiError> {
        let source = match history::load(api, wanted.run).await? {
            Some(run) if !pass.covers(&run) => return Ok(None),
            Some(run) => {
                let mut transcript =
                    Transcript::new(api.node.runtime().clone(), pass.sight.clone()).without_words();
                transcript.update(&run).await.map_err(refusal::of)?;
                Source::Run(Box::new(Live::new(api, run)), Box::new(transcript))
            }
            None => match kept(api, pass, &wanted).await? {
                Some(messages) => Source::Kept(messages),
                None => return Ok(None),
            },
        };
        Ok(Some(Self {
            wanted,
            source,
            sent: None,
            counted: None,
        }))
    }

    fn run(&self) -> Option<&Run> {
        match &self.source {
            Source::Run(live, _) => Some(live.run()),
            Source::Kept(_) => None,
        }
    }

    /// Charges the answers that the turn keeps while it waits to the node's memory. They count double, since a
    /// transcript has two copies.
    pub(super) fn count(&mut self, memory: &Memory) {
        let bytes: usize = self.messages().iter().map(history::size).sum();
        // Renewing the charge for each piece of text would look like progress to other work that waits for memory.
        if is_large(bytes.abs_diff(self.counted.as_ref().map_or(0, |(bytes, _)| *bytes))) {
            self.counted = Some((bytes, memory.charge(2 * bytes)));
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.run().is_none_or(|run| run.status().is_ended())
    }

    /// Whether the turn was queued before it started, so that earlier answers may have grown in the meantime.
    pub(super) fn has_waited(&self) -> bool {
        self.run()
            .is_some_and(|run| run.started_at != Some(run.created_at))
    }

    pub(super) fn current(&self) -> Current<'_> {
        Current {
            run: self.wanted.run,
            messages: self.messages(),
            has_ended: self.has_ended(),
        }
    }

    fn messages(&self) -> &[Message] {
        match &self.source {
            Source::Run(_, transcript) => transcript.messages(),
            Source::Kept(messages) => messages,
        }
    }

    /// Whether the turn has a message with this id.
    pub(super) fn has_message(&self, id: &str) -> bool {
        self.messages().iter().any(|message| message.id() == id)
    }

    /// The wanted answer, and the answers after it.
    pub(super) fn answers(&self) -> impl Iterator<Item = &Answer> + Send {
        let messages = self.messages();
        let is_answer = |message: &Message| matches!(message, Message::Answer(_));
        let find = |id: &str, wants_answer: bool| {
            let is_it = |it: &Message| is_answer(it) == wants_answer && it.id() == id;
            messages.iter().position(is_it)
        };
        let last = messages.iter().rposition(is_answer);
        let start = match &self.wanted.answer {
            Which::First => Some(0),
            Which::Last => last,
            Which::After(id) => find(id, false).or(last),
            Which::Named(id) => find(id, true),
        };
        messages[start.unwrap_or(messages.len())..]
            .iter()
            .filter_map(answer_of)
    }

    /// Waits for frames of the run; `None` if no more will come. Dropping the future loses nothing.
    pub(super) async fn hear(&mut self, api: &Api) -> Result<Option<Bytes>, RouteError> {
        match &mut self.source {
            Source::Run(live, _) => live.hear(api).await,
            Source::Kept(_) => Ok(None),
        }
    }

    /// Brings the messages up to date with these frames.
    pub(super) async fn read(&mut self, frames: &[u8]) -> Result<(), RouteError> {
        match &mut self.source {
            Source::Run(live, transcript) => live.read(frames, Some(transcript)).await,
            Source::Kept(_) => Ok(()),
        }
    }
}

fn answer_of(message: &Message) -> Option<&Answer> {
    match message {
        Message::Answer(answer) => Some(answer),
        _ => None,
    }
}

/// The messages that the thread keeps of a turn whose run is gone.
async fn kept(api: &Api, pass: &Pass, wanted: &Wanted) -> Result<Option<Vec<Message>>, ApiError> {
    let runtime = api.node.runtime();
    let turn = match (wanted.number, &wanted.answer) {
        (Some(number), _) => {
            let read = Box::pin(runtime.sent_turns(&pass.thread, Some(number + 1), 1)).await;
            read.map_err(refusal::of)?.0.pop()
        }
        (None, Which::After(message)) => {
            let read = Box::pin(runtime.sent_turn(&pass.thread, message)).await;
            read.map_err(refusal::of)?
        }
        (None, Which::First | Which::Last | Which::Named(_)) => None,
    };
    let turn = turn.filter(|turn| turn.run == wanted.run && history::is_shown(pass, turn));
    Ok(turn.as_ref().map(of_kept))
}
