//! Streams a model's reasoning while its call runs. Only the runs of threads do that, since only chats show reasoning.

use std::sync::{Mutex, PoisonError};

use crane_core::delta::Channel;

use crate::ports::texts::TextWriter;
use crate::ports::tool::{Followers, Origin};

/// Streams the reasoning of one attempt. Drop it before the attempt ends.
#[derive(Debug)]
pub(crate) struct ReasoningWriter(Mutex<TextWriter>);

impl ReasoningWriter {
    pub(crate) fn new(followers: &Followers, origin: &Origin) -> Box<Self> {
        let writer = followers.writer(origin, Channel::Reasoning);
        Box::new(Self(Mutex::new(writer)))
    }

    /// As [`TextWriter::push`].
    pub(crate) fn push(&self, piece: &str) {
        if !piece.is_empty() {
            let mut writer = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            writer.push(piece);
        }
    }
}
