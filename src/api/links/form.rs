//! Forms made from JSON Schemas: which fields there are, and the JSON that their text stands for.
//!
//! ```text
//!   {"properties": {"sum": {"type": "number"}}}  ──> a field "sum", a number  ──> {"sum": 80}
//!   {"type": "string"}, or no schema             ──> one field                ──> "eighty"
//! ```
//!
//! Nothing is refused here. Text that does not fit its field stays a string, and the run refuses it by the
//! schema.

use crane_core::event::WaitKind;
use serde_json::{Map, Value, json};

/// The name of the only field, where the data is not an object.
pub(super) const ONLY: &str = "answer";
/// What the names of fields begin with that are not data.
pub(super) const OWN: &str = "crane-";
/// Longer strings get several lines.
const LINE_CHARS: u64 = 100;

/// The text of a form by name, in order.
pub(super) type Fields = [(String, String)];

/// A field of a form.
#[derive(Debug, PartialEq)]
pub(super) struct Field<'s> {
    pub(super) name: &'s str,
    /// What the schema states about it.
    schema: Option<&'s Value>,
    pub(super) is_required: bool,
}

/// How a field is filled in.
#[derive(Debug, PartialEq)]
pub(super) enum Control<'s> {
    /// A line of text, of this type of an `input`.
    Line(&'static str),
    /// Lines of text.
    Lines,
    /// A number; whether it has no fraction.
    Number {
        is_whole: bool,
    },
    YesNo,
    /// One of these.
    Choice(&'s [Value]),
    /// Everything else, as JSON.
    Json,
}

/// The fields for data of this schema.
pub(super) fn fields(schema: Option<&Value>) -> Vec<Field<'_>> {
    let Some(properties) = schema.and_then(properties) else {
        return vec![Field {
            name: ONLY,
            schema,
            is_required: schema.is_some(),
        }];
    };
    let required = schema.and_then(|schema| schema.get("required")?.as_array());
    let is_required = |name: &str| {
        let mut names = required.into_iter().flatten();
        names.any(|required| required == name)
    };
    let fields = properties.iter().map(|(name, schema)| Field {
        name,
        schema: Some(schema),
        is_required: is_required(name),
    });
    fields.collect()
}

/// What the schema states about each member of an object.
fn properties(schema: &Value) -> Option<&Map<String, Value>> {
    let properties = schema.get("properties")?.as_object()?;
    Some(properties).filter(|properties| !properties.is_empty())
}

impl<'s> Field<'s> {
    fn stated(&self, keyword: &str) -> Option<&'s Value> {
        self.schema?.get(keyword)
    }

    /// A text of the schema, such as its `title`.
    pub(super) fn words(&self, keyword: &str) -> Option<&'s str> {
        self.stated(keyword)?.as_str()
    }

    /// The text for a field that nobody has filled in.
    pub(super) fn default(&self) -> String {
        match (self.stated("default"), self.control()) {
            (Some(Value::Bool(true)), Control::YesNo) => "yes".to_owned(),
            (Some(Value::Bool(false)), Control::YesNo) => "no".to_owned(),
            (default, _) => default.map(shown).unwrap_or_default(),
        }
    }

    pub(super) fn control(&self) -> Control<'s> {
        if let Some(Value::Array(choices)) = self.stated("enum") {
            return Control::Choice(choices);
        }
        let kind = match self.stated("type") {
            Some(Value::Array(kinds)) => {
                let mut kinds = kinds.iter().filter_map(Value::as_str);
                kinds.find(|kind| *kind != "null")
            }
            Some(kind) => kind.as_str(),
            None if self.schema.is_none() => Some("string"),
            None => None,
        };
        match kind {
            Some("string") => match self.words("format") {
                Some("email") => Control::Line("email"),
                Some("date") => Control::Line("date"),
                Some("uri") => Control::Line("url"),
                Some(_) => Control::Line("text"),
                None => {
                    let most = self.stated("maxLength").and_then(Value::as_u64);
                    match most.is_some_and(|most| most <= LINE_CHARS) {
                        true => Control::Line("text"),
                        false => Control::Lines,
                    }
                }
            },
            Some("number") => Control::Number { is_whole: false },
            Some("integer") => Control::Number { is_whole: true },
            Some("boolean") => Control::YesNo,
            Some(_) | None => Control::Json,
        }
    }

    /// The JSON for a text; `None` for a field that was left empty.
    fn value(&self, text: &str) -> Option<Value> {
        let text = text.replace("\r\n", "\n");
        let control = self.control();
        if text.trim().is_empty() {
            let is_text = matches!(control, Control::Line(_) | Control::Lines);
            return (is_text && self.is_required).then(|| json!(text));
        }
        let json = || serde_json::from_str(text.trim()).ok();
        let value = match control {
            Control::Line(_) | Control::Lines => None,
            Control::Number { .. } => json().filter(Value::is_number),
            Control::YesNo => yes_or_no(&text).map(Value::Bool),
            Control::Choice(choices) => {
                choices.iter().find(|choice| shown(choice) == text).cloned()
            }
            Control::Json => json(),
        };
        Some(value.unwrap_or_else(|| json!(text)))
    }
}

