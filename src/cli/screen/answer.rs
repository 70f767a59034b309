//! Parses a line that the user typed at a prompt: a yes or no with a comment, or the data that a question asks for.

use crane_core::number;
use serde_json::{Value, json};

/// A person's yes or no, and what follows it as a comment.
pub(super) fn verdict(line: &str) -> Result<Value, &'static str> {
    let line = line.trim();
    let (word, comment) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let word = word.trim_end_matches([',', ':', '.', ';']);
    let approved = match word.to_ascii_lowercase().as_str() {
        "y" | "yes" => true,
        "n" | "no" => false,
        _ => return Err("type y or n; a comment may follow, such as: n too expensive"),
    };
    Ok(match comment.trim() {
        "" => json!({ "approved": approved }),
        comment => json!({ "approved": approved, "comment": comment }),
    })
}

/// Reads a person's yes or no, as `verdict` does. A JSON object after a yes is the input that is approved.
pub(super) fn verdict_with_input(line: &str) -> Result<Value, &'static str> {
    let verdict = verdict(line)?;
    // A mistyped change must not become a comment that approves the call as it was.
    match verdict["comment"]
        .as_str()
        .filter(|rest| rest.contains('{'))
    {
        Some(rest) if verdict["approved"] == true => match number::read_exact(rest) {
            Ok(input) => Ok(json!({ "approved": true, "input": input })),
            Err(_) => Err("invalid JSON; type y and a whole object, such as: y {\"amount\": 5}"),
        },
        _ => Ok(verdict),
    }
}

/// A person's answer: a string, or JSON where the schema asks for something else.
pub(super) fn value(schema: Option<&Value>, line: &str) -> Result<Value, &'static str> {
    let text = line.trim();
    if text.is_empty() {
        return Err("type an answer");
    }
    Ok(match schema {
        Some(schema) if !accepts_text(schema, text) => {
            // Text that is not JSON is sent as a string, and the node's refusal then says what is expected.
            number::read_exact(text).unwrap_or_else(|_| text.into())
        }
        _ => text.into(),
    })
}

/// Whether the schema asks for a string, or lists this one.
fn accepts_text(schema: &Value, text: &str) -> bool {
    match (schema.get("type"), schema.get("enum")) {
        (Some(Value::Array(kinds)), _) => kinds.iter().any(|kind| kind == "string"),
        (Some(kind), _) => kind == "string",
        (None, Some(Value::Array(values))) => values.iter().any(|value| value == text),
        (None, _) => false,
    }
}

/// What the schema asks for, in a few words; `None` where any text will do.
pub(super) fn expected(schema: Option<&Value>) -> Option<String> {
    let schema = schema?;
    if let Some(Value::Array(values)) = schema.get("enum") {
        let names = values.iter().map(|value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        });
        return Some(names.collect::<Vec<_>>().join(", "));
    }
    if let Some(Value::Object(fields)) = schema.get("properties") {
        let names: Vec<&str> = fields.keys().map(String::as_str).collect();
        return Some(format!("a JSON object with {}", names.join(", ")));
    }
    let what = match schema.get("type")?.as_str()? {
        "boolean" => "true or false",
        "integer" => "a whole number",
        "number" => "a number",
        "object" => "a JSON object",
        "array" => "a JSON array",
        _ => return None,
    };
    Some(what.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_yes_or_no_may_have_a_comment() {
        assert_eq!(verdict(" Y\n"), Ok(json!({"approved": true})));
        assert_eq!(
            verdict("no,  too expensive\n"),
            Ok(json!({"approved": false, "comment": "too expensive"}))
        );
        for unclear in ["", "\n", "yn", "maybe", "1"] {
            assert!(verdict(unclear).is_err(), "{unclear:?}");
        }
    }

    #[test]
    fn an_answer_is_json_where_the_schema_asks_for_no_string() {
        let read = |schema: Value, line: &str| value(Some(&schema), line).unwrap();
        assert_eq!(value(None, "12\n"), Ok(json!("12")));
        assert_eq!(read(json!({"type": "string"}), "12"), json!("12"));
        assert_eq!(read(json!({"type": ["null", "string"]}), "12"), json!("12"));
        assert_eq!(read(json!({"type": "integer"}), "12"), json!(12));
        assert_eq!(read(json!({"type": "integer"}), "twelve"), json!("twelve"));
        assert_eq!(
            read(json!({"type": "object"}), "{\"a\": 1}"),
            json!({"a": 1})
        );
        assert_eq!(read(json!({"enum": ["1", "2"]}), "1"), json!("1"));
        assert_eq!(read(json!({"enum": [1, 2]}), "1"), json!(1));
        assert!(value(None, " \n").is_err());
    }

    #[test]
    fn the_prompt_names_what_is_asked_for() {
        let expected = |schema: Value| expected(Some(&schema));
        let teams = expected(json!({"enum": ["billing", "tech"]}));
        assert_eq!(teams.as_deref(), Some("billing, tech"));
        let number = expected(json!({"type": "number"}));
        assert_eq!(number.as_deref(), Some("a number"));
        assert_eq!(expected(json!({"type": "string"})), None);
        assert_eq!(expected(json!({})), None);
    }
}
