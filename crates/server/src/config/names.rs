//! The names of nodes, tokens, workers and other entries.

/// Longest name of a node or a zone, or id of a cluster, in characters.
pub(super) const NAME_CHARS: usize = 64;

/// Whether `text` may name a node.
pub(super) fn is_name(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !text.is_empty() && text.len() <= NAME_CHARS && text.chars().all(is_plain)
}
