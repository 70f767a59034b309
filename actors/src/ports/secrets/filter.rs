//! Masks secrets and answer links in streamed text. A secret may be split between pieces, so any ending that could be
//! the beginning of one is held back until the next piece.

use std::sync::{Arc, PoisonError, RwLock};

use super::masker::{Masker, partial_at};
use crate::ports::links;

/// Up to this many bytes at the end of a word are passed on even if a secret begins with them. Otherwise a key that
/// begins with `s` would delay the last letter of every plural.
const CHANCE_BYTES: usize = 2;
/// What comes before the token of a link.
const LINK_PATH: &str = "/answer/";
/// Longest link that is held back, in bytes.
const LINK_BYTES: usize = 4_096;

/// The filter of one text.
#[derive(Clone)]
pub(crate) struct TextFilter {
    masker: Arc<RwLock<Arc<Masker>>>,
    /// The end of the text, which may be the beginning of a secret.
    pending: String,
    /// How many bytes of `pending` were already passed on.
    passed: usize,
}

impl TextFilter {
    pub(super) fn new(masker: Arc<RwLock<Arc<Masker>>>) -> Self {
        Self {
            masker,
            pending: String::new(),
            passed: 0,
        }
    }

    /// Takes a piece, and returns what may be shown now.
    pub(crate) fn push(&mut self, piece: &str) -> String {
        let masker = self.masker.read().unwrap_or_else(PoisonError::into_inner);
        self.pending.push_str(piece);
        let masked = masker.text(&self.pending);
        if let Some(masked) = links::hidden(masked.as_deref().unwrap_or(&self.pending)).or(masked) {
            if !masked.starts_with(&self.pending[..self.passed]) {
                self.passed = 0;
            }
            self.pending = masked;
        }
        let text = &self.pending;
        let open = masker.partial_at(text).min(partial_link_at(text));
        let is_in_word = open < self.passed || text[..open].ends_with(char::is_alphanumeric);
        let end = match is_in_word && text.len() - open <= CHANCE_BYTES {
            true => text.len(),
            false => open.max(self.passed),
        };
        let shown = text[self.passed..end].to_owned();
        self.passed = end - open;
        self.pending = text[open..].to_owned();
        shown
    }

    /// What is held back; it may be shown when the text has ended.
    pub(crate) fn rest(&self) -> &str {
        &self.pending[self.passed..]
    }
}

/// The offset of a link that may continue in the next piece; otherwise the length of the text.
fn partial_link_at(text: &str) -> usize {
    let is_open =
        |at: &usize| text.len() - at < LINK_BYTES && !text[*at..].contains(char::is_whitespace);
    text.rfind(LINK_PATH)
        .filter(is_open)
        .unwrap_or_else(|| partial_at(text, LINK_PATH))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter() -> TextFilter {
        TextFilter::new(Arc::new(RwLock::new(Arc::new(Masker::new(vec![
            "sk-sésame".to_owned(),
        ])))))
    }

    fn in_pieces(text: &str, length: usize) -> String {
        let (mut filter, all) = (filter(), text.chars().collect::<Vec<_>>());
        let shown: String = all
            .chunks(length)
            .map(|piece| filter.push(&String::from_iter(piece)))
            .collect();
        shown + filter.rest()
    }

    #[test]
    fn hides_secrets_and_links_wherever_the_text_is_cut() {
        let proof = "0123456789abcdef".repeat(2);
        let link =
            format!("see http://a/answer/01890a5d-ac96-774b-bcce-b302099a8057.w.{proof} now");
        for length in 1..30 {
            assert_eq!(
                in_pieces("é sk-sésame, asks sk-sé", length),
                "é ***, asks sk-sé"
            );
            assert!(!in_pieces("wordsk-sésame", length).contains('-'));
            assert!(!in_pieces(&link, length).contains("0123"));
        }
    }

    #[test]
    fn passes_on_ordinary_words_at_once() {
        assert_eq!(filter().push("two words"), "two words");
    }
}
