//! Prints the effective configuration, with the origin of each value.

use serde_json::{Map, Value, json};

use super::origin::Origin;
use super::reader::Setting;

/// A configuration file with the same effect, with the origins as comments.
pub(super) fn text(settings: &[Setting]) -> String {
    let mut lines: Vec<(&str, String, &Origin)> = settings
        .iter()
        .map(|setting| {
            let (section, key) = split(&setting.name);
            let line = match &setting.value {
                Value::Null => format!("# {key} is not set"),
                value => format!("{key} = {}", written(value)),
            };
            (section, line, &setting.origin)
        })
        .collect();
    // A file may open each section only once.
    let sections: Vec<&str> = lines.iter().map(|(section, ..)| *section).collect();
    lines.sort_by_cached_key(|(own, ..)| sections.iter().position(|section| section == own));
    let width = lines.iter().map(|(_, line, _)| line.chars().count());
    // A long list must not move all comments off the screen.
    let width = width.filter(|width| *width <= 40).max().unwrap_or(0);
    let mut text = String::new();
    let mut open = "";
    for (section, line, origin) in &lines {
        if *section != open {
            let gap = if open.is_empty() { "" } else { "\n" };
            text.push_str(&format!("{gap}[{section}]\n"));
            open = section;
        }
        text.push_str(&format!("{line:width$}  # {origin}\n"));
    }
    text
}

/// By section and key.
pub(super) fn json(settings: &[Setting]) -> Value {
    let mut root = Map::new();
    for setting in settings {
        let (section, key) = split(&setting.name);
        let mut table = &mut root;
        for name in section.split('.') {
            let inner = table.entry(name).or_insert_with(|| json!({}));
            let Value::Object(inner) = inner else {
                return Value::Null;
            };
            table = inner;
        }
        let origin = setting.origin.to_string();
        table.insert(
            key.to_owned(),
            json!({"value": setting.value, "origin": origin}),
        );
    }
    Value::Object(root)
}

fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

/// A value in TOML. Strings, numbers and booleans are written as in JSON, and the keys of tables need no quotes.
fn written(value: &Value) -> String {
    match value {
        Value::Array(members) => {
            let members: Vec<String> = members.iter().map(written).collect();
            format!("[{}]", members.join(", "))
        }
        Value::Object(members) => {
            let member = |(key, value): (&String, &Value)| format!("{key} = {}", written(value));
            let members: Vec<String> = members.iter().map(member).collect();
            format!("{{ {} }}", members.join(", "))
        }
        other => other.to_string(),
    }
}
