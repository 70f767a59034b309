//! The *grounds* of a model's answer: its reasoning and the sources that it cites, in a form that may be shown to
//! people.

use serde::{Deserialize, Serialize};

use crate::limits;

/// The reasoning and the sources of an answer. They contain no signatures, encrypted data or quoted passages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Grounds {
    /// The reasoning before the first word of the answer.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reasoning: String,
    /// The reasoning after that word.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub later: String,
    /// What the answer cites, each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<Source>,
}

/// Something that an answer cites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Source {
    /// Its URL, whose scheme is `http` or `https`.
    pub url: Option<String>,
    /// Its title, or the name of its file.
    pub title: Option<String>,
    /// Whether the provider has found it on the web, and not among the documents of its customer.
    pub web: bool,
}

/// A [`Reply`](super::Reply) or a [`Completion`](super::Completion), with its grounds.
#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub struct Grounded<T> {
    /// The reply or the completion.
    pub answer: T,
    /// `None` if the answer has no reasoning and no sources, or if nobody has asked for them.
    pub grounds: Option<Grounds>,
}

impl Grounds {
    /// The bytes of all of its strings.
    pub fn size(&self) -> usize {
        let sources = self.sources.iter();
        let names = sources.flat_map(|source| source.url.iter().chain(&source.title));
        self.reasoning.len() + self.later.len() + names.map(String::len).sum::<usize>()
    }

    /// Truncates the reasoning at the same limit as streamed text. Hide secrets first, or the cut may leave the start
    /// of one.
    pub(crate) fn truncated(mut self) -> Self {
        for text in [&mut self.reasoning, &mut self.later] {
            text.truncate(text.floor_char_boundary(limits::TEXT_BYTES));
        }
        self
    }
}
