//! Parses the resolved input of an `llm` or `agent` step into a `ModelTask`, the form that the run works with.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::attachment::leave_out_files;
use super::grant::Grant;
use super::part::{joined, listed_file, text_of, text_part, user_message};
use super::{ContentPart, Message, Models, Reasoning, Reply};
use crate::ids::RunId;
use crate::json::Json;
use crate::limits;
use crate::plan::nearest;

/// What is wrong with an input that has no question.
pub(crate) const NO_PROMPT: &str = "missing prompt: add \"prompt\" or \"messages\"";

/// The `continue` of an agent whose conversation is the state of its thread.
pub(crate) const THREAD: &str = "thread";

/// The fields of an input that make its messages.
pub(crate) const MESSAGE_FIELDS: [&str; 3] = ["messages", "prompt", "files"];

/// The notice that is put before a message whose `files` are invalid.
const UNREAD_FILES: &str = "[The files of this message are left out: you cannot be shown them.]\n";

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
    pub(crate) temperature: Option<f64>,
    pub(crate) reasoning: Option<Reasoning>,
    pub(crate) tools: Vec<Grant>,
    pub(crate) max_turns: u32,
    pub(crate) earlier: Option<EarlierStep>,
    /// Whether it continues the conversation of its thread instead.
    pub(crate) continues_thread: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WrittenTask {
    model: Value,
    instructions: Option<String>,
    prompt: Option<Value>,
    messages: Vec<Value>,
    files: Option<Vec<Value>>,
    temperature: Option<f64>,
    reasoning: Option<Reasoning>,
    schema: Option<Value>,
    max_output: Option<u64>,
    tools: Vec<Grant>,
    max_turns: Option<u32>,
    r#continue: Option<Value>,
}

impl ModelTask {
    /// Reads an input whose expressions and tools are resolved.
    pub(crate) fn read(input: &Json) -> Result<Self, String> {
        let written: WrittenTask = serde_json::from_str(input.as_str())
            .map_err(|error| format!("invalid input: {error}"))?;
        let mut instructions = Vec::from_iter(written.instructions);
        let mut opening = Vec::new();
        for (index, mut message) in written.messages.into_iter().enumerate() {
            let role = message.get_mut("role").map(Value::take).unwrap_or_default();
            let content = message.get_mut("content").map(Value::take);
            let content = content.map_or(message, joined);
            match role.as_str() {
                Some("system") => instructions.push(text_of(content)),
                Some("assistant") => {
                    opening.push(Message::Assistant(Reply::of_text(text_of(content))))
                }
                _ => opening.push(
                    user_message(content)
                        .map_err(|problem| format!("messages[{index}]: {problem}"))?,
                ),
            }
        }
        let prompt = written.prompt.map(user_message).transpose();
        opening.extend(prompt.map_err(|problem| format!("prompt: {problem}"))?);
        add_files(&mut opening, &written.files.unwrap_or_default())?;
        check_files(&opening)?;
        if opening.is_empty() {
            return Err(NO_PROMPT.to_owned());
        }
        let continues_thread = written.r#continue.as_ref().is_some_and(|it| it == THREAD);
        let earlier = written.r#continue.filter(|_| !continues_thread);
        Ok(Self {
            model: written.model,
            instructions: Some(instructions.join("\n\n")).filter(|text| !text.is_empty()),
            opening,
            schema: written.schema,
            max_output: written.max_output,
            temperature: written.temperature,
            reasoning: written.reasoning,
            tools: written.tools,
            max_turns: written.max_turns.unwrap_or(limits::AGENT_TURNS),
            earlier: earlier.as_ref().map(earlier_step).transpose()?,
            continues_thread,
        })
    }

