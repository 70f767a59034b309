//! Finds likely mistakes in the expressions of a plan, by the strings as they are written.

use serde_json::Value;

/// The names with which expressions begin. Templates of other programs seldom use them.
const ROOTS: [&str; 6] = ["input", "steps", "item", "output", "signals", "run"];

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
