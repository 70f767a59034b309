//! Builds the hint for an error about an undefined path, such as a list of the members that do exist at that point.

use super::expression::kind_of;
use super::path::{Path, Segment};
use super::walk::{Found, follow, items, members};
use crate::plan::findings::nearest;

/// No more members than this are listed.
const MEMBERS: usize = 8;
/// Members with longer names are not listed.
const NAME_BYTES: usize = 64;

/// A path that does not exist in its document.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Missing {
    /// The path up to its first segment that does not exist, with the reason where it is known.
    pub(super) what: String,
    /// What is there instead, as the end of a sentence; empty when that does not help.
    pub(super) hint: String,
}

impl Missing {
    /// Describes a `path` that exists in `document` only up to the segment at `position`.
    pub(super) fn at(path: &Path, position: usize, document: &str) -> Self {
        let before = &path.segments[..position];
        let hint = match (follow(document, before), path.segments.get(position)) {
            (Found::Text(parent), Some(segment)) => hint(&path.prefix(position), parent, segment),
            _ => String::new(),
        };
        Self {
            what: path.prefix(position + 1),
            hint,
        }
    }
}

/// What `parent`, which is at `path`, has instead of `missing`.
fn hint(path: &str, parent: &str, missing: &Segment) -> String {
    match parent.as_bytes().first() {
        Some(b'{') => {}
        Some(b'[') => {
            let count = items(parent).count();
            let plural = if count == 1 { "" } else { "s" };
            return format!("; {path} has {count} item{plural}");
        }
        _ => return format!("; {path} is {}", kind_of(parent)),
    }
    let names: Vec<(&str, &str)> = members(parent)
        .map(|(name, value)| (name.trim_matches('"'), value))
        .collect();
    if names.is_empty() {
        return format!("; {path} is empty");
    }
    if let Segment::Key(key) = missing {
        let short = names.iter().map(|(name, _)| *name);
        let near = nearest(key, short.filter(|name| name.len() <= NAME_BYTES));
        if !near.is_empty() {
            return near;
        }
        let inside = names.iter().find(|(_, value)| {
            value.starts_with('{')
                && matches!(follow(value, std::slice::from_ref(missing)), Found::Text(_))
        });
        if let Some((name, _)) = inside {
            return format!("; did you mean {path}.{name}{missing}?");
        }
    }
    let listed = names.iter().map(|(name, _)| *name);
    let listed: Vec<&str> = listed
        .filter(|name| name.len() <= NAME_BYTES)
        .take(MEMBERS)
        .collect();
    match names.len() - listed.len() {
        0 => format!("; {path} has {}", listed.join(", ")),
        more => format!("; {path} has {} and {more} more", listed.join(", ")),
    }
}
