//! Text that somebody else wrote, made fit to be shown to a person or repeated in a refusal.

use std::borrow::Cow;
use std::fmt::Write as _;

use serde_json::Value;

use crate::limits;

/// What stays of each end of a word that is cut. Its last bytes are often the quote that closes a name.
const WORD_END_BYTES: usize = 40;
/// What stays of each end of a text that is cut. The first says what is wrong, and the last what to do.
const TEXT_END_BYTES: usize = 512;

/// Whether a character controls a terminal or the direction of text. Line ends and tabs do not count.
pub fn controls_display(character: char) -> bool {
    match character {
        '\n' | '\t' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            true
        }
        other => other.is_control(),
    }
}

/// The text with such characters written as JSON writes them, such as `\u001b`. A second pass changes nothing.
pub fn visible(text: &str) -> Cow<'_, str> {
    if !text.contains(controls_display) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\r' if characters.peek() == Some(&'\n') => {}
            // Writing to a string cannot fail.
            _ if controls_display(character) => {
                let _ = write!(shown, "\\u{:04x}", u32::from(character));
            }
            _ => shown.push(character),
        }
    }
    shown.into()
}

/// The text of a refusal, without the middle of the long names that it repeats.
pub fn cut(text: &str) -> Cow<'_, str> {
    if text.len() <= limits::REFUSAL_WORD_BYTES {
        return text.into();
    }
    let words = text.split_inclusive(char::is_whitespace);
    let words = words.map(|word| ends(word, limits::REFUSAL_WORD_BYTES, WORD_END_BYTES));
    // A name may have spaces.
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

/// Passes each string of a value through `rewrite`, and each name of a member.
pub fn rewrite_texts(value: &mut Value, rewrite: &impl Fn(&str) -> Cow<'_, str>) {
    match value {
        Value::String(text) => {
            if let Cow::Owned(rewritten) = rewrite(text) {
                *text = rewritten;
            }
        }
        Value::Array(items) => {
            for item in items {
                rewrite_texts(item, rewrite);
            }
        }
        Value::Object(members) => {
            for (name, mut member) in std::mem::take(members) {
                rewrite_texts(&mut member, rewrite);
                members.insert(rewrite(&name).into_owned(), member);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
