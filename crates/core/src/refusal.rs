//! Shortens error messages that quote long parts of a request, by cutting out the middle.

use std::borrow::Cow;

use crate::limits;

/// What stays of each end of a word that is cut. Its last bytes are often the quote that closes a name.
const WORD_END_BYTES: usize = 40;
/// What stays of each end of a text that is cut. The first says what is wrong, and the last what to do.
const TEXT_END_BYTES: usize = 512;

/// The text of a refusal, without the middle of the long names that it repeats.
pub fn cut(text: &str) -> Cow<'_, str> {
    if text.len() <= limits::REFUSAL_WORD_BYTES {
        return text.into();
    }
    let words = text.split_inclusive(char::is_whitespace);
    let words = words.map(|word| ends(word, limits::REFUSAL_WORD_BYTES, WORD_END_BYTES));
    // A long name may contain spaces, so limit the whole text as well.
    let text = String::from_iter(words);
    let text = ends(&text, limits::REFUSAL_TEXT_BYTES, TEXT_END_BYTES);
    text.into_owned().into()
}

/// A text of more than `most` bytes with only `kept` bytes of each end.
fn ends(text: &str, most: usize, kept: usize) -> Cow<'_, str> {
    if text.len() <= most {
        return text.into();
    }
    let first = &text[..text.floor_char_boundary(kept)];
    let last = &text[text.floor_char_boundary(text.len() - kept)..];
    format!("{first}…{last}").into()
}
