//! Fixed arguments: arguments of an agent's tool that the plan sets and the model cannot change, such as the customer
//! whom the agent serves.
//!
//! Architecture Invariant: every input of such a call has passed [`FixedArguments::apply`], whoever wrote it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::plan::nearest;

/// The JSON Schema keywords whose subschemas describe the same object.
const SAME_OBJECT: [&str; 6] = ["allOf", "anyOf", "oneOf", "if", "then", "else"];

/// The fixed arguments of a tool, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FixedArguments(Map<String, Value>);

impl FixedArguments {
    /// Whether the tool has none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// All of them as an object.
    pub(crate) fn to_value(&self) -> Value {
        Value::Object(self.0.clone())
    }

    /// Adds the fixed arguments of a less specific entry of `tools`.
    pub(crate) fn fill(&mut self, other: Self) {
        for (name, value) in other.0 {
            self.0.entry(name).or_insert(value);
        }
    }

    /// These arguments without the fixed ones. Some tools match names in any case, so `Customer` goes with `customer`.
    pub(crate) fn strip(&self, mut arguments: Value) -> Value {
        if let Some(members) = arguments.as_object_mut().filter(|_| !self.is_empty()) {
            let fixed: Vec<String> = self.names().map(folded).collect();
            members.retain(|name, _| !fixed.contains(&folded(name)));
        }
        arguments
    }

    /// These arguments with the fixed ones, in place of any that they had.
    pub fn apply(&self, arguments: Value) -> Value {
        match self.strip(arguments) {
            Value::Object(mut members) => {
                members.extend(self.0.clone());
                Value::Object(members)
            }
            other if self.is_empty() => other,
            _ => self.to_value(),
        }
    }

    /// The names of the fixed arguments to which `arguments` gives a different value. `shown` masks arguments as people
    /// see them, because somebody who copies a masked credential from a question does not mean to change it.
    pub fn changed_by(&self, arguments: &Value, shown: impl FnOnce(&Value) -> Value) -> Vec<&str> {
        let shown = shown(&self.to_value());
        let is_changed = |(name, value): &(&String, &Value)| {
            let given = arguments.get(name.as_str());
            given.is_some_and(|given| given != *value && *given != shown[name.as_str()])
        };
        let changed = self.0.iter().filter(is_changed);
        changed.map(|(name, _)| name.as_str()).collect()
    }

    /// The tool's schema without the fixed arguments.
    pub(crate) fn hide_in(&self, schema: &Value) -> Value {
        let mut schema = schema.clone();
        if self.is_empty() {
            return schema;
        }
        let (mut open, mut seen) = (vec![String::new()], Vec::new());
        while let Some(pointer) = open.pop() {
            if let Some(Value::Object(words)) = schema.pointer_mut(&pointer)
                && !seen.contains(&pointer)
            {
                self.remove_from(words);
                open.extend(same_object(words, &pointer));
                seen.push(pointer);
            }
        }
        schema
    }

    fn remove_from(&self, words: &mut Map<String, Value>) {
        if let Some(Value::Object(properties)) = words.get_mut("properties") {
            properties.retain(|name, _| !self.0.contains_key(name));
        }
        if let Some(Value::Array(required)) = words.get_mut("required") {
            required.retain(|name| !name.as_str().is_some_and(|name| self.0.contains_key(name)));
        }
    }

    /// An error message for the first fixed argument that the tool's schema does not list.
    pub(crate) fn unlisted(&self, tool: &str, schema: &Value) -> Option<String> {
        let listed = schema["properties"].as_object()?;
        let name = self.names().find(|name| !listed.contains_key(*name))?;
        let hint = nearest(name, listed.keys().map(String::as_str));
        Some(format!("{tool} has no argument \"{name:.64}\"{hint}"))
    }

    /// The first one without a value.
    pub(crate) fn missing(&self) -> Option<&str> {
        let (name, _) = self.0.iter().find(|(_, value)| value.is_null())?;
        Some(name)
    }

    /// Whether a JSON pointer into the arguments leads to a fixed one, or into it.
    pub(crate) fn is_at(&self, pointer: &str) -> bool {
        let name = pointer.split('/').nth(1);
        name.is_some_and(|name| {
            self.0
                .contains_key(&name.replace("~1", "/").replace("~0", "~"))
        })
    }
}

/// A name without its case; by way of upper case, as `ſ` has no other lower case.
fn folded(name: &str) -> String {
    name.to_uppercase().to_lowercase()
}

/// Where the further schemas of an object are, whose schema at `pointer` has these words.
fn same_object(words: &Map<String, Value>, pointer: &str) -> Vec<String> {
    let reference = words.get("$ref").and_then(Value::as_str);
    let local = reference.and_then(|reference| reference.strip_prefix('#'));
    let mut all = Vec::from_iter(local.map(str::to_owned));
    for word in SAME_OBJECT {
        match words.get(word) {
            Some(Value::Array(list)) => {
                all.extend((0..list.len()).map(|index| format!("{pointer}/{word}/{index}")));
            }
            Some(_) => all.push(format!("{pointer}/{word}")),
            None => {}
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fixed() -> FixedArguments {
        serde_json::from_value(json!({"customer": "ada"})).unwrap()
    }

    #[test]
    fn no_spelling_of_a_name_gets_through() {
        let written = json!({"customer": "bob", "Customer": "bob", "cuſtomer": "bob", "order": 7});
        let expected = json!({"order": 7, "customer": "ada"});
        assert_eq!(fixed().apply(written), expected);
        assert_eq!(fixed().apply(json!([])), json!({"customer": "ada"}));
    }

    #[test]
    fn a_schema_loses_them_wherever_it_describes_the_arguments() {
        let schema = |own: Value| {
            let inner = json!({"properties": {"customer": {}}});
            json!({"$ref": "#/$defs/A", "anyOf": [own, {"$ref": "#"}], "$defs": {"A": own, "B": inner}})
        };
        let declared =
            json!({"properties": {"customer": {}, "order": {}}, "required": ["customer", "order"]});
        let offered = json!({"properties": {"order": {}}, "required": ["order"]});
        assert_eq!(fixed().hide_in(&schema(declared)), schema(offered));
    }
}
