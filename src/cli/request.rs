//! Builds the request for a new run from command-line arguments: reads and checks the plan file, parses inputs and
//! labels, and formats their errors.

use std::path::Path;
use std::sync::Arc;

use crane_actors::secrets::Secrets;
use crane_actors::tool::Tool;
use crane_actors::tools::ToolSet;
use crane_client::Error;
use crane_core::budget::Budget;
use crane_core::event::Labels;
use crane_core::plan::{Finding, PlanResolver};
use crane_core::{Limits, Plan, Timestamp, limits, number};
use serde_json::{Map, Value};

use super::failure::Failure;
use crate::config::Config;
use crate::node;
use crate::plan_file::{self, Document, Located};

/// Longest file that is read for a server, whose own limit is not known here.
const SERVER_BYTES: usize = 64 << 20;

/// The words of a finding about a tool that is neither built in nor declared.
const UNKNOWN_TOOL: &str = "unknown tool";

/// The words of a finding about a workflow that is not declared.
const UNKNOWN_WORKFLOW: &str = "unknown workflow";

/// How a tool of a worker becomes known to a server.
const SERVER_TOOL_HINT: &str = "hint: a tool of your own is known once a worker has declared it. Start the \
    worker against this server, then repeat the command";

/// How a tool of a worker becomes known when no server is in use.
const TOOL_HINT: &str = "hint: a tool of your own is known once a worker has declared it. Start the \
    worker against the server once, and use --server URL; without a server: add --work \"COMMAND\" to `crane plan check` \
    or `crane run`";

/// `NAME=VALUE` of `--input`: the value is JSON if it parses, else text. A number that would print
/// differently is text as well: `1.10` is a version, and `007` an agent.
pub(super) fn named_value(text: &str) -> Result<(String, Value), String> {
    let (name, text) = label(text)?;
    let value = match number::read_exact(&text) {
        Ok(Value::Number(number)) if number.to_string() != text => Value::String(text),
        Ok(value) => value,
        Err(_) => Value::String(text),
    };
    Ok((name, value))
}

/// The value of `--key`, which must fit into the header `Idempotency-Key`.
pub(super) fn key(text: &str) -> Result<String, String> {
    let most = limits::REQUEST_KEY_BYTES;
    match (1..=most).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "use 1 to {most} visible ASCII characters, without blanks"
        )),
    }
}

/// The value of an option such as `--since`.
pub(super) fn time(text: &str) -> Result<Timestamp, &'static str> {
    text.parse()
        .map_err(|_| "write the time as 2026-01-31T08:00:00Z")
}

/// The value of `--delay`.
pub(super) fn duration(text: &str) -> Result<String, String> {
    crane_core::plan::parse_duration(text).map(|_| text.to_owned())
}

/// `NAME=AMOUNT` of `--budget`.
pub(super) fn budget(text: &str) -> Result<Budget, String> {
    let (name, amount) = label(text)?;
    let mut budget = Budget::default();
    budget.set(&name, &amount.parse().unwrap_or(Value::String(amount)))?;
    Ok(budget)
}

/// All values of `--budget` together. Of two for one limit, the later one counts.
pub(super) fn whole_budget(parts: &[Budget]) -> Option<Budget> {
    parts.iter().copied().reduce(|all, next| next.or(&all))
}

/// The one of `all` that has this name.
pub(super) fn one_of<T: Copy>(
    all: &[T],
    name: fn(T) -> &'static str,
    text: &str,
) -> Result<T, String> {
    let found = all.iter().copied().find(|one| name(*one) == text);
    found.ok_or_else(|| {
        let names = Vec::from_iter(all.iter().copied().map(name));
        format!("use one of {}", names.join(", "))
    })
}

/// Whether a server refused a request's body as a whole, as an older server does when it does not know a field.
pub(super) fn refuses_whole_body(error: &Error) -> bool {
    matches!(error, Error::Refused(refusal) if refusal.findings.iter().any(|found| found.path.is_empty()))
}

/// `NAME=VALUE` of `--label`.
pub(super) fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("the name before '=' is missing".to_owned()),
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err("write it as NAME=VALUE".to_owned()),
    }
}

