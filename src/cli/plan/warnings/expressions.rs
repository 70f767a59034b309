//! Finds likely mistakes in the expressions of a plan, by the strings as they are written.

use crane_core::StepStatus;
use crane_core::tool::ErrorKind;
use serde_json::Value;

/// The names with which expressions begin. Templates of other programs seldom use them.
const ROOTS: [&str; 6] = ["input", "steps", "item", "output", "signals", "run"];

/// The characters around a string literal.
const QUOTES: [char; 2] = ['\'', '"'];

/// Calls `look` with the place and the content of each string in a value.
pub(super) fn strings(value: &Value, path: &str, look: &mut dyn FnMut(&str, &str)) {
    match value {
        Value::String(text) => look(path.trim_start_matches('.'), text),
        Value::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                strings(item, &format!("{path}[{position}]"), look);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                strings(member, &format!("{path}.{}", name.escape_debug()), look);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The content of the first `{{ ... }}` that begins like an expression.
pub(super) fn braces(text: &str) -> Option<&str> {
    text.split("{{").skip(1).find_map(|rest| {
        let inner = rest.split_once("}}")?.0.trim();
        let root = inner.split(['.', '[', ' ', '|']).next()?;
        let is_path = root == "item" || inner[root.len()..].starts_with(['.', '[']);
        (ROOTS.contains(&root) && is_path && !inner.contains(char::is_control)).then_some(inner)
    })
}

/// Whether the input of an undo reads the output of its step, and has no value for a missing one.
pub(super) fn needs_output(input: &Value, step: &str) -> bool {
    let own = format!("steps.{step}.output");
    let is_output = |path: &str| {
        let mut rests = ["output", &own]
            .into_iter()
            .filter_map(|name| path.strip_prefix(name));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let mut needs = false;
    strings(input, "", &mut |_, text| {
        for rest in text.split("${").skip(1) {
            let expression = rest.split('}').next().unwrap_or(rest);
            let words = || expression.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c));
            let is_guarded =
                words().any(|word| ["default", "defined", "undefined"].contains(&word));
            needs |= !is_guarded && words().any(is_output);
        }
    });
    needs
}

/// A warning for each comparison of a step's status or error kind with a string that it never is.
pub(super) fn impossible_comparisons(text: &str) -> impl Iterator<Item = String> {
    let starts = text.match_indices("steps.");
    starts.filter_map(move |(at, _)| impossible_comparison(&text[..at], &text[at..]))
}

/// The warning for the path with which `rest` begins.
fn impossible_comparison(before: &str, rest: &str) -> Option<String> {
    let is_path = |c: char| c.is_alphanumeric() || "._-".contains(c);
    if before.ends_with(is_path) {
        return None;
    }
    let (path, after) = rest.split_at(rest.find(|c| !is_path(c)).unwrap_or(rest.len()));
    let (step, field) = path.strip_prefix("steps.")?.split_once('.')?;
    let statuses = StepStatus::ALL.map(StepStatus::as_str);
    let kinds = ErrorKind::ALL.map(ErrorKind::as_str);
    let valid = match field {
        "status" => statuses.as_slice(),
        "error.kind" => kinds.as_slice(),
        _ => return None,
    };
    let (default, after) = match after.trim_start().strip_prefix('|') {
        Some(filter) => filter
            .trim_start()
            .strip_prefix("default(")?
            .split_once(')')?,
        None => ("", after),
    };
    let literal = compared_literal(before.trim_end(), after.trim_start())?;
    let is_default = leading_literal(default).is_some_and(|(default, _)| default == literal);
    if is_default || valid.contains(&literal) {
        return None;
    }
    let meant = match literal.contains("unknown") {
        true => ErrorKind::OutcomeUnknown.as_str(),
        false => literal,
    };
    let advice = match kinds.contains(&meant) {
        true => format!("compare steps.{step}.error.kind | default('') with '{meant}'"),
        false => format!("use one of {}", valid.join(", ")),
    };
    Some(format!("{path} is never {literal:?}; {advice}"))
}

/// The string with which `==` or `!=` compares the value between `before` and `after`. `None` if either side is only
/// a part of its operand.
fn compared_literal<'t>(before: &'t str, after: &'t str) -> Option<&'t str> {
    let operators = ["==", "!="];
    let right = operators.into_iter().find_map(|is| after.strip_prefix(is));
    let (before, literal, after) = match right {
        Some(right) => {
            let (literal, after) = leading_literal(right)?;
            (before, literal, after)
        }
        None => {
            let left = operators.into_iter().find_map(|is| before.strip_suffix(is));
            let left = left?.trim_end();
            let quote = left.chars().next_back().filter(|c| QUOTES.contains(c))?;
            let (before, literal) = left.strip_suffix(quote)?.rsplit_once(quote)?;
            (before, literal, after)
        }
    };
    let is_part = before.trim_end().ends_with(['~', '+'])
        || after.trim_start().starts_with(['~', '+', '|', '[', '.']);
    (!is_part).then_some(literal)
}

/// The content of the string literal with which `text` begins, and what follows it.
fn leading_literal(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let quote = text.chars().next().filter(|c| QUOTES.contains(c))?;
    text.strip_prefix(quote)?.split_once(quote)
}
