//! Builds the chat messages for one run of a thread, a *turn*. It feeds the core's pure view with the values that only
//! the store and the providers' response parsers can supply. A `Sight` says what the chat page may see.

use std::sync::Arc;

use crane_core::Run;
use crane_core::delta::{LivePiece, StepDelta};
use crane_core::model::Reply;
use crane_core::proxy::StoredAnswer;
use crane_core::run::view::chat::{Answer, Message, Sight, TurnMessages, UserMessage};

use super::{ReadError, Runtime, SentTurn};

/// What a page sees of one turn. It is given the same run each time, with more and more events.
#[derive(Debug)]
pub struct Transcript {
    runtime: Runtime,
    view: TurnMessages,
}

impl Transcript {
    /// A transcript that has no messages until its first update.
    pub fn new(runtime: Runtime, sight: Arc<Sight>) -> Self {
        let view = TurnMessages::new(sight);
        Self { runtime, view }
    }

    /// Leaves the user's messages empty, for a reader that needs only their ids.
    #[must_use]
    pub fn without_words(mut self) -> Self {
        self.view = self.view.without_words();
        self
    }

    /// Updates the messages from the run's current state. Each payload reference in the run must exist in the store.
    /// Dropping the future loses nothing.
    ///
    /// # Errors
    /// When the store fails, or has lost a payload.
    pub async fn update(&mut self, run: &Run) -> Result<(), ReadError> {
        let Self { runtime, view } = self;
        loop {
            let updated = view.update(run, &|route, answer| proxied_reply(runtime, route, answer));
            let Err(wanted) = updated else {
                return Ok(());
            };
            let bytes = Box::pin(runtime.payloads().range(&wanted.value, 0..wanted.bytes)).await?;
            // The start of a payload may end within a character.
            let text = String::from_utf8(bytes)
                .unwrap_or_else(|cut| String::from_utf8_lossy(cut.as_bytes()).into_owned());
            view.lend(&wanted, text);
        }
    }

    /// Takes a piece of live text. If the run has events that no update has seen, it appears with the next one.
    pub fn add_text(&mut self, run: &Run, piece: &StepDelta) {
        self.view.add_text(run, piece);
    }

    /// Takes a piece of live text or of reasoning, as [`Transcript::add_text`] does.
    #[doc(hidden)]
    pub fn add_piece(&mut self, run: &Run, piece: &LivePiece) {
        self.view.add_piece(run, piece);
    }

    /// The user's message if a chat page sent it, and then the answers with the messages between them.
    pub fn messages(&self) -> &[Message] {
        self.view.messages()
    }
}

/// The messages of a turn whose run was removed, from what the thread kept: its text, its files and its result.
pub fn of_kept(turn: &SentTurn) -> Vec<Message> {
    let sent = turn.message_id.as_ref().zip(turn.input.as_ref());
    let sent = sent.map(|(id, input)| UserMessage::of_input(id, input.as_str()));
    let answer = (turn.joined.is_none() && turn.workflow.is_some())
        .then(|| Answer::of_result(turn.run, turn.status, turn.result.as_ref()));
    let sent = sent.map(Message::User).into_iter();
    sent.chain(answer.map(Message::Answer)).collect()
}

/// Parses the model's reply from a stored response of the model proxy, and masks secrets as in the streamed text.
fn proxied_reply(runtime: &Runtime, route: &str, answer: &StoredAnswer) -> Option<Reply> {
    let mut reply = runtime.wires()?.reply_for_chat(route, answer)?;
    // The stored response hides secrets only within each block. Also hide those that span two, as the live text did.
    runtime.services.secrets.mask_reply(&mut reply.answer);
    runtime.services.secrets.mask_grounds(&mut reply.grounds);
    Some(reply.into_released_reply())
}