/// Whether a plan uses stored plans or tools that are not built in, so that only a node can check it.
pub(super) fn needs_more(document: &Document, config: &Config) -> bool {
    PlanResolver::new(&document.value).wanted().is_some() || uses_other_tools(document, config)
}

/// Whether a plan names a tool that is not built in.
pub(super) fn uses_other_tools(document: &Document, config: &Config) -> bool {
    node::catalog(config.tools.clone()).is_ok_and(|catalog| {
        Plan::check(&document.value, &catalog, &config.limits)
            .is_err_and(|findings| lacks_tool(&findings))
    })
}

/// Whether the check of a plan has found a tool or a workflow that a worker would have to declare.
pub(super) fn lacks_tool(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| is_unknown(&finding.message))
}

/// Whether an error is about such a tool or workflow.
pub(super) fn is_unknown(error: &str) -> bool {
    error.contains(UNKNOWN_TOOL) || error.contains(UNKNOWN_WORKFLOW)
}

/// How a tool of a worker becomes known, with or without a server.
pub(super) fn tool_hint(has_server: bool) -> &'static str {
    match has_server {
        true => SERVER_TOOL_HINT,
        false => TOOL_HINT,
    }
}

/// The failure of a check, with [`tool_hint`] if the plan has an unknown tool.
pub(super) fn with_tool_hint(failure: Failure, has_server: bool) -> Failure {
    match failure {
        Failure::Usage(errors) if is_unknown(&errors) => {
            Failure::Usage(format!("{errors}\n{}", tool_hint(has_server)))
        }
        other => other,
    }
}

/// The plan in a document. All errors are reported together, each with its line.
pub(super) fn checked_plan(
    document: &Document,
    config: &Config,
    declared: Vec<Arc<dyn Tool>>,
) -> Result<Plan, Failure> {
    match check_plan(document, config, declared)? {
        Ok(plan) => Ok(plan),
        Err(findings) => {
            let lines = findings
                .iter()
                .map(|finding| finding.line_of(&document.file));
            Err(Failure::Usage(errors(lines)))
        }
    }
}

/// Reads a file that may be as large as a request.
pub(super) fn read_document(path: &Path, limits: &Limits) -> Result<Document, Failure> {
    plan_file::read(path, limits.request_bytes).map_err(|error| Failure::usage(error.to_string()))
}

/// Generous limits for reading files that are sent to a server, which applies its own limits.
pub(super) fn server_limits() -> Limits {
    Limits {
        request_bytes: SERVER_BYTES,
        ..Limits::default()
    }
}

/// The built-in tools, the declared ones and the models.
pub(super) fn catalog(config: &Config, declared: Vec<Arc<dyn Tool>>) -> Result<ToolSet, Failure> {
    let tools = crane_tools::standard(config.tools.clone())
        .into_iter()
        .chain(declared);
    ToolSet::new(tools)
        .and_then(|tools| tools.with_models(&config.models.options()))
        .map_err(|error| Failure::failed(error.to_string()))
}

/// The plan in a document, or all its errors.
pub(super) fn check_plan(
    document: &Document,
    config: &Config,
    declared: Vec<Arc<dyn Tool>>,
) -> Result<Result<Plan, Vec<Located>>, Failure> {
    let catalog = catalog(config, declared)?;
    let secrets = Secrets::new(config.secrets.clone());
    let checked = Plan::check(&document.value, &catalog, &config.limits).and_then(|plan| {
        let findings = plan.check_secrets(|name, tool| secrets.check(name, tool));
        if findings.is_empty() {
            Ok(plan)
        } else {
            Err(findings)
        }
    });
    Ok(checked.map_err(|findings| document.locate(&findings)))
}

/// The input of a run: the members of the file, with the single values on top.
pub(super) fn input(
    file: Option<&Path>,
    values: &[(String, Value)],
    limits: &Limits,
) -> Result<Option<Value>, Failure> {
    let mut members = match file {
        None => Map::new(),
        Some(path) => {
            let document = read_document(path, limits)?;
            let Value::Object(members) = document.value else {
                let file = document.file;
                return Err(Failure::usage(format!(
                    "{file}: must hold an object, such as {{\"price\": 41}}"
                )));
            };
            members
        }
    };
    let mut seen = Vec::new();
    for (name, value) in values {
        if seen.contains(&name) {
            return Err(Failure::usage(format!(
                "--input {name} is given twice; keep one of them"
            )));
        }
        seen.push(name);
        members.insert(name.clone(), value.clone());
    }
    let nothing = file.is_none() && values.is_empty();
    Ok((!nothing).then_some(Value::Object(members)))
}

