//! The text of a question as a page shows it: a heading, the lines below it, and the files that it names.
//!
//! ```text
//!   Pay 80 EUR?                          <h1>Pay 80 EUR?</h1>
//!   It is due today. {"$file": {…}}  ──> <p>It is due today.</p>  and the file, at ?file=ID
//! ```

use std::collections::BTreeSet;

use crane_core::file::{FileRef, essence};
use crane_core::tool::CallToApprove;
use serde_json::{Map, Value};

use super::arguments;
use super::html::Html;

/// How the JSON of a file begins.
const FILE_START: &str = "{\"$file\":";
/// The images that every browser shows, and that hold no script.
const IMAGES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];
/// How many images are displayed. Further files are only offered as links.
const SHOWN_IMAGES: usize = 12;
/// A longer first line is not a heading.
const HEADING_CHARS: usize = 160;

/// A question, split into its text, files and arguments.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Question {
    /// Its text with the names of files in place of their JSON, and without the files at its end.
    pub(super) text: String,
    /// Its files, each once.
    pub(super) files: Vec<FileRef>,
    /// The arguments of the call that the question is about.
    pub(super) arguments: Map<String, Value>,
}

impl Question {
    pub(super) fn read(written: &str) -> Self {
        let mut pieces = written.split(FILE_START);
        let mut text = pieces.next().unwrap_or_default().to_owned();
        let (mut files, mut seen, mut end) = (Vec::new(), BTreeSet::new(), text.len());
        for piece in pieces {
            let piece = format!("{FILE_START}{piece}");
            let mut values = serde_json::Deserializer::from_str(&piece).into_iter::<Value>();
            let file = values
                .next()
                .and_then(|value| FileRef::of_value(&value.ok()?)?.ok());
            let rest = match file {
                Some(file) => {
                    text.push_str(&format!("\u{201c}{}\u{201d}", file.name));
                    files.extend(seen.insert(file.id).then_some(file));
                    &piece[values.byte_offset()..]
                }
                None => &piece,
            };
            text.push_str(rest);
            if !rest.trim().is_empty() {
                end = text.len();
            }
        }
        if !text[..end].trim().is_empty() {
            text.truncate(text[..end].trim_end().len());
        }
        Self {
            text,
            files,
            ..Self::default()
        }
    }

    /// The question whether a call may be made.
    pub(super) fn about(call: &CallToApprove) -> Self {
        let plain = format!("Call {}?", call.target);
        let mut question = Self::read(call.text.as_deref().unwrap_or(&plain));
        if let Some(warning) = &call.warning {
            question.text = format!("{}\n{warning}", question.text);
        }
        for file in call
            .files
            .iter()
            .filter_map(|it| FileRef::of_value(it)?.ok())
        {
            if question.files.iter().all(|known| known.id != file.id) {
                question.files.push(file);
            }
        }
        question.arguments.clone_from(&call.arguments);
        question
    }

    /// The first line if it can be a heading, and the rest. Nothing is left out, since a person decides by it.
    pub(super) fn heading(&self) -> (Option<&str>, &str) {
        let text = self.text.trim();
        let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
        match first.is_empty() || first.chars().count() > HEADING_CHARS {
            true => (None, text),
            false => (
                Some(first.trim_end()),
                rest.trim_start_matches(['\r', '\n']),
            ),
        }
    }

    /// Adds what stands below the heading.
    pub(super) fn write(&self, html: &mut Html) {
        if let (_, rest) = self.heading()
            && !rest.is_empty()
        {
            html.classed("p", "more", rest);
        }
        if !self.arguments.is_empty() {
            arguments::write(html, &self.arguments);
        }
        if !self.files.is_empty() {
            html.element("ul", &[("class", "files")], |html| {
                for (position, file) in self.files.iter().enumerate() {
                    html.element("li", &[], |html| offer(html, file, position < SHOWN_IMAGES));
                }
            });
        }
    }
}

fn offer(html: &mut Html, file: &FileRef, may_show: bool) {
    let address = format!("?file={}", file.id);
    let is_image = IMAGES.contains(&essence(&file.media_type).as_str());
    if may_show && is_image {
        html.void("img", &[("src", &address), ("alt", &file.name)]);
    }
    // A new tab keeps the comment that was typed so far.
    html.element("a", &[("href", &address), ("target", "_blank")], |html| {
        html.element("span", &[], |html| {
            html.line("b", &file.name);
            html.line("small", &size(file.bytes));
        });
        html.classed(
            "span",
            "verb",
            if is_image { "Enlarge" } else { "Download" },
        );
    });
}

fn size(bytes: u64) -> String {
    match bytes {
        0..1_000 => crate::output::counted(bytes, "byte"),
        1_000..999_500 => format!("{} kB", (bytes + 500) / 1_000),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use crane_core::file::FileId;

    use super::*;

    fn file(id: u128, name: &str) -> FileRef {
        FileRef {
            id: FileId(id),
            name: name.to_owned(),
            media_type: "application/pdf".to_owned(),
            bytes: 3,
        }
    }

    #[test]
    fn files_become_names_and_leave_the_end() {
        let files = vec![file(1, "{\"$file\":}.pdf"), file(2, "b.pdf")];
        let (a, b) = (files[0].to_value(), files[1].to_value());
        let text = "Is “b.pdf” paid?\nSee below.".to_owned();
        let question = Question::read(&format!("Is {b} paid?\nSee below. {a} {b}\n"));
        assert_eq!(question.heading(), (Some("Is “b.pdf” paid?"), "See below."));
        let files = Vec::from_iter(files.into_iter().rev());
        assert_eq!((question.text, question.files), (text, files));
        assert_eq!(Question::read(&b.to_string()).text, "“b.pdf”");
    }

    #[test]
    fn what_only_looks_like_a_file_stays_text() {
        for text in [r#"Pay {"$file":{"id":"7"}} {"$file": 80"#, "{\"$file\":"] {
            let question = Question::read(text);
            assert_eq!((question.text.as_str(), question.files.len()), (text, 0));
        }
        let long = "word ".repeat(40) + "end";
        assert_eq!(Question::read(&long).heading(), (None, long.as_str()));
    }
}
