//! Formats why a workflow is held for a person: its replay no longer matches the record (a *divergence*). The recorded
//! call and the new one are shown side by side.
//!
//! ```text
//!             RECORDED        NEW
//!     step    order.charge.1  not made
//!     call    charge          charge
//!     .card   "4242"          "4242"
//!   * .cents  4200            4300
//! ```

use crane_core::event::{Divergence, ShownCall};
use serde_json::Value;

use super::{Table, one_line};

/// Longest value of a member, in characters.
const VALUE_CHARS: usize = 44;
/// Characters of a long value that are shown before the first one that differs.
const CONTEXT_CHARS: usize = 12;
/// Longest name of a member, and longest input of a call that is only listed.
const NAME_CHARS: usize = 24;
const INPUT_CHARS: usize = 160;
/// Members that are equal are left out of an input with more than this many.
const MEMBERS: usize = 12;
/// The note for two calls that look the same. They differ in a part of which the record has only a hash.
const UNSEEN: &str =
    "  they differ in what is not shown, such as the id that the model has given the tool call";

/// Why the workflow is held, what its code does, and what it has recorded instead. It has no colors.
pub fn describe(divergence: &Divergence) -> String {
    let mut lines = vec![one_line(&divergence.reason, usize::MAX)];
    let recorded = divergence.recorded.as_slice();
    let twin = divergence.call.as_ref().and_then(|new| {
        let same = recorded.iter().position(|old| old.target == new.target);
        // A recorded call of another target is paired with the new call only if it has a result that could be kept.
        let first = recorded.first().filter(|_| divergence.may_keep);
        Some((same.or(first.map(|_| 0))?, new))
    });
    match (twin, &divergence.call, &divergence.error) {
        (Some((old, new)), ..) => {
            let table = side_by_side(&recorded[old], new).render();
            lines.extend(table.lines().map(|line| format!("  {line}")));
            let old = &recorded[old];
            if divergence.may_keep && old.site() == new.site() && old.input == new.input {
                lines.push(UNSEEN.to_owned());
            }
        }
        (None, Some(new), _) => lines.push(format!("  new call: {}", brief(new))),
        (None, None, Some(error)) => {
            lines.push(format!(
                "  the code raises: {}",
                one_line(error, usize::MAX)
            ));
        }
        (None, None, None) => {}
    }
    for (position, call) in recorded.iter().enumerate() {
        if twin.is_none_or(|(old, _)| old != position) {
            lines.push(format!("  recorded as {}: {}", address(call), brief(call)));
        }
    }
    lines.join("\n")
}

/// The answers that a person can give to the held workflow, each with what it does.
pub fn choices(divergence: &Divergence) -> Vec<(&'static str, &'static str)> {
    let fail = ("fail", "fail the workflow");
    if divergence.error.is_some() {
        return vec![fail];
    }
    let has_call = divergence.call.is_some();
    let keep = has_call && divergence.may_keep;
    let repeat = match has_call {
        true => "make the new call as well, which may repeat an effect",
        false if divergence.recorded.is_empty() => "run the current code anyway",
        false => "let the code end without the recorded calls",
    };
    let keep = keep.then_some(("keep", "use the recorded result"));
    let others = [("repeat", repeat), fail];
    keep.into_iter().chain(others).collect()
}

fn address(call: &ShownCall) -> String {
    call.step
        .as_ref()
        .map_or("not made", |step| step.as_str())
        .to_owned()
}

fn callee(call: &ShownCall) -> String {
    let label = call.name.as_ref().map(|name| format!(" ({name})"));
    one_line(
        &format!("{}{}", call.target, label.unwrap_or_default()),
        VALUE_CHARS,
    )
}

fn brief(call: &ShownCall) -> String {
    format!(
        "{} {}",
        callee(call),
        one_line(call.input.as_str(), INPUT_CHARS)
    )
}

fn side_by_side(old: &ShownCall, new: &ShownCall) -> Table {
    let mut table = Table::new(["", "RECORDED", "NEW"]);
    table.row(["  step".to_owned(), address(old), address(new)]);
    let mut row = |name: &str, old: String, new: String| {
        let mark = if old == new { ' ' } else { '*' };
        let [old, new] = excerpts(&old, &new);
        table.row([format!("{mark} {}", one_line(name, NAME_CHARS)), old, new]);
    };
    row("call", callee(old), callee(new));
    match (old.input.to_value(), new.input.to_value()) {
        (Value::Object(old), Value::Object(new)) => {
            let added = new.keys().filter(|name| !old.contains_key(*name));
            let is_short = old.len().max(new.len()) <= MEMBERS;
            let text = |value: Option<&Value>| value.map_or("-".to_owned(), Value::to_string);
            for name in old.keys().chain(added) {
                if is_short || old.get(name) != new.get(name) {
                    row(
                        &format!(".{name}"),
                        text(old.get(name)),
                        text(new.get(name)),
                    );
                }
            }
        }
        (old, new) => row("input", old.to_string(), new.to_string()),
    }
    table
}

/// Two texts, shortened so that the first difference between them is visible.
fn excerpts(old: &str, new: &str) -> [String; 2] {
    let pairs = old.chars().zip(new.chars());
    let same = pairs.take_while(|(old, new)| old == new).count();
    let is_long = [old, new]
        .iter()
        .any(|text| text.chars().count() > VALUE_CHARS);
    let skipped = match is_long && old != new && same > 2 * CONTEXT_CHARS {
        true => same - CONTEXT_CHARS,
        false => 0,
    };
    [old, new].map(|text| {
        let rest = text.chars().skip(skipped);
        let shown: String = (skipped > 0)
            .then_some('…')
            .into_iter()
            .chain(rest)
            .collect();
        one_line(&shown, VALUE_CHARS)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_that_look_the_same_get_an_explanation() {
        for (cents, is_explained) in [(42, true), (43, false)] {
            let call = |cents: u32| ShownCall {
                step: None,
                target: crane_core::ids::ToolName::new("refund"),
                name: None,
                input: crane_core::json::Json::from_value(&cents.into()),
            };
            let divergence = Divergence {
                reason: "held".into(),
                call: Some(call(cents)),
                error: None,
                recorded: vec![call(42)],
                replaced: Vec::new(),
                passed: Vec::new(),
                may_keep: true,
                unmet: None,
            };
            assert_eq!(describe(&divergence).contains(UNSEEN), is_explained);
        }
    }

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let text = |end: &str| format!("{}{end}{}", "ä".repeat(100), "z".repeat(100));
        let [old, new] = excerpts(&text("Monday"), &text("Friday"));
        assert!(old.starts_with('…') && old.contains("äMondayz"), "{old}");
        assert!(new.ends_with('…') && new.contains("äFridayz"), "{new}");
        assert_eq!(excerpts("4200", "4300"), ["4200", "4300"]);
    }
}