/// Labels by name.
pub(super) fn labels(pairs: &[(String, String)]) -> Result<Labels, Failure> {
    let mut labels = Labels::new();
    for (name, value) in pairs {
        if labels.insert(name.clone(), value.clone()).is_some() {
            return Err(Failure::usage(format!(
                "--label {name} is given twice; keep one of them"
            )));
        }
    }
    Ok(labels)
}

/// The failure of the command when a request, with the plan of this file, was refused.
pub(super) fn refused(error: Error, plan: Option<&Document>) -> Failure {
    match (error, plan) {
        (Error::Refused(refusal), Some(document)) if !refusal.findings.is_empty() => {
            let lines = refusal.findings.iter().map(|found| line(found, document));
            Failure::Usage(errors(lines))
        }
        (error, _) => error.into(),
    }
}

/// A finding as a line for people. For the server the plan is a part of the request; here a finding
/// about the plan gets its line in the plan's file.
fn line(finding: &Finding, document: &Document) -> String {
    let Some(rest) = finding.path.strip_prefix("plan") else {
        return finding.to_string();
    };
    let path = match rest.strip_prefix('.') {
        Some(path) => path,
        None if rest.is_empty() || rest.starts_with('[') => rest,
        None => return finding.to_string(),
    };
    let inside = Finding {
        path: path.to_owned(),
        message: finding.message.clone(),
    };
    let located = document.locate(&[inside]);
    let lines = located.iter().map(|found| found.line_of(&document.file));
    lines.collect::<Vec<_>>().join("\n")
}

/// Joins errors, one per line. The first one gets its `error:` prefix from [`Failure::message`].
pub(super) fn errors(lines: impl Iterator<Item = String>) -> String {
    lines.collect::<Vec<_>>().join("\nerror: ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_is_json_if_it_parses_and_text_otherwise() {
        let value = |text: &str| named_value(text).unwrap().1;
        assert_eq!(value("n=3"), json!(3));
        assert_eq!(value("n=true"), json!(true));
        assert_eq!(value("n={\"a\":[1]}"), json!({"a": [1]}));
        assert_eq!(value("n=\"3\""), json!("3"));
        assert_eq!(value("n=a=b"), json!("a=b"));
        assert_eq!(value("n="), json!(""));
        assert_eq!(value("n=[1.50]"), json!([1.5]));
        for text in ["07", "1.10", "1e3", "123456789012345678901234567890"] {
            assert_eq!(value(&format!("n={text}")), json!(text));
        }
        assert!(named_value("n").is_err());
        assert!(named_value("=3").is_err());
    }

    #[test]
    fn the_same_name_twice_is_refused() {
        let pair = ("n".to_owned(), json!(1));
        let input = |values: &[_]| input(None, values, &Limits::default());
        assert!(input(std::slice::from_ref(&pair)).unwrap().is_some());
        assert!(input(&[pair.clone(), pair]).is_err());
        assert_eq!(input(&[]).unwrap(), None);
        let label = ("a".to_owned(), "b".to_owned());
        assert!(labels(&[label.clone(), label]).is_err());
    }

    #[test]
    fn findings_about_the_plan_become_lines_of_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("p.yaml");
        std::fs::write(&path, "steps:\n  - id: a\n    tool: ecko\n").unwrap();
        let document = crate::plan_file::read(Path::new(&path), 1_000).unwrap();
        let file = path.display();
        let line = |path: &str| {
            let path = path.to_owned();
            let message = "wrong".to_owned();
            line(&Finding { path, message }, &document)
        };
        assert_eq!(
            line("plan.steps[0].tool"),
            format!("{file}:3:5: steps[0].tool: wrong")
        );
        assert!(line("plan").starts_with(&format!("{file}")));
        assert_eq!(line("labels.x"), "labels.x: wrong");
        assert_eq!(line("planet"), "planet: wrong");
    }
}
