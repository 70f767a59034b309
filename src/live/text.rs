//! Prints the text that running steps stream, such as a model's answer, with each line prefixed by its step's name.
//!
//! On a terminal, whole lines go above the bars, and each unfinished line is redrawn among them. Elsewhere the oldest
//! step writes each piece at once and the others write whole lines, so that their words do not alternate.

use console::{Term, measure_text_width};
use crane_core::delta::StepDelta;
use crane_core::{Address, Record, Run, RunId};
use indicatif::ProgressBar;

use super::Live;
use crate::output;
use crate::output::foreign::{controls_display, for_display};

/// Steps whose unfinished lines a terminal shows at a time.
const OPEN_LINES: usize = 4;
/// Fewest columns for text, however long the name of its step is.
const LEAST_COLUMNS: usize = 20;

/// The text of one step.
#[derive(Debug)]
pub(super) struct StepText {
    run: RunId,
    step: Address,
    prefix: String,
    /// What is not written yet.
    rest: String,
    /// Whether the beginning of its current line is written.
    is_begun: bool,
    bar: Option<ProgressBar>,
}

impl Live {
    /// Shows a piece of a step's text.
    pub fn text(&mut self, run: RunId, delta: &StepDelta) {
        let position = self.position(run, &delta.step).unwrap_or_else(|| {
            let name = match self.several {
                true => format!("{run} {} |", delta.step),
                false => format!("{} |", delta.step),
            };
            self.texts.push(StepText {
                run,
                step: delta.step.clone(),
                prefix: self.paint.dim(harmless(&name)) + " ",
                rest: String::new(),
                is_begun: false,
                bar: None,
            });
            self.texts.len() - 1
        });
        self.texts[position].rest.push_str(&harmless(&delta.text));
        self.write(position);
    }

    /// Writes the rest of a text if this event ends its attempt.
    pub(super) fn end_text(&mut self, run: &Run, record: &Record) {
        if !self.texts.is_empty()
            && StepDelta::ENDED_BY.contains(&record.event.name())
            && let Some(step) = record.step.and_then(|(step, _)| run.address(step))
            && let Some(position) = self.position(run.id, &step)
        {
            let text = &mut self.texts[position];
            if !text.rest.is_empty() {
                text.rest.push('\n');
            }
            self.write(position);
            if let (Some(bar), Some(bars)) = (self.texts.remove(position).bar, &self.bars) {
                bars.remove_line(&bar);
            }
        }
    }

    fn position(&self, run: RunId, step: &Address) -> Option<usize> {
        self.texts
            .iter()
            .position(|text| text.run == run && text.step == *step)
    }

    fn write(&mut self, position: usize) {
        let text = &mut self.texts[position];
        let columns = self.bars.is_some().then(|| {
            let all = usize::from(Term::stderr().size().1);
            all.saturating_sub(measure_text_width(&text.prefix) + 1)
                .max(LEAST_COLUMNS)
        });
        let lines = take_lines(&mut text.rest, columns);
        if let Some(bars) = self.bars.as_ref().filter(|_| position < OPEN_LINES) {
            let bar = text.bar.get_or_insert_with(|| bars.add_line(position));
            bar.set_message(for_display(&format!("{}{}", text.prefix, text.rest)));
        }
        for line in lines {
            match (std::mem::take(&mut text.is_begun), &mut self.held) {
                (_, Some(held)) => held.push(format!("{}{line}", text.prefix)),
                (true, None) => output::note_part(&text.prefix, &(line + "\n"), true),
                (false, None) => output::note(&format!("{}{line}", text.prefix)),
            }
        }
        if position == 0 && self.bars.is_none() && self.held.is_none() && !text.rest.is_empty() {
            output::note_part(&text.prefix, &std::mem::take(&mut text.rest), text.is_begun);
            text.is_begun = true;
        }
    }
}

/// The text without characters that move the cursor or change the direction of a line, but with its line ends.
pub fn harmless(text: &str) -> String {
    let mut text = text.replace('\t', "    ");
    text.retain(|character| !controls_display(character));
    text
}

/// Takes the finished lines out of a text; with `columns`, long ones are broken between words.
fn take_lines(text: &mut String, columns: Option<usize>) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), text.as_str());
    while let Some((line, behind)) = split_line(rest, columns) {
        lines.push(line.to_owned());
        rest = behind;
    }
    text.drain(..text.len() - rest.len());
    lines
}

fn split_line(text: &str, columns: Option<usize>) -> Option<(&str, &str)> {
    let Some(columns) = columns else {
        return text.split_once('\n');
    };
    let mut width = 0;
    let (end, last) = text.char_indices().find(|(_, character)| {
        width += measure_text_width(character.encode_utf8(&mut [0; 4]));
        *character == '\n' || width > columns
    })?;
    let gap = match last {
        '\n' | ' ' => Some(end),
        _ => text[..end].rfind(' '),
    };
    Some(gap.map_or(text.split_at(end), |gap| (&text[..gap], &text[gap + 1..])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn breaks_long_lines_between_words() {
        let mut text = "one two three\n\n日本語日本語 and".to_owned();
        assert_eq!(
            take_lines(&mut text, Some(8)),
            ["one two", "three", "", "日本語日"]
        );
        assert_eq!(text, "本語 and");
    }

    #[test]
    fn removes_what_controls_a_terminal() {
        assert_eq!(harmless("a\x1b[2J\r\n\u{9b}b\u{202e}\x07"), "a[2J\nb");
    }
}
