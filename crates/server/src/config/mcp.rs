//! `[mcp.NAME]`: the MCP servers whose tools plans can call.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_actors::secrets::Secret;
use crane_core::limits;
use crane_mcp::client::{McpConfig, McpTransport, secret_names};

use super::names::{NAME_CHARS, is_name};
use super::reader::Reader;
use super::{hidden, workers};

type Secrets = BTreeMap<String, Secret>;

pub(super) fn read(reader: &mut Reader, secrets: &Secrets) -> Vec<McpConfig> {
    let names = reader.tables("mcp").into_iter();
    names
        .filter_map(|name| server(reader, name, secrets))
        .collect()
}

fn server(reader: &mut Reader, name: String, secrets: &Secrets) -> Option<McpConfig> {
    let place = format!("mcp.{name}");
    if !is_name(&name) {
        reader.complain(
            &place,
            format!(
                "invalid name of an MCP server; use 1 to {NAME_CHARS} letters, digits, _ and -"
            ),
        );
    }
    let mut section = reader.section(&place);
    let command = section.read(
        "command",
        None,
        |value| workers::command(value).map(Some),
        |words| words.clone().into(),
    );
    let url = section.optional(
        "url",
        |text| Ok((McpTransport::url(text)?, text.to_owned())),
        |(_, text)| shown(text),
    );
    let trust_hints = section.boolean("trust_hints", false);
    let timeout = section.duration(
        "timeout",
        limits::STEP_TIMEOUT,
        Duration::from_millis(1)..=limits::LONGEST_DURATION,
    );
    let startup_wait = section.duration(
        "startup_wait",
        limits::MCP_STARTUP_WAIT,
        Duration::ZERO..=limits::MCP_CONNECT,
    );
    if reader.is_set(&format!("{place}.command")) == reader.is_set(&format!("{place}.url")) {
        reader.complain(&place, "set command or url, and only one of them");
    }
    let mut plain = command
        .iter()
        .flatten()
        .chain(url.iter().map(|(_, text)| text));
    if plain.any(|text| secret_names(text).next().is_some()) {
        reader.complain(
            &place,
            "secret:// has no effect in command and url; use env or headers",
        );
    }
    let mut values = table(reader, &place, "env", "command", secrets);
    values.extend(table(reader, &place, "headers", "url", secrets));
    let used = values.iter().flat_map(|(_, value)| secret_names(value));
    let used = used.filter_map(|name| Some((name.to_owned(), secrets.get(name)?.source.clone())));
    Some(McpConfig {
        name,
        transport: command
            .map(McpTransport::Command)
            .or(url.map(|(url, _)| url))?,
        secrets: used.collect(),
        values,
        trust_hints,
        timeout,
        startup_wait,
    })
}

/// A URL without password and query, where services put keys.
fn shown(url: &str) -> String {
    match url.split_once('?') {
        Some((url, _)) => format!("{}?***", hidden::url(url)),
        None => hidden::url(url),
    }
}

/// Reads `env` or `headers`, which require the setting `needs`.
fn table(
    reader: &mut Reader,
    server: &str,
    name: &str,
    needs: &str,
    secrets: &Secrets,
) -> Vec<(String, String)> {
    let parse = |text: &str| match secret_names(text).find(|name| !secrets.contains_key(*name)) {
        Some(name) => Err(format!("unknown secret \"{name}\"; add [secrets.{name}]")),
        None => Ok(text.to_owned()),
    };
    // A value that refers to no secret may itself be a credential, so it is masked.
    let show = |text: &String| secret_names(text).next().map_or("***", |_| text).to_owned();
    let (table, mut values) = (format!("{server}.{name}"), Vec::new());
    for key in reader.keys(&table) {
        let value = reader.section(&table).optional(&key, parse, show);
        let place = format!("{table}.{key}");
        if !is_name(&key) {
            reader.complain(&place, "invalid name; use letters, digits, _ and -");
        } else if !reader.is_set(&format!("{server}.{needs}")) {
            reader.complain(&place, format!("has no effect, requires {needs}"));
        }
        values.extend(value.map(|value| (key, value)));
    }
    values
}
