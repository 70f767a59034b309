//! Builds the HTML form of an answer link from the answer's JSON Schema, and converts the submitted text back to JSON.
//!
//! ```text
//!   {"properties": {"sum": {"type": "number"}}}  ──> a field "sum", a number  ──> {"sum": 80}
//!   {"type": "string"}, or no schema             ──> one field                ──> "eighty"
//! ```
//!
//! Nothing is refused here. Text that does not fit its field stays a string, and the run refuses it by the
//! schema.

use std::collections::HashMap;

use crane_core::event::WaitKind;
use crane_core::number;
use serde_json::{Map, Value, json};

/// The name of the only field, where the data is not an object.
pub(super) const ONLY: &str = "answer";
/// The prefix of the page's own hidden fields, which are not part of the answer.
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
    /// One line of text, in an `input` of this type.
    Line(&'static str),
    /// Lines of text.
    Lines,
    /// A number; whether it has no fraction.
    Number {
        is_whole: bool,
    },
    YesNo,
    /// A choice among these values.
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

    /// The type that the schema asks for, apart from null.
    fn kind(&self) -> Option<&'s str> {
        match self.stated("type") {
            Some(Value::Array(kinds)) => {
                let mut kinds = kinds.iter().filter_map(Value::as_str);
                kinds.find(|kind| *kind != "null")
            }
            Some(kind) => kind.as_str(),
            None if self.schema.is_none() => Some("string"),
            None => None,
        }
    }

    pub(super) fn control(&self) -> Control<'s> {
        if let Some(Value::Array(choices)) = self.stated("enum") {
            return Control::Choice(choices);
        }
        match self.kind() {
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
        let json = || number::read_exact(text.trim()).ok();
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

    /// The JSON for all that was sent under its name. A repeated name is a list. So is a single one if the schema
    /// asks for a list, except on a page, whose field for a list takes JSON.
    fn of_sent(&self, sent: Vec<Value>, is_page: bool) -> Option<Value> {
        let is_list = self.kind() == Some("array");
        match sent.as_slice() {
            [Value::String(text)] => match self.value(text)? {
                value if is_page || !is_list || value.is_array() || value.is_null() => {
                    return Some(value);
                }
                _ => {}
            },
            [_] if !is_list => return Some(one_or_list(sent)),
            _ => {}
        }
        let item = Self {
            schema: self
                .stated("items")
                .filter(|items| items.get("type").or(items.get("enum")).is_some()),
            is_required: true,
            ..*self
        };
        let items = sent.into_iter().map(|sent| {
            sent.as_str()
                .and_then(|text| item.value(text))
                .unwrap_or(sent)
        });
        Some(items.collect())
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

/// Converts a submitted form into the answer for a wait.
pub(super) fn data(
    kind: WaitKind,
    schema: Option<&Value>,
    given: &Fields,
    files: Vec<(String, Value)>,
) -> Value {
    let is_page = given.iter().any(|(name, _)| name.starts_with(OWN));
    let texts = given.iter().filter(|(name, _)| !name.starts_with(OWN));
    let mut sent = by_name(
        texts
            .map(|(name, text)| (name.clone(), json!(text)))
            .chain(files),
    );
    if kind == WaitKind::Approval {
        return sent
            .into_iter()
            .filter_map(|(name, sent)| of_approval(name, sent))
            .collect();
    }
    let fields = fields(schema);
    let has_properties = schema.and_then(properties).is_some();
    if let ([only], [(name, values)]) = (fields.as_slice(), sent.as_mut_slice())
        && !has_properties
        && name == ONLY
    {
        return only
            .of_sent(std::mem::take(values), is_page)
            .unwrap_or_else(|| json!({}));
    }
    let data = sent.into_iter().filter_map(|(name, sent)| {
        let value = match fields
            .iter()
            .find(|field| has_properties && field.name == name)
        {
            Some(field) => field.of_sent(sent, is_page)?,
            None => one_or_list(sent),
        };
        Some((name, value))
    });
    data.collect()
}

/// Converts a form that answers no question into a JSON object. A repeated name becomes a list.
pub(super) fn members(given: Vec<(String, String)>, files: Vec<(String, Value)>) -> Value {
    let texts = given.into_iter().map(|(name, text)| (name, text.into()));
    let sent = by_name(texts.chain(files)).into_iter();
    sent.map(|(name, sent)| (name, one_or_list(sent))).collect()
}

/// The values of each name, in the order in which the names first occur.
fn by_name(sent: impl Iterator<Item = (String, Value)>) -> Vec<(String, Vec<Value>)> {
    let mut places = HashMap::new();
    let mut all: Vec<(String, Vec<Value>)> = Vec::new();
    for (name, value) in sent {
        let place = *places.entry(name).or_insert_with_key(|name| {
            all.push((name.clone(), Vec::new()));
            all.len() - 1
        });
        all[place].1.push(value);
    }
    all
}

fn one_or_list(sent: Vec<Value>) -> Value {
    <[Value; 1]>::try_from(sent).map_or_else(Value::Array, |[only]| only)
}

/// A member of the answer to an approval; `None` for an empty comment.
fn of_approval(name: String, sent: Vec<Value>) -> Option<(String, Value)> {
    let value = match (name.as_str(), one_or_list(sent)) {
        ("comment", Value::String(text)) if text.trim().is_empty() => return None,
        ("approved", Value::String(text)) => {
            yes_or_no(&text).map_or_else(|| json!(text), Value::Bool)
        }
        (_, Value::String(text)) => json!(text.replace("\r\n", "\n")),
        (_, other) => other,
    };
    Some((name, value))
}

/// Converts plain text into the answer for a wait.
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

    fn data(kind: WaitKind, schema: Option<&Value>, given: &Fields) -> Value {
        super::data(kind, schema, given, Vec::new())
    }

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
    fn a_list_has_the_items_that_the_schema_asks_for() {
        let numbers = json!({ "type": "array", "items": { "type": "integer" } });
        let schema = json!({ "properties": { "n": numbers, "to": { "type": "array" } } });
        let sent =
            |schema, fields: &[(&str, &str)]| data(WaitKind::Signal, Some(schema), &given(fields));
        let repeated = [("n", "1"), ("to", "7"), ("n", "2"), ("x", "a"), ("x", "")];
        let wanted = json!({ "n": [1, 2], "to": ["7"], "x": ["a", ""] });
        assert_eq!(sent(&schema, &repeated), wanted);
        assert_eq!(sent(&schema, &[("n", "[1]")]), json!({ "n": [1] }));
        assert_eq!(
            sent(&numbers, &[("answer", "1"), ("answer", "2")]),
            json!([1, 2])
        );
        let page = [("crane-wait", "a#1"), ("to", "a, b")];
        assert_eq!(sent(&schema, &page), json!({ "to": "a, b" }));
        let both = given(&[("approved", "no"), ("approved", "yes")]);
        assert_eq!(
            data(WaitKind::Approval, None, &both),
            json!({ "approved": ["no", "yes"] })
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
