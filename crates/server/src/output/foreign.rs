//! The filter for foreign text: errors of services, names and descriptions from workers, answers of models.
//!
//! Such text must not move the cursor, restyle the screen or reorder what a person reads. So the characters that could
//! are written as JSON writes them, such as `\u001b`; a JSON text that passes the filter keeps its value.
//!
//! Architecture Invariant: `output` filters all that it writes for people, so no command has to know which parts of a
//! line are foreign. Crane's own colors pass because each follows a random mark, which only this process knows.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use crane_core::foreign;

/// The random mark that precedes Crane's own styles. It has the form of a style itself, so that it has no width for
/// code that measures and cuts colored text.
static MARK: LazyLock<String> = LazyLock::new(|| {
    let random = RandomState::new().hash_one(());
    let [a, b, c, d] = [0, 16, 32, 48].map(|shift| 1_000 + (random >> shift) % 9_000);
    format!("\x1b[{a};{b};{c};{d}m")
});

/// Whether a character controls a terminal or the direction of text. Line ends and tabs do not count.
pub fn controls_display(character: char) -> bool {
    foreign::controls_display(character)
}

/// A style of Crane's own, such as `ESC[31m`, in the form that passes the filter.
pub(super) fn own_style(style: impl std::fmt::Display) -> String {
    format!("{}{style}", *MARK)
}

/// The text with escapes in place of the characters that control a display. Crane's own styles keep their marks, so
/// the result may pass the filter again.
pub(crate) fn escaped(text: &str) -> String {
    filter(text, |style| own_style(style))
}

/// The text on one line, with escapes in place of line breaks and of the characters that control a display.
pub(crate) fn escaped_line(text: &str) -> String {
    escaped(text).replace('\n', "\\n")
}

/// The text as it is written to a stream.
pub fn for_display(text: &str) -> String {
    filter(text, str::to_owned)
}

/// The text without Crane's own styles.
pub(super) fn unstyled(text: &str) -> String {
    pieces(text).map(|(_, plain)| plain).collect()
}

/// Each style of Crane's own, with the text up to the next one. The first style is empty.
fn pieces(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let pieces = text.split(MARK.as_str()).enumerate();
    pieces.map(|(position, piece)| {
        let codes = piece.strip_prefix("\x1b[").filter(|_| position > 0);
        let is_code = |character: char| character.is_ascii_digit() || character == ';';
        let rest = codes.and_then(|codes| codes.trim_start_matches(is_code).strip_prefix('m'));
        piece.split_at(piece.len() - rest.unwrap_or(piece).len())
    })
}

fn filter(text: &str, write_style: fn(&str) -> String) -> String {
    let mut shown = String::with_capacity(text.len());
    for (style, plain) in pieces(text) {
        if !style.is_empty() {
            shown.push_str(&write_style(style));
        }
        shown.push_str(&foreign::visible(plain));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::COLORS;

    #[test]
    fn only_the_styles_of_this_process_pass() {
        let line = format!(
            "{}: \x1b[31mall\u{9b}2J\r\n\u{202e}well\r",
            COLORS.bad("\x1b[8mx")
        );
        let shown = "\x1b[31m\\u001b[8mx\x1b[0m: \\u001b[31mall\\u009b2J\n\\u202ewell\\u000d";
        assert_eq!(for_display(&line), shown);
        assert_eq!(for_display(&escaped(&line)), shown);
        assert_eq!(console::measure_text_width(&COLORS.bad("four")), 4);
        assert_eq!(unstyled(&COLORS.bad("four")), "four");
    }

    #[test]
    fn json_keeps_its_value_and_ordinary_text_its_characters() {
        let value = serde_json::json!({"\u{202e}": "\\\u{7f}\u{9b}\x1b\u{2066}"});
        let shown = for_display(&value.to_string());
        assert!(shown.is_ascii() && !shown.contains('\u{7f}'), "{shown}");
        assert_eq!(shown.parse::<serde_json::Value>().unwrap(), value);
        let ordinary = "שלום 日本語 👩\u{200d}🚀\ta\nb";
        assert_eq!(for_display(ordinary), ordinary);
    }
}
