//! Extracts the cause of a failure from the standard error of a command that `crane work` ran. It keeps the last lines,
//! without stack frames, for the step's error message.

use std::collections::VecDeque;

/// Lines that are kept; enough for a chain of several causes.
const LINES: usize = 40;
/// Bytes that are quoted, not counting the last line. The error of a step has room for them.
const BYTES: usize = 2_000;
/// How the frames of a stack trace begin, behind their indentation.
const FRAMES: [&str; 2] = ["at ", "File \""];

/// The last lines, without the frames of stack traces.
#[derive(Default)]
pub(super) struct Tail {
    lines: VecDeque<String>,
    /// How many lines have followed the last one that was indented.
    since_indented: Option<usize>,
}

impl Tail {
    pub(super) fn push(&mut self, line: &str) {
        let is_indented = line.starts_with([' ', '\t']);
        self.since_indented = match is_indented {
            true => Some(0),
            false => self.since_indented.map(|lines| lines + 1),
        };
        let text = line.trim_start_matches([' ', '\t', '|']);
        let is_frame = is_indented && FRAMES.iter().any(|frame| text.starts_with(frame));
        if !is_frame && text.contains(char::is_alphanumeric) {
            self.lines.truncate(LINES - 1);
            self.lines.push_front(text.replace(char::is_control, " "));
        }
    }

    /// If the output ended with a stack trace, its kept lines joined into one. The last line alone is often a border or
    /// a version, with the causes above it.
    pub(super) fn trace(&self) -> Option<String> {
        self.since_indented.filter(|lines| *lines <= 3)?;
        let mut bytes = 0;
        let fitting = self.lines.iter().enumerate().take_while(|(place, line)| {
            bytes += if *place == 0 { 0 } else { line.len() };
            bytes <= BYTES
        });
        let mut lines: Vec<_> = fitting.map(|(_, line)| line.as_str()).collect();
        lines.reverse();
        (!lines.is_empty()).then(|| lines.join(" | "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace(text: &str) -> Option<String> {
        let mut tail = Tail::default();
        text.lines().for_each(|line| tail.push(line));
        tail.trace()
    }

    #[test]
    fn quotes_causes_without_frames() {
        let node = "Error: no charge\n    at pay (a.js:1)\n  [cause]: Error: no bank\n      at b.js:2\n}\nNode.js v20";
        assert_eq!(
            trace(node).as_deref(),
            Some("Error: no charge | [cause]: Error: no bank | Node.js v20")
        );
        let python = "  | ExceptionGroup: two\n    |   File \"a.py\", line 1\n    | KeyError: 'a'\n    +-----";
        assert_eq!(
            trace(python).as_deref(),
            Some("ExceptionGroup: two | KeyError: 'a'")
        );
    }

    #[test]
    fn does_not_quote_a_log() {
        assert_eq!(trace("starting\nno bank"), None);
        assert_eq!(trace("  50 %\none\ntwo\nthree\nno bank"), None);
    }

    #[test]
    fn keeps_the_end_of_a_long_trace() {
        let long = format!("{}  cause", "  a line of some length\n".repeat(1_000));
        let quoted = trace(&long).unwrap_or_default();
        assert!(quoted.ends_with("| cause") && quoted.len() < BYTES);
    }
}
