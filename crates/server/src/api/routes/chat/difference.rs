//! Computes what a chat stream has to send: the difference between the current answer and the *baseline*, which records
//! what the page already has of it.
//!
//! A page can only be told that parts were added, that a text has grown or ended, and that a call has moved on. Any
//! other difference is [`Diverged`], and the stream starts over.

use std::hash::{DefaultHasher, Hasher as _};

use crane_core::run::view::chat::{Answer, Call, CallState, Part, Status, Text};

/// One update that the page has not received yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Change<'a> {
    /// There is a new text, of which the page has nothing yet.
    TextBegins(&'a Text),
    /// The text continues with these words.
    TextGrows(&'a Text, &'a str),
    /// The text is complete, and has its sources.
    TextEnds(&'a Text),
    /// There is a new call, which the page takes as running.
    CallBegins(&'a Call),
    /// The call has left the given stage, and has a new state.
    CallMoves(&'a Call, Stage),
    /// The answer has this status.
    Status(Status),
}

/// The state of a tool call as the page knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Running,
    /// It asks for the approval whose id has this [`digest`].
    Asking(u64),
    /// The page has answered the call's approval. The AI SDK keeps posting that answer until a response changes the
    /// call's state.
    Answered,
    Ended,
}

/// The answer does not extend what the page has.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Diverged;

/// What a page has of one answer, without the content.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    parts: Vec<Had>,
    status: Option<Status>,
}

#[derive(Debug)]
enum Had {
    /// A text that the page has posted, and that was not compared yet. It cannot be continued.
    Posted {
        id: Option<String>,
        /// `None` if the page knows that it is incomplete.
        content: Option<u64>,
        lacks_sources: bool,
    },
    Text {
        id: String,
        version: u32,
        bytes: usize,
        is_done: bool,
    },
    Call {
        id: String,
        input: Option<u64>,
        stage: Stage,
    },
}

/// Hashes a text for comparisons within one process.
pub(super) fn digest(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}

impl Stage {
    fn of(state: &CallState) -> Self {
        match state {
            CallState::Running => Self::Running,
            CallState::Asking { approval, .. } => Self::Asking(digest(approval)),
            _ => Self::Ended,
        }
    }
}

impl Baseline {
    /// The baseline of a page that has received all parts of `answer` in another way.
    pub(super) fn of(answer: &Answer) -> Self {
        let parts = answer.parts.iter().filter_map(|part| match part {
            Part::Text(text) => Some(Had::text(text, text.text.len(), text.is_done)),
            Part::Call(call) => Some(Had::call(call, Stage::of(&call.state))),
            _ => None,
        });
        let (parts, status) = (parts.collect(), None);
        Self { parts, status }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Adds a text that the page has posted; `None` stands for one that was cut off.
    pub(super) fn push_text(&mut self, id: Option<String>, text: Option<&str>) {
        let content = text.map(digest);
        self.parts.push(Had::Posted {
            id,
            content,
            lacks_sources: false,
        });
    }

    /// Notes that the page has no sources with the text that was added last.
    pub(super) fn lack_sources(&mut self) {
        if let Some(Had::Posted { lacks_sources, .. }) = self.parts.last_mut() {
            *lacks_sources = true;
        }
    }

    /// Adds a call that the page has posted, with its arguments if it keeps them as they were written.
    pub(super) fn push_call(&mut self, id: String, input: Option<&str>, stage: Stage) {
        let input = input.map(digest);
        self.parts.push(Had::Call { id, input, stage });
    }

    /// Notes that the page has the result of the call that was added last, if that has this id.
    pub(super) fn end_call(&mut self, ended: &str) {
        match self.parts.last_mut() {
            Some(Had::Call { id, stage, .. }) if id == ended => *stage = Stage::Ended,
            Some(_) | None => self.push_text(None, None),
        }
    }

    /// Reports each change that the page lacks of `answer`, and records it as sent. Unchanged parts are not read.
    pub(super) fn advance<'a>(
        &mut self,
        answer: &'a Answer,
        tell: &mut dyn FnMut(Change<'a>),
    ) -> Result<(), Diverged> {
        if answer.parts.len() < self.parts.len() {
            return Err(Diverged);
        }
        for (position, part) in answer.parts.iter().enumerate() {
            if position == self.parts.len() {
                let (had, change) = match part {
                    Part::Text(text) => (Had::text(text, 0, false), Change::TextBegins(text)),
                    Part::Call(call) => (Had::call(call, Stage::Running), Change::CallBegins(call)),
                    _ => return Err(Diverged),
                };
                self.parts.push(had);
                tell(change);
            }
            let had = &mut self.parts[position];
            match part {
                Part::Text(text) => had.advance_text(text, tell)?,
                Part::Call(call) => had.advance_call(call, answer.status, tell)?,
                _ => return Err(Diverged),
            }
        }
        if self.status.replace(answer.status) != Some(answer.status) {
            tell(Change::Status(answer.status));
        }
        Ok(())
    }
}

impl Had {
    fn text(text: &Text, bytes: usize, is_done: bool) -> Self {
        Self::Text {
            id: text.id.clone(),
            version: text.version,
            bytes,
            is_done,
        }
    }

    fn call(call: &Call, stage: Stage) -> Self {
        let (id, input) = (call.id.clone(), Some(digest(call.input.as_str())));
        Self::Call { id, input, stage }
    }

    fn advance_text<'a>(
        &mut self,
        text: &'a Text,
        tell: &mut dyn FnMut(Change<'a>),
    ) -> Result<(), Diverged> {
        match self {
            Self::Posted {
                id,
                content,
                lacks_sources,
            } if text.is_done
                && (text.sources.is_empty() || !*lacks_sources)
                && id.as_ref().is_none_or(|id| *id == text.id)
                && *content == Some(digest(&text.text)) =>
            {
                *self = Self::text(text, text.text.len(), true);
            }
            Self::Text {
                id,
                version,
                bytes,
                is_done,
            } if *id == text.id && *version == text.version => {
                let new = text.text.get(*bytes..).ok_or(Diverged)?;
                if *is_done && !(text.is_done && new.is_empty()) {
                    return Err(Diverged);
                }
                if !new.is_empty() {
                    tell(Change::TextGrows(text, new));
                }
                if text.is_done && !*is_done {
                    tell(Change::TextEnds(text));
                }
                (*bytes, *is_done) = (text.text.len(), text.is_done);
            }
            Self::Posted { .. } | Self::Text { .. } | Self::Call { .. } => return Err(Diverged),
        }
        Ok(())
    }

    fn advance_call<'a>(
        &mut self,
        call: &'a Call,
        status: Status,
        tell: &mut dyn FnMut(Change<'a>),
    ) -> Result<(), Diverged> {
        let Self::Call { id, input, stage } = self else {
            return Err(Diverged);
        };
        if *id != call.id {
            return Err(Diverged);
        }
        let now = Stage::of(&call.state);
        // The page knows that its approval lets the call run, so this update can wait. But the response must not end
        // with the call still `Answered`.
        let can_wait = *stage == Stage::Answered && now != Stage::Ended && !status.is_at_rest();
        if *stage == now || can_wait {
            return Ok(());
        }
        // Whoever approves a call through the API may change its arguments.
        let is_edited = input.is_some_and(|input| input != digest(call.input.as_str()));
        if *stage == Stage::Ended || is_edited {
            return Err(Diverged);
        }
        tell(Change::CallMoves(call, std::mem::replace(stage, now)));
        Ok(())
    }
}
