//! Tracks the *grounds* of a model's answer for a chat page: the model's reasoning, and the sources that it cites. The
//! `Sight` of the page's chat pass says how much of them is shown.
//!
//! While the model runs, the reasoning that precedes its text arrives in streamed pieces. When the attempt ends, the
//! recorded grounds replace those pieces, and bring the sources and any later reasoning.

use super::message::Text;
use super::sight::Sight;
use crate::delta::StepDelta;
use crate::ids::Attempt;
use crate::model::Grounds;

/// The reasoning and the sources that a page is shown for one step.
#[derive(Debug, Default)]
pub(super) struct ShownGrounds {
    shows_reasoning: bool,
    shows_all_sources: bool,
    grounds: Grounds,
    /// The attempt that streamed the reasoning, and its length in characters; `None` if it came from the record.
    pub(super) streamed: Option<(Attempt, usize)>,
    /// A counter that changes whenever the reasoning was replaced and not merely extended.
    version: u32,
}

/// The id of the reasoning that precedes the text with the id `text`.
pub(super) fn reasoning_id(text: &str) -> String {
    format!("{text}:reasoning")
}

impl ShownGrounds {
    pub(super) fn new(sight: &Sight) -> Self {
        Self {
            shows_reasoning: sight.reasoning,
            shows_all_sources: sight.sources,
            ..Self::default()
        }
    }

    /// The reasoning before the text.
    pub(super) fn reasoning(&self) -> &str {
        self.grounds.reasoning.trim()
    }

    /// Replaces the grounds with the recorded ones, without what the page may not see.
    pub(super) fn replace(&mut self, mut new: Grounds) {
        new.sources.retain(|it| it.web || self.shows_all_sources);
        if !self.shows_reasoning {
            (new.reasoning, new.later) = (String::new(), String::new());
        }
        self.version += u32::from(!new.reasoning.trim().starts_with(self.reasoning()));
        (self.grounds, self.streamed) = (new, None);
    }

    /// Adds a streamed piece of the running attempt's reasoning. Returns whether the page needs an update.
    pub(super) fn add(&mut self, piece: &StepDelta) -> bool {
        let own = self.streamed.filter(|(of, _)| *of == piece.attempt);
        let known = own.map_or(0, |(_, chars)| chars);
        // A piece that begins after the known text would leave a gap, because an earlier piece was lost.
        if !self.shows_reasoning || piece.from > known {
            return false;
        }
        // The first piece of an attempt discards the reasoning of any earlier attempt.
        if own.is_none() {
            self.replace(Grounds::default());
        }
        // A reader that reconnects gets the reasoning from its start again, so skip the known characters.
        let new = piece.text.chars().skip(known - piece.from);
        self.streamed = Some((piece.attempt, known + new.clone().count()));
        self.grounds.reasoning.extend(new);
        true
    }

    /// Returns up to three parts: the reasoning that preceded the text, the text with its sources, and the reasoning
    /// that came after the text's first word. Empty parts are left out.
    pub(super) fn around(&self, mut text: Text) -> Vec<Text> {
        let part = |id, words: &str, is_done| Text {
            is_reasoning: true,
            version: self.version,
            ..Text::new(id, words.to_owned(), is_done)
        };
        // Streamed reasoning is over as soon as the text begins.
        let is_done = self.streamed.is_none() || !text.text.is_empty();
        let before = part(reasoning_id(&text.id), self.reasoning(), is_done);
        let later = part(
            format!("{}:later", text.id),
            self.grounds.later.trim(),
            true,
        );
        text.sources.clone_from(&self.grounds.sources);
        // Only the first of the remaining parts may begin a step.
        let mut begins_step = text.begins_step;
        let mut parts = vec![before, text, later];
        parts.retain(|part| !part.text.is_empty());
        for part in &mut parts {
            part.begins_step = std::mem::take(&mut begins_step);
        }
        parts
    }
}