/// A value as a form shows it: a string as it is, anything else as JSON.
pub(super) fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// What people write for yes and no.
fn yes_or_no(text: &str) -> Option<bool> {
    match text.trim().to_lowercase().as_str() {
        "yes" | "y" | "true" | "on" | "1" | "ok" | "approve" | "approved" => Some(true),
        "no" | "n" | "false" | "off" | "0" | "reject" | "rejected" => Some(false),
        _ => None,
    }
}

/// What is answered with a form.
pub(super) fn data(kind: WaitKind, schema: Option<&Value>, given: &Fields) -> Value {
    let given = given.iter().filter(|(name, _)| !name.starts_with(OWN));
    let given = given.map(|(name, text)| (name.as_str(), text.as_str()));
    if kind == WaitKind::Approval {
        let mut data = Map::new();
        for (name, text) in given {
            let value = match name {
                "approved" => yes_or_no(text).map(Value::Bool),
                "comment" if text.trim().is_empty() => continue,
                _ => None,
            };
            let value = value.unwrap_or_else(|| json!(text.replace("\r\n", "\n")));
            data.insert(name.to_owned(), value);
        }
        return Value::Object(data);
    }
    let fields = fields(schema);
    if let [only] = fields.as_slice()
        && only.name == ONLY
        && schema.and_then(properties).is_none()
    {
        let all: Vec<(&str, &str)> = given.collect();
        return match all.as_slice() {
            [(ONLY, text)] => only.value(text).unwrap_or_else(|| json!({})),
            // The form of another program.
            all => all
                .iter()
                .map(|(name, text)| (*name, json!(text)))
                .collect(),
        };
    }
    let data = given.filter_map(|(name, text)| {
        let field = fields.iter().find(|field| field.name == name);
        let value = field.map_or_else(|| Some(json!(text)), |field| field.value(text));
        Some((name.to_owned(), value?))
    });
    Value::Object(data.collect())
}

/// What is answered with plain text.
pub(super) fn text(kind: WaitKind, schema: Option<&Value>, text: &str) -> Value {
    if kind == WaitKind::Approval {
        let approved = yes_or_no(text).map_or_else(|| json!(text), Value::Bool);
        return json!({ "approved": approved });
    }
    let field = Field {
        name: ONLY,
        schema,
        is_required: false,
    };
    field.value(text).unwrap_or_else(|| json!({}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(fields: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        fields.iter().map(owned).collect()
    }

    #[test]
    fn a_field_becomes_what_the_schema_asks_for() {
        let schema = json!({
            "type": "object",
            "required": ["note", "sum"],
            "properties": {
                "note": { "type": "string", "maxLength": 10 },
                "sum": { "type": ["null", "number"] },
                "count": { "type": "integer" },
                "paid": { "type": "boolean" },
                "size": { "enum": ["S", 5, null] },
                "tags": { "type": "array" },
                "more": { "type": "string" },
            },
        });
        let controls: Vec<Control<'_>> = fields(Some(&schema)).iter().map(Field::control).collect();
        let choices = [json!("S"), json!(5), json!(null)];
        assert_eq!(
            controls,
            [
                Control::Line("text"),
                Control::Number { is_whole: false },
                Control::Number { is_whole: true },
                Control::YesNo,
                Control::Choice(&choices),
                Control::Json,
                Control::Lines,
            ]
        );
        let form = given(&[
            ("crane-wait", "a#1"),
            ("note", ""),
            ("sum", " 8.5 "),
            ("count", "many"),
            ("paid", "yes"),
            ("size", "5"),
            ("tags", "[\"a\"]"),
            ("more", ""),
            ("other", "1"),
        ]);
        let wanted = json!({
            "note": "", "sum": 8.5, "count": "many", "paid": true, "size": 5, "tags": ["a"], "other": "1",
        });
        assert_eq!(data(WaitKind::Ask, Some(&schema), &form), wanted);
    }

    #[test]
    fn data_that_is_no_object_has_one_field() {
        let number = json!({ "type": "number" });
        let only = given(&[("answer", "a\r\nb")]);
        assert_eq!(data(WaitKind::Ask, None, &only), json!("a\nb"));
        let only = given(&[("answer", "5")]);
        assert_eq!(data(WaitKind::Ask, Some(&number), &only), json!(5));
        let empty = given(&[("answer", "")]);
        assert_eq!(data(WaitKind::Signal, None, &empty), json!({}));
        assert_eq!(data(WaitKind::Signal, None, &[]), json!({}));
        let other = given(&[("a", "1"), ("b", "")]);
        assert_eq!(
            data(WaitKind::Signal, None, &other),
            json!({ "a": "1", "b": "" })
        );
    }

    #[test]
    fn an_approval_takes_a_button_or_a_word() {
        let form = given(&[("comment", ""), ("approved", "yes")]);
        assert_eq!(
            data(WaitKind::Approval, None, &form),
            json!({ "approved": true })
        );
        let form = given(&[("comment", "too much"), ("approved", "no")]);
        let wanted = json!({ "comment": "too much", "approved": false });
        assert_eq!(data(WaitKind::Approval, None, &form), wanted);
        assert_eq!(
            text(WaitKind::Approval, None, "Yes\n"),
            json!({ "approved": true })
        );
        assert_eq!(
            text(WaitKind::Approval, None, "hm"),
            json!({ "approved": "hm" })
        );
        assert_eq!(text(WaitKind::Ask, None, "hm"), json!("hm"));
        assert_eq!(text(WaitKind::Signal, None, ""), json!({}));
    }
}
