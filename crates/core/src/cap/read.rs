//! Parses the settings of a cap (a cluster-wide limit) from an operator's request, and reports all problems at once.

use serde_json::{Map, Value};

use super::{HTTP, MODEL, Per, RUNS, Rate, Settings, split_port};
use crate::limits;
use crate::plan::Finding;

const FIELDS: [&str; 7] = [
    "on",
    "per",
    "parallel",
    "rate",
    "burst",
    "tokens",
    "token_burst",
];

struct Reader<'a> {
    fields: &'a Map<String, Value>,
    findings: Vec<Finding>,
}

impl Settings {
    /// The settings that `document` describes.
    ///
    /// # Errors
    /// All that is wrong with it.
    pub fn read(document: &Value) -> Result<Self, Vec<Finding>> {
        let Some(fields) = document.as_object() else {
            let message = r#"must be an object, such as {"on": ["http"], "rate": "10/1s"}"#;
            return Err(vec![finding("", message)]);
        };
        let unknown = fields.keys().filter(|key| !FIELDS.contains(&key.as_str()));
        let unknown = unknown.take(FIELDS.len()).map(|key| {
            let message = format!("unknown field; a cap has {}", FIELDS.join(", "));
            finding(&shorten(key), &message)
        });
        let findings = unknown.collect();
        let mut reader = Reader { fields, findings };
        let settings = Self {
            on: reader.targets(),
            per: reader.field("per", per).unwrap_or_default(),
            parallel: reader.field("parallel", count),
            rate: reader.field("rate", rate),
            burst: reader.field("burst", count),
            tokens: reader.field("tokens", rate),
            token_burst: reader.field("token_burst", count),
        };
        let findings = match reader.findings.is_empty() {
            true => settings.contradictions(),
            false => reader.findings,
        };
        match findings.is_empty() {
            true => Ok(settings),
            false => Err(findings),
        }
    }

    /// The limits that could have no effect.
    fn contradictions(&self) -> Vec<Finding> {
        let has_runs = self.on.iter().any(|target| target == RUNS);
        let has_models = self.on.iter().any(|target| target.starts_with(MODEL));
        let checks = [
            (
                self.parallel.is_none() && self.rate.is_none() && self.tokens.is_none(),
                "",
                "a cap needs at least one of parallel, rate and tokens",
            ),
            (
                self.burst.is_some() && self.rate.is_none(),
                "burst",
                "has no effect without rate; add a rate such as \"10/1s\"",
            ),
            (
                self.token_burst.is_some() && self.tokens.is_none(),
                "token_burst",
                "has no effect without tokens; add a limit such as \"400000/1m\"",
            ),
            (
                self.tokens.is_some() && !has_models,
                "tokens",
                "only models use tokens; add model:NAME to on",
            ),
            (
                self.parallel.is_some() && has_runs,
                "parallel",
                "a cap on runs limits only the rate of starts; limit active runs with a concurrency key",
            ),
        ];
        let failed = checks.into_iter().filter(|(is_wrong, ..)| *is_wrong);
        failed.map(|(_, path, text)| finding(path, text)).collect()
    }
}

impl Reader<'_> {
    /// A field that may be missing or null.
    fn field<T>(&mut self, name: &str, read: fn(&Value) -> Result<T, String>) -> Option<T> {
        let value = self.fields.get(name).filter(|value| !value.is_null())?;
        let note = |message: &String| self.findings.push(finding(name, message));
        read(value).inspect_err(note).ok()
    }

    fn targets(&mut self) -> Vec<String> {
        let most = limits::CAP_TARGETS;
        let list = self.fields.get("on").and_then(Value::as_array);
        let Some(list) = list.filter(|list| (1..=most).contains(&list.len())) else {
            let message = format!(
                "must be a list of 1 to {most} entries: tools, model:NAME, http:HOST or runs"
            );
            self.findings.push(finding("on", &message));
            return Vec::new();
        };
        let targets = list.iter().enumerate().filter_map(|(index, value)| {
            let note = |text: &String| self.findings.push(finding(&format!("on[{index}]"), text));
            target(value).inspect_err(note).ok()
        });
        targets.collect()
    }
}

fn target(value: &Value) -> Result<String, String> {
    let Some(text) = value.as_str() else {
        return Err("must be text: a tool, model:NAME, http:HOST or runs".to_owned());
    };
    let invalid = |advice: &str| Err(format!("invalid entry {:?}; {advice}", shorten(text)));
    if text.len() > limits::CAP_TARGET_BYTES {
        return invalid(&format!("use at most {} bytes", limits::CAP_TARGET_BYTES));
    }
    let is_made_of = |text: &str, more: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || more.contains(c);
        !text.is_empty() && text.chars().all(is_allowed)
    };
    if let Some(authority) = text.strip_prefix(HTTP) {
        let (host, port) = split_port(authority);
        let more = if host.starts_with('[') { "[:]" } else { "*.-_" };
        let is_port = |port: &str| port.parse().is_ok_and(|n: u16| n.to_string() == port);
        return match is_made_of(host, more) && port.is_none_or(is_port) {
            true => Ok(text.to_ascii_lowercase()),
            false => invalid("use a host without a scheme or path, such as http:api.example.com"),
        };
    }
    let name = text.strip_prefix(MODEL).unwrap_or(text);
    let is_foreign = |c: char| c.is_whitespace() || c.is_control();
    let has_other_prefix = name.len() == text.len() && name.contains(':');
    if name.is_empty() || name.contains(is_foreign) || has_other_prefix {
        return invalid("use a tool, a pattern such as crm.*, model:NAME, http:HOST or runs");
    }
    match text {
        "llm" | "agent" => invalid("name the model instead, as model:NAME or model:*"),
        _ => Ok(text.to_owned()),
    }
}

fn per(value: &Value) -> Result<Per, String> {
    match value.as_str() {
        Some("cluster") => Ok(Per::Cluster),
        Some("tenant") => Ok(Per::Tenant),
        _ => Err(format!("must be cluster or tenant, not {}", shown(value))),
    }
}

fn count(value: &Value) -> Result<u64, String> {
    let most = limits::CAP_AMOUNT;
    let count = value.as_u64().filter(|count| (1..=most).contains(count));
    count.ok_or_else(|| {
        let value = shown(value);
        format!("must be a whole number from 1 to {most}, not {value}")
    })
}

fn rate(value: &Value) -> Result<Rate, String> {
    match value.as_str() {
        Some(text) => text.parse(),
        None => Err(format!(
            "must be text such as \"500/1m\", not {}",
            shown(value)
        )),
    }
}

fn shown(value: &Value) -> String {
    shorten(&value.to_string())
}

fn shorten(text: &str) -> String {
    text.chars().take(80).collect()
}

fn finding(path: &str, message: &str) -> Finding {
    Finding {
        path: path.to_owned(),
        message: message.to_owned(),
    }
}
