//! Warnings about the `llm` and `agent` steps of a valid plan.
//!
//! An *entry* is one item of an agent's `tools` as written, and a `Grant` is one tool or plan that an entry lets the
//! agent call. `Grantable` resolves entries to grants. *Fixed* arguments are set by an entry, and the model cannot
//! change them.

use serde_json::{Value, json};

use super::entries;
use crate::limits;
use crate::model::grant::{Grant, Grantable};
use crate::model::{media, part};
use crate::plan::inputs::holds_template;
use crate::plan::{Finding, Plan};
use crate::tool::ToolCatalog;

impl Plan {
    /// Warns about likely mistakes in `llm` and `agent` steps: media that the model will not see, arguments that look
    /// fixed but are not, and too many tools for a model for which `has_tool_limit` returns true.
    pub fn model_warnings(
        &self,
        catalog: &dyn ToolCatalog,
        has_tool_limit: &dyn Fn(&str) -> bool,
    ) -> Vec<Finding> {
        let mut warnings = Vec::new();
        self.visit(&mut |path, _, step| {
            if !step.prompts_model() {
                return;
            }
            let input = &step.written_input;
            let mut warn = |field: &str, message| {
                let path = format!("{path}.input.{field}");
                warnings.push(Finding { path, message });
            };
            for field in fields_with_lost_media(input) {
                let message = "a model gets only text here, so a note stands in place of the image or file; put it into files";
                warn(field, message.to_owned());
            }
            let Some(agent) = self.agent(step) else {
                return;
            };
            let grantable = Grantable { catalog, plan: self, agent };
            let grants = grantable.all(entries(input)).unwrap_or_default();
            for message in grants.iter().flat_map(|grant| grantable.doubts(grant)) {
                warn("tools", message);
            }
            for (position, entry) in entries(input).iter().enumerate() {
                if grantable.has_idle_timeout(entry, &grants) {
                    let message = "approve_timeout has no effect, since no call of this entry waits for an approval; add approve: always";
                    warn(&format!("tools[{position}]"), message.to_owned());
                }
            }
            let (count, most) = (grants.len(), limits::CHAT_COMPLETIONS_TOOLS);
            let models = catalog.models().named(&input["model"]).ok();
            if count > most && models.is_none_or(|names| names.iter().any(|name| has_tool_limit(name))) {
                warn("tools", format!("{count} tools match, and OpenAI takes at most {most} on the wire openai; use narrower patterns"));
            }
        });
        warnings.truncate(limits::FINDINGS);
        warnings
    }
}

impl Grantable<'_> {
    /// Whether an entry has an `approve_timeout` although none of its tools ever asks for approval. `all` has the
    /// grants of all entries.
    fn has_idle_timeout(&self, entry: &Value, all: &[Grant]) -> bool {
        let never_asks = |own: &Grant| {
            let merged = all.iter().find(|grant| grant.name == own.name);
            self.catalog.approval(&own.name).is_none()
                && merged
                    .is_some_and(|grant| !grant.needs_approval(&json!({"method": "POST"}), false))
        };
        !entry["approve_timeout"].is_null()
            && self.one(entry).is_ok_and(|own| own.iter().all(never_asks))
    }

    /// Warns about arguments that the author seems to consider fixed, although the model can set them.
    fn doubts(&self, grant: &Grant) -> Vec<String> {
        let Some(name) = &grant.plan else {
            let spec = self.catalog.spec(&grant.name);
            let unlisted =
                spec.and_then(|spec| grant.input.unlisted(&grant.name, &spec.input_schema));
            return Vec::from_iter(unlisted);
        };
        let called = self.agent.plan(self.plan, name);
        let defaults = called.and_then(|called| called.input.as_object());
        let literal = defaults
            .into_iter()
            .flatten()
            .filter(|(argument, default)| {
                holds_template(default) && grant.input.names().all(|fixed| fixed != *argument)
            });
        let doubt = |(argument, default): (&String, &Value)| {
            format!(
                "the default of {argument} in the plan {name} is not evaluated, and the model can replace it; \
                 fix the argument in the entry: {{plan: {name}, input: {{{argument}: {:.200}}}}}",
                default.to_string()
            )
        };
        literal.map(doubt).collect()
    }
}

/// The fields of an input with media that are not parts of a user's message.
fn fields_with_lost_media(input: &Value) -> impl Iterator<Item = &'static str> {
    let has_media = |value: &Value| !value.is_string() && media::leave_out(&mut value.clone());
    let loses_part = |value: &Value| matches!(part::file_of(value), Ok(None)) && has_media(value);
    let loses = |content: &Value| match content {
        Value::Array(parts) => parts.iter().any(loses_part),
        other => loses_part(other),
    };
    let mut messages = input["messages"].as_array().into_iter().flatten();
    let in_messages = messages.any(|message| match message["role"] == "user" {
        true => loses(&message["content"]),
        false => has_media(&message["content"]),
    });
    [
        ("messages", in_messages),
        ("prompt", loses(&input["prompt"])),
    ]
    .into_iter()
    .filter_map(|(field, is_lost)| is_lost.then_some(field))
}
