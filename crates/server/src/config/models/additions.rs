//! Reads the settings with which a model adds to its requests: `body`, `headers`, `forward_headers` and `key_header`.

use crane_mcp::client::secret_names;
use crane_models::{Additions, Wire};
use serde_json::{Map, Value as Json};

use super::super::reader::Reader;
use super::super::value::Value;

/// Reads what a model adds to its requests. `wire` is the provider's API format.
pub(super) fn read(reader: &mut Reader, name: &str, wire: Option<Wire>) -> Additions {
    let place = format!("models.{name}");
    let table = reader.json(&["models", name, "body"]);
    let mut section = reader.section(&place);
    let body = section.read(
        "body",
        Map::new(),
        |value| body(value, table, wire),
        // The setting is shown as a JSON string, which parses back to the same value.
        |body| Json::from((!body.is_empty()).then(|| Json::from(body.clone()).to_string())),
    );
    let key_header = section.optional("key_header", Additions::header_name, String::clone);
    if key_header.is_some() && !reader.is_set(&format!("{place}.key")) {
        let setting = format!("{place}.key_header");
        reader.complain(&setting, "has no effect, requires key");
    }
    Additions { body, key_header }
}

/// Reads the names of the headers that a model takes from the callers of the proxy.
pub(super) fn forwarded(reader: &mut Reader, name: &str) -> Vec<String> {
    let place = format!("models.{name}");
    let mut section = reader.section(&place);
    section.read(
        "forward_headers",
        Vec::new(),
        |value| {
            let names = value.list()?.into_iter();
            names.map(|name| Additions::forwarded_name(&name)).collect()
        },
        |names: &Vec<String>| names.iter().map(String::as_str).collect(),
    )
}

fn body(value: &Value, table: Json, wire: Option<Wire>) -> Result<Map<String, Json>, String> {
    let json = match value.text() {
        Ok(text) => serde_json::from_str(text).unwrap_or_default(),
        Err(_) => table,
    };
    if secret_names(&json.to_string()).next().is_some() {
        return Err("secret:// has no effect in body; use key or headers".to_owned());
    }
    let Json::Object(members) = json else {
        return Err(
            "must be a table such as { top_p = 0.9 }, or a string with a JSON object".into(),
        );
    };
    wire.map_or(Ok(()), |wire| Additions::check_body(wire, &members))?;
    Ok(members)
}

/// Reads the headers of the model at `place`, with their names in lower case.
pub(super) fn headers(reader: &mut Reader, place: &str) -> Vec<(String, String)> {
    let secrets = reader.tables("secrets");
    let is_unknown = |name: &&str| !secrets.iter().any(|known| known == name);
    let parse = |text: &str| match secret_names(text).find(is_unknown) {
        Some(name) => Err(format!("unknown secret \"{name}\"; add [secrets.{name}]")),
        None if text.contains(char::is_control) => {
            Err("must not contain control characters".to_owned())
        }
        None => Ok(text.to_owned()),
    };
    // A value that refers to no secret may itself be a credential, so it is masked.
    let show = |text: &String| secret_names(text).next().map_or("***", |_| text).to_owned();
    let (table, mut headers) = (format!("{place}.headers"), Vec::new());
    for key in reader.keys(&table) {
        let value = reader.section(&table).optional(&key, parse, show);
        match Additions::header_name(&key) {
            Ok(name) => headers.extend(value.map(|value| (name, value))),
            Err(problem) => reader.complain(&format!("{table}.{key}"), problem),
        }
    }
    headers
}
