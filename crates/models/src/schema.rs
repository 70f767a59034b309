//! Rewrites JSON Schemas into the forms that providers accept. The run still checks answers and arguments against the
//! originals.

use crane_core::model::ModelRequest;
use serde_json::{Value, json};

/// Precedes a schema that the provider cannot enforce.
pub(crate) const INSTRUCTION: &str =
    "Your final answer must be only JSON, without a code block, that fits this JSON Schema:\n";

/// The system prompt, with the schema of the answer unless the wire sends that in a field of its own.
pub(crate) fn instructions(request: &ModelRequest, is_sent: bool) -> Option<String> {
    let own = request
        .instructions
        .clone()
        .filter(|text| !text.trim().is_empty());
    let schema = request
        .schema
        .as_ref()
        .filter(|_| !is_sent)
        .map(|schema| format!("{INSTRUCTION}{schema}"));
    own.into_iter()
        .chain(schema)
        .reduce(|own, schema| format!("{own}\n\n{schema}"))
}

/// The schema of a tool's arguments: providers want a plain object at the top. Alternatives move into its description.
pub(crate) fn parameters(schema: &Value) -> Value {
    let mut members = schema.as_object().cloned().unwrap_or_default();
    for keyword in ["oneOf", "anyOf", "allOf", "not", "enum"] {
        if let Some(rule) = members.shift_remove(keyword) {
            let before = members
                .get("description")
                .and_then(Value::as_str)
                .unwrap_or_default();
            let description = format!("{before} Must also fit {}", json!({keyword: rule}));
            members.insert("description".to_owned(), description.trim().into());
        }
    }
    members.insert("type".to_owned(), "object".into());
    members.entry("properties").or_insert_with(|| json!({}));
    let mut schema = Value::Object(members);
    add_items(&mut schema);
    schema
}

/// Gives each array of a schema `items`, without which providers refuse the whole request.
fn add_items(schema: &mut Value) {
    let is_array = has_type(schema, "array");
    let members = match schema {
        Value::Object(members) => members,
        Value::Array(schemas) => return schemas.iter_mut().for_each(add_items),
        _ => return,
    };
    for (keyword, value) in members.iter_mut() {
        match (keyword.as_str(), value) {
            (
                "properties" | "patternProperties" | "dependentSchemas" | "dependencies" | "$defs"
                | "definitions",
                Value::Object(named),
            ) => named.values_mut().for_each(add_items),
            // These hold data, which may look like a schema.
            ("const" | "default" | "enum" | "example" | "examples", _) => {}
            (_, inner) => add_items(inner),
        }
    }
    if is_array {
        members.entry("items").or_insert_with(|| json!({}));
    }
}

fn has_type(schema: &Value, name: &str) -> bool {
    let kind = &schema["type"];
    kind == name
        || kind
            .as_array()
            .is_some_and(|kinds| kinds.contains(&name.into()))
}

/// The format of an answer for OpenAI: strict if the schema qualifies as it is.
pub(crate) fn openai_format(schema: &Value) -> Value {
    let is_strict = schema["type"] == "object" && closed(schema, false).as_ref() == Some(schema);
    json!({"name": "answer", "strict": is_strict, "schema": schema})
}

/// The schema with additional properties forbidden in all its objects, so that each answer fits the original as well.
/// `None` if it uses more than all providers' strict modes support.
pub(crate) fn closed(schema: &Value, allows_optional: bool) -> Option<Value> {
    let mut members = schema.as_object()?.clone();
    let close = |inner: &mut Value| closed(inner, allows_optional).map(|closed| *inner = closed);
    for (keyword, value) in &mut members {
        match keyword.as_str() {
            "type" | "title" | "description" | "enum" | "const" | "required" => {}
            "additionalProperties" if *value == false => {}
            "items" => close(value)?,
            "properties" => value.as_object_mut()?.values_mut().try_for_each(close)?,
            "anyOf" if schema["type"].is_null() => {
                value.as_array_mut()?.iter_mut().try_for_each(close)?
            }
            _ => return None,
        }
    }
    let kind = &schema["type"];
    let is = |name: &str| has_type(schema, name);
    if is("object") {
        let properties = schema["properties"].as_object()?;
        let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
        let are_named = required.iter().all(|name| {
            name.as_str()
                .is_some_and(|name| properties.contains_key(name))
        });
        (are_named && (allows_optional || required.len() == properties.len())).then_some(())?;
        members.insert("additionalProperties".to_owned(), false.into());
    } else if is("array") {
        schema.get("items")?;
    } else if kind.is_null() && schema["anyOf"].is_null() {
        schema["enum"]
            .as_array()
            .filter(|values| values.iter().all(Value::is_string))?;
        members.insert("type".to_owned(), "string".into());
    }
    Some(Value::Object(members))
}
