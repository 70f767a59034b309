//! The forms in which commands print their results.

use clap::ValueEnum;

use crate::output;

/// How a list is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    /// For people
    #[default]
    Table,
    /// For programs
    Json,
    /// Identifiers alone, one a line
    Ids,
}

/// How one thing is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Shape {
    /// For people
    #[default]
    Text,
    /// For programs
    Json,
}

/// Prints these lines; nothing if there are none.
pub(super) fn print_lines(lines: impl IntoIterator<Item = String>) -> std::io::Result<()> {
    let lines = Vec::from_iter(lines);
    match lines.is_empty() {
        true => Ok(()),
        false => output::print(&lines.join("\n")),
    }
}

/// The host and port of an origin such as `https://example.com:8443`.
pub(super) fn host_of(origin: &str) -> &str {
    origin.split_once("://").map_or(origin, |(_, host)| host)
}
