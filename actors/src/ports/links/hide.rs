//! Keeps answer links out of the record. A link contains a signature (*proof*) that lets anybody answer a run, so each
//! one in a tool's output is replaced with its placeholder, whichever step and run it belongs to.

use crane_core::run::{LINK, LinkPlace};
use serde_json::Value;

use super::{PATH, PROOF_CHARS, is_proof, read, run_of};

/// A slash as it is, and in a URL, in JSON, in JSON inside of JSON, and in HTML.
const SLASHES: [&str; 9] = [
    "/", "%2F", "%2f", r"\/", r"\u002F", r"\u002f", r"\\/", "&#x2F;", "&#47;",
];

/// Puts the placeholders back where a value has links, of whichever step and run.
pub(crate) fn hide(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Some(hidden) = hidden(text) {
                *text = hidden;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(hide),
        Value::Object(members) => {
            members.values_mut().for_each(hide);
            if members.keys().any(|key| hidden(key).is_some()) {
                let shown = std::mem::take(members).into_iter();
                *members = shown
                    .map(|(key, value)| (hidden(&key).unwrap_or(key), value))
                    .collect();
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Whether [`hidden`] may find a link in any part of the text.
pub(crate) fn may_have_link(text: &str) -> bool {
    let has_slash = |behind: &str| SLASHES.iter().any(|slash| behind.starts_with(slash));
    text.contains(PATH) && text.split(PATH).skip(1).any(has_slash)
}

/// The text with placeholders in place of links; `None` when it has none.
pub(crate) fn hidden(text: &str) -> Option<String> {
    // Most strings are short, and a search takes longer to prepare than to run on them.
    if text.len() < PROOF_CHARS {
        return None;
    }
    let mut output = String::new();
    let mut copied = 0;
    for (at, _) in text.match_indices(PATH) {
        let behind = text.get(at + PATH.len()..).unwrap_or_default();
        let mut slash = SLASHES.into_iter();
        let Some(token) = slash.find_map(|slash| behind.strip_prefix(slash)) else {
            continue;
        };
        let Some((length, place)) = token_at(token).filter(|_| at >= copied) else {
            continue;
        };
        let before = text.get(copied..at).unwrap_or_default();
        output.push_str(&before[..address_at(before)]);
        output.push_str(LINK);
        output.push_str(&place.to_string());
        copied = text.len() - token.len() + length;
    }
    if copied == 0 {
        return None;
    }
    output.push_str(text.get(copied..).unwrap_or_default());
    Some(output)
}

/// The token at the start of a text: its length, and what it leads to.
fn token_at(text: &str) -> Option<(usize, LinkPlace)> {
    run_of(text)?;
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let length = text.bytes().take_while(is_part).count();
    let words = text.get(..length)?.match_indices('.').map(|(at, _)| at);
    // Take the last word that can be a proof, since a sentence may continue after the link.
    let proof = words.skip(1).filter(|at| {
        let proof = text.get(at + 1..at + 1 + PROOF_CHARS);
        proof.is_some_and(is_proof)
    });
    let proof = proof.last()?;
    let (_, place) = read(text.get(..proof)?)?;
    Some((proof + 1 + PROOF_CHARS, place))
}

/// If the text ends with the address of a node, the offset at which that begins; otherwise the length of the text.
fn address_at(text: &str) -> usize {
    let schemes = [
        "http:", "https:", "http%3A", "https%3A", "http%3a", "https%3a",
    ];
    let start = schemes.iter().filter_map(|scheme| text.rfind(scheme)).max();
    let is_url = |character: char| !character.is_whitespace() && !"\"'<>()".contains(character);
    let is_address = |start: &usize| text[*start..].chars().all(is_url);
    start.filter(is_address).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn token(place: &str) -> String {
        let run = "01890a5d-ac96-774b-bcce-b302099a8057";
        format!("{run}.{place}.{}", "0123456789abcdef".repeat(2))
    }

    #[test]
    fn hides_a_link_whose_slashes_are_escaped() {
        let token = format!(
            "0199aaaa-0000-7000-8000-000000000000.w.{}",
            "0".repeat(PROOF_CHARS)
        );
        for slash in SLASHES {
            let text = format!("see https://crane.example/answer/{token}").replace('/', slash);
            assert_eq!(hidden(&text).as_deref(), Some("see answer://w"), "{slash}");
        }
    }

    #[test]
    fn finds_links_in_a_text_with_their_addresses() {
        let url = format!(
            "https://crane.example/sub/answer/{}",
            token("w.chat.-.page.1")
        );
        let text = format!("http://x see {url}. Or <a href=\"{url}\">, {url} {url}");
        let place = "answer://w@chat.*.page.1";
        let wanted = format!("http://x see {place}. Or <a href=\"{place}\">, {place} {place}");
        assert_eq!(hidden(&text), Some(wanted));
        let encoded = url.replace(':', "%3A").replace('/', "%2F");
        let wanted = format!("?to={place}&x=1");
        assert_eq!(hidden(&format!("?to={encoded}&x=1")), Some(wanted));
        let path = format!("/answer/{}", token("w"));
        assert_eq!(hidden(&path).as_deref(), Some("/answer://w"));
        for other in ["", "answer/", "an answer/0.1", &token("w"), &path[..78]] {
            assert_eq!(hidden(other), None, "{other}");
        }
    }

    #[test]
    fn hides_links_in_all_of_a_value() {
        let url = format!("http://[::1]:8080/answer/{}", token("paid"));
        let mut value = json!({ "a": [1, url, { url.as_str(): null }], "b": "answer" });
        hide(&mut value);
        let wanted = json!({ "a": [1, "answer://paid", { "answer://paid": null }], "b": "answer" });
        assert_eq!(value, wanted);
    }
}