    /// The messages of an input that has failed its step, without their files; `None` if they cannot be read either.
    pub(crate) fn opening_of_failed(input: &Json) -> Option<Vec<Message>> {
        let input = input.to_value();
        let read = |fields: &[&str]| {
            let given = fields.iter().filter(|field| !input[**field].is_null());
            let given = given.map(|field| (*field, input[*field].clone()));
            Self::read(&Json::from_value(&given.collect::<Value>())).ok()
        };
        if let Some(mut task) = read(&MESSAGE_FIELDS) {
            task.opening.iter_mut().for_each(leave_out_files);
            return Some(task.opening);
        }
        let mut opening = read(&["messages", "prompt"])?.opening;
        match opening.last_mut()? {
            Message::User(text) => text.insert_str(0, UNREAD_FILES),
            Message::Parts(parts) => parts.insert(0, ContentPart::Text(UNREAD_FILES.to_owned())),
            Message::Assistant(_) | Message::Tool(_) => return None,
        }
        opening.iter_mut().for_each(leave_out_files);
        Some(opening)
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
        json_answer(text)
    }
}

/// The JSON in the text of an answer that has a schema.
///
/// # Errors
/// Why the text has none.
pub fn json_answer(text: &str) -> Result<Value, String> {
    // Models put fences and sentences around it.
    let inner = || text.get(text.find(['{', '['])?..=text.rfind(['}', ']'])?);
    crate::json::parse(text)
        .or_else(|error| inner().map_or(Err(error), crate::json::parse))
        .map_err(|error| format!("the answer is not valid JSON: {error}"))
}

/// Reads `continue`, whose shape the schema of the input has checked.
fn earlier_step(written: &Value) -> Result<EarlierStep, String> {
    EarlierStep::deserialize(written).map_err(|_| {
        format!(
            "continue.run: {:.100} is not the id of a run; use the whole run_id of the previous turn",
            written["run"].to_string()
        )
    })
}

/// Puts `files` in front of the user's last message, where models make the best use of them.
fn add_files(opening: &mut Vec<Message>, files: &[Value]) -> Result<(), String> {
    if files.is_empty() {
        return Ok(());
    }
    let read = |(index, file): (usize, &Value)| {
        let file = listed_file(file).map_err(|problem| format!("files[{index}]: {problem}"));
        file.map(ContentPart::File)
    };
    let mut parts: Vec<ContentPart> = files
        .iter()
        .enumerate()
        .map(read)
        .collect::<Result<_, _>>()?;
    match opening.pop() {
        Some(Message::User(text)) => parts.extend(text_part(text)),
        Some(Message::Parts(own)) => parts.extend(own),
        other => opening.extend(other),
    }
    opening.push(Message::Parts(parts));
    Ok(())
}

/// Refuses more files than fit into a request.
fn check_files(opening: &[Message]) -> Result<(), String> {
    let sizes = || {
        opening
            .iter()
            .flat_map(Message::files)
            .map(|file| file.bytes)
    };
    let (count, bytes) = (sizes().count(), sizes().fold(0, u64::saturating_add));
    let (most, most_bytes) = (limits::MESSAGE_FILES, limits::MESSAGE_FILES_BYTES);
    let problem = match (count > most, bytes > most_bytes) {
        (true, _) => format!("there are {count}, and a model takes at most {most}"),
        (_, true) => format!("they have {bytes} bytes, and a model takes at most {most_bytes}"),
        (false, false) => return Ok(()),
    };
    Err(format!("files: {problem}; split them among several steps"))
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
                "no model is configured; add [models.{name:.64}] with wire, url and model to crane.toml. The wire is \
                 the provider's kind of API, such as \"openai\" or \"anthropic\""
            ));
        }
        if names.is_empty() {
            return Err(format!(
                "missing model: name one of {}, or set models.default",
                listed()
            ));
        }
        let find = |name: &str| match self.spec(name) {
            Some(_) => Ok(Arc::from(name)),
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
            let rest = format!("of the plan or of [budgets] cannot hold; set models.{name}.price");
            Err(crate::codec::causes::no_price(name, rest))
        })
    }
}
