//! Makes untrusted text safe to display, by escaping the characters that control a terminal or the direction of text.

use std::borrow::Cow;
use std::fmt::Write as _;

use serde_json::Value;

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
