//! The input of an `llm` or `agent` step, as the run uses it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::grant::Grant;
use super::{Message, Models, Reply, media};
use crate::ids::RunId;
use crate::json::Json;
use crate::limits;
use crate::plan::nearest;

/// What is wrong with an input that has no question.
pub(crate) const NO_PROMPT: &str = "missing prompt: add \"prompt\" or \"messages\"";

/// The step of a run whose conversation another one continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierStep {
    /// The run.
    pub run: RunId,
    /// The address of the step.
    pub step: String,
}

/// What a model is to do.
#[derive(Debug)]
pub(crate) struct ModelTask {
    /// As written; null for the default.
    pub(crate) model: Value,
    pub(crate) instructions: Option<String>,
    /// The messages before the first answer.
    pub(crate) opening: Vec<Message>,
    pub(crate) schema: Option<Value>,
    pub(crate) max_output: Option<u64>,
    pub(crate) tools: Vec<Grant>,
    pub(crate) max_turns: u32,
    pub(crate) earlier: Option<EarlierStep>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WrittenTask {
    model: Value,
    instructions: Option<String>,
    prompt: Option<Value>,
    messages: Vec<Value>,
    schema: Option<Value>,
    max_output: Option<u64>,
    tools: Vec<Grant>,
    max_turns: Option<u32>,
    r#continue: Option<EarlierStep>,
}

impl ModelTask {
    /// Reads an input whose expressions and tools are resolved.
    pub(crate) fn read(input: &Json) -> Result<Self, String> {
        let written: WrittenTask = serde_json::from_str(input.as_str())
            .map_err(|error| format!("invalid input: {error}"))?;
        let mut instructions = Vec::from_iter(written.instructions);
        let mut opening = Vec::new();
        for mut message in written.messages {
            let Some(text) = message.get_mut("content").map(Value::take).map(text_of) else {
                opening.push(Message::User(text_of(message)));
                continue;
            };
            match message["role"].as_str() {
                Some("system") => instructions.push(text),
                Some("assistant") => opening.push(Message::Assistant(Reply::of_text(text))),
                _ => opening.push(Message::User(text)),
            }
        }
        opening.extend(written.prompt.map(text_of).map(Message::User));
        if opening.is_empty() {
            return Err(NO_PROMPT.to_owned());
        }
        Ok(Self {
            model: written.model,
            instructions: Some(instructions.join("\n\n")).filter(|text| !text.is_empty()),
            opening,
            schema: written.schema,
            max_output: written.max_output,
            tools: written.tools,
            max_turns: written.max_turns.unwrap_or(limits::AGENT_TURNS),
            earlier: written.r#continue,
        })
    }

    /// The tool with this name, if the agent has it.
    pub(crate) fn grant(&self, name: &str) -> Option<&Grant> {
        self.tools.iter().find(|grant| grant.name == name)
    }

    /// The output of the step for the last answer: `{text}`, or with a schema the JSON in the text.
    pub(crate) fn output(&self, text: &str) -> Result<Value, String> {
        if self.schema.is_none() {
            return Ok(serde_json::json!({ "text": text }));
        }
        // Models put fences and sentences around it.
        let inner = || text.get(text.find(['{', '['])?..=text.rfind(['}', ']'])?);
        crate::json::parse(text)
            .or_else(|error| inner().map_or(Err(error), crate::json::parse))
            .map_err(|error| format!("the answer is not valid JSON: {error}"))
    }
}

/// A string as it is, anything else as JSON without its media.
fn text_of(value: Value) -> String {
    match value {
        Value::String(text) => text,
        mut other => {
            media::leave_out(&mut other);
            other.to_string()
        }
    }
}

impl Reply {
    /// An answer without calls.
    pub(crate) fn of_text(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }
}

impl Models {
    /// The models that the field `model` of an input stands for, in the order of failover.
    pub(crate) fn named(&self, written: &Value) -> Result<Vec<Arc<str>>, String> {
        let known = || self.specs.keys().map(|name| &**name);
        let listed = || known().collect::<Vec<_>>().join(", ");
        let names: Vec<&str> = match written {
            Value::String(name) => vec![name],
            Value::Array(names) => names.iter().filter_map(Value::as_str).collect(),
            _ if self.specs.len() == 1 => known().collect(),
            _ => self.default.iter().map(|name| &**name).collect(),
        };
        if self.specs.is_empty() {
            let name = names.first().unwrap_or(&"NAME");
            return Err(format!(
                "no model is configured; add [models.{name:.64}] with wire, url and model to crane.toml"
            ));
        }
        if names.is_empty() {
            return Err(format!(
                "missing model: name one of {}, or set models.default",
                listed()
            ));
        }
        let find = |name: &str| match self.specs.get_key_value(name) {
            Some((name, _)) => Ok(name.clone()),
            None => Err(format!(
                "unknown model \"{name:.64}\"{} (known are {})",
                nearest(name, known()),
                listed()
            )),
        };
        names.into_iter().map(find).collect()
    }

    /// Whether a budget of money can be kept with these models.
    pub(crate) fn check_prices(&self, names: &[Arc<str>]) -> Result<(), String> {
        let is_unpriced = |name: &&Arc<str>| {
            self.specs
                .get(*name)
                .is_some_and(|spec| spec.price.is_none())
        };
        names.iter().find(is_unpriced).map_or(Ok(()), |name| {
            Err(format!("model \"{name}\" has no price, so the usd budget of the plan or of [budgets] cannot hold; set models.{name}.price"))
        })
    }
}
