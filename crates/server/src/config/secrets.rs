//! `[secrets.NAME]`: where a secret comes from, and which tools, hosts and hooks may have it.

mod command;

use std::collections::BTreeMap;
use std::time::Duration;

use crane_actors::schedules::state;
use crane_actors::secrets::{self, Secret, SecretCommand, SecretHooks, Source};
use crane_core::ToolName;
use crane_tools::http::{self, AllowedError, Recipient, Recipients};

use super::reader::{Reader, Section};
use super::workers;

/// How long the output of a command is used by default.
const REFRESH: Duration = Duration::from_secs(30 * 60);

/// The variables of the environment, by name.
pub(super) type Variables = BTreeMap<String, String>;

/// Reads all secrets; returns them, the hosts that may get them, and warnings.
pub(super) fn read(
    reader: &mut Reader,
    variables: &Variables,
) -> (BTreeMap<String, Secret>, Recipients, Vec<String>) {
    let mut secrets = BTreeMap::new();
    let mut recipients = Recipients::new();
    let mut warnings = Vec::new();
    for name in reader.tables("secrets") {
        let place = format!("secrets.{name}");
        if !is_name(&name) {
            reader.complain(
                &place,
                "invalid name of a secret; use letters, digits, _ and -",
            );
        }
        let (source, tools, hosts) = secret(reader.section(&place), variables);
        if !hosts.is_empty() {
            if !tools.iter().any(|tool| tool.as_str() == http::NAME) {
                reader.complain(
                    &format!("{place}.hosts"),
                    "has no effect, requires \"http\" in tools",
                );
            }
            recipients.insert(name.clone(), hosts);
        }
        let refresh = format!("{place}.refresh");
        if reader.is_changed(&refresh) && !reader.is_set(&format!("{place}.command")) {
            reader.complain(&refresh, "has no effect, requires command");
        }
        let Some(source) = source else {
            reader.complain(
                &place,
                "missing source; set env or file or command, and only one of them",
            );
            continue;
        };
        if let Some(problem) = problem_of(&source) {
            warnings.push(format!("{place}: {problem}"));
        }
        secrets.insert(name, Secret { source, tools });
    }
    (secrets, recipients, warnings)
}

/// Reads which hooks may use each secret.
pub(super) fn hooks(reader: &mut Reader) -> SecretHooks {
    let name = |text: &str| match state::is_name(text) {
        true => Ok(text.to_owned()),
        false => Err("must be names of stored plans or workflows".to_owned()),
    };
    let mut all = SecretHooks::new();
    for secret in reader.tables("secrets") {
        let place = format!("secrets.{secret}");
        let hooks = reader.section(&place).list("hooks", name, String::clone);
        all.insert(secret, hooks);
    }
    all
}

fn secret(
    mut section: Section<'_>,
    variables: &Variables,
) -> (Option<Source>, Vec<ToolName>, Vec<Recipient>) {
    let env = section.optional("env", |name| Ok(name.to_owned()), String::clone);
    let file = section.optional_path("file");
    let words = section.read(
        "command",
        None,
        |value| workers::command(value).map(Some),
        |words| words.clone().into(),
    );
    let periods = Duration::from_millis(100)..=Duration::from_secs(30 * 86_400);
    let refresh = section.duration("refresh", REFRESH, periods);
    let hosts = section.list(
        "hosts",
        |text| {
            text.parse()
                .map_err(|error: AllowedError| error.to_string())
        },
        Recipient::to_string,
    );
    let tools = match hosts.is_empty() {
        true => Vec::new(),
        false => vec![ToolName::new(http::NAME)],
    };
    let tools = section.list_or(
        "tools",
        tools,
        |name| Ok(ToolName::new(name)),
        ToolName::to_string,
    );
    let source = match (env, file, words) {
        (Some(name), None, None) => Some(Source::Value(value(&name, variables))),
        (None, Some(path), None) => Some(Source::File(path)),
        (None, None, Some(words)) => {
            let command = SecretCommand::new(words, refresh, command::run);
            Some(Source::Command(command))
        }
        _ => None,
    };
    (source, tools, hosts)
}

/// Why a source has no usable value. A file that cannot be opened may be meant for another user or a later time.
fn problem_of(source: &Source) -> Option<String> {
    match source {
        Source::Value(value) => value.clone().err(),
        // Checking a configuration starts no program.
        Source::Command(_) => None,
        // Reading a pipe here would consume its content.
        Source::File(path) if !path.is_file() => None,
        Source::File(path) => {
            let value = secrets::value_of_file(std::fs::read(path).ok()?);
            let value = value.map_err(|error| error.to_string());
            let problem = value.and_then(|value| secrets::valid(&value)).err()?;
            Some(format!("{}: {problem}", path.display()))
        }
    }
}

fn value(variable: &str, variables: &Variables) -> Result<String, String> {
    match variables.get(variable) {
        Some(value) => secrets::valid(value)
            .map_err(|problem| format!("environment variable {variable}: {problem}")),
        None => Err(format!("environment variable {variable} is not set")),
    }
}

/// Whether a plan can refer to a secret of this name.
pub(super) fn is_name(name: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    !name.is_empty() && name.bytes().all(is_part)
}
