//! Parses a request to the fake provider, in any wire format, into the provider-neutral form.

use crane_core::model::{
    Attachment, CallResult, ContentPart, Message, ModelRequest, Opaque, Reply, ToolCall, ToolOffer,
};
use serde_json::{Value, json};

use crate::Wire;
use crate::proxy::media::Media;
use crate::schema::INSTRUCTION;
use crate::wire::draft::{count, list, string, text_of};

/// The wire and the model of a request.
pub(super) fn route(path: &str, body: &Value) -> Option<(Wire, String)> {
    let wire = match path {
        "/v1/chat/completions" => Wire::OpenAi,
        "/v1/responses" => Wire::OpenAiResponses,
        "/v1/messages" => Wire::Anthropic,
        _ => {
            let model = path
                .strip_prefix("/v1/models/")?
                .strip_suffix(":streamGenerateContent?alt=sse")?;
            return Some((Wire::Gemini, model.to_owned()));
        }
    };
    Some((wire, body["model"].as_str()?.to_owned()))
}

pub(super) fn request(wire: Wire, body: &Value) -> ModelRequest {
    let mut parsed = Parsed::default();
    match wire {
        Wire::OpenAi => parsed.openai(body),
        Wire::OpenAiResponses => parsed.responses(body),
        Wire::Anthropic => parsed.anthropic(body),
        Wire::Gemini => parsed.gemini(body),
    }
    let temperature = body.get("temperature");
    parsed.0.temperature =
        (temperature.unwrap_or(&body["generationConfig"]["temperature"])).as_f64();
    parsed.0
}

fn files(content: &Value) -> impl Iterator<Item = Attachment> {
    let files = list(content).iter().filter_map(Media::of);
    files.map(|file| file.attachment())
}

#[derive(Default)]
struct Parsed(ModelRequest);

impl Parsed {
    fn openai(&mut self, body: &Value) {
        let mut system = &Value::Null;
        for message in list(&body["messages"]) {
            let (role, content) = (string(&message["role"]), &message["content"]);
            match role {
                "system" => system = content,
                "tool" => self.result(&message["tool_call_id"], content, false),
                _ => self.text(role, content),
            }
            if message["reasoning_content"] != "" {
                self.sign(&message["reasoning_content"]);
            }
            for call in list(&message["tool_calls"]) {
                self.call(
                    &call["id"],
                    &call["function"]["name"],
                    string(&call["function"]["arguments"]),
                );
            }
        }
        self.tools(
            list(&body["tools"]).iter().map(|tool| &tool["function"]),
            "parameters",
        );
        self.0.forbids_calls = body["tool_choice"] == "none";
        self.settings(
            system,
            &body["response_format"]["json_schema"]["schema"],
            body.get("max_tokens")
                .unwrap_or(&body["max_completion_tokens"]),
        );
    }

    fn responses(&mut self, body: &Value) {
        for item in list(&body["input"]) {
            match string(&item["type"]) {
                "reasoning" => self.sign(&item["encrypted_content"]),
                "function_call" => {
                    self.call(&item["call_id"], &item["name"], string(&item["arguments"]))
                }
                "function_call_output" => self.result(&item["call_id"], &item["output"], false),
                _ => self.text(string(&item["role"]), &item["content"]),
            }
        }
        self.tools(list(&body["tools"]), "parameters");
        self.0.forbids_calls = body["tool_choice"] == "none";
        self.settings(
            &body["instructions"],
            &body["text"]["format"]["schema"],
            &body["max_output_tokens"],
        );
    }

    fn anthropic(&mut self, body: &Value) {
        for message in list(&body["messages"]) {
            for block in list(&message["content"]) {
                match string(&block["type"]) {
                    "thinking"
                        if string(&block["signature"])
                            .ends_with(&format!(":{}", string(&block["thinking"]))) =>
                    {
                        self.sign(&block["signature"])
                    }
                    "thinking" => self.sign(&json!("modified thinking")),
                    "tool_use" => {
                        self.call(&block["id"], &block["name"], &block["input"].to_string())
                    }
                    "tool_result" => self.result(
                        &block["tool_use_id"],
                        &block["content"],
                        block["is_error"] == true,
                    ),
                    _ => self.part(string(&message["role"]), block),
                }
            }
        }
        self.tools(list(&body["tools"]), "input_schema");
        self.0.forbids_calls = body["tool_choice"]["type"] == "none";
        self.settings(
            &body["system"],
            &body["output_config"]["format"]["schema"],
            &body["max_tokens"],
        );
    }

    fn gemini(&mut self, body: &Value) {
        // Calls and results without ids belong together by their order.
        let (mut calls, mut results) = (0_u32, 0_u32);
        let id = |part: &Value, count: &mut u32| {
            *count += 1;
            part.get("id")
                .cloned()
                .unwrap_or_else(|| json!(count.to_string()))
        };
        for content in list(&body["contents"]) {
            for part in list(&content["parts"]) {
                if let Some(call) = part.get("functionCall") {
                    self.call(
                        &id(call, &mut calls),
                        &call["name"],
                        &call["args"].to_string(),
                    );
                } else if let Some(result) = part.get("functionResponse") {
                    let error = result["response"].get("error");
                    self.result(
                        &id(result, &mut results),
                        error.unwrap_or(&result["response"]["output"]),
                        error.is_some(),
                    );
                    if let Some(Message::Tool(last)) = self.0.messages.last_mut() {
                        last.files = files(&result["parts"]).collect();
                    }
                } else if part["thought"] != true {
                    self.part(string(&content["role"]), part);
                }
                self.sign(&part["thoughtSignature"]);
            }
        }
        self.tools(
            list(&body["tools"][0]["functionDeclarations"]),
            "parametersJsonSchema",
        );
        self.0.forbids_calls = body["toolConfig"]["functionCallingConfig"]["mode"] == "NONE";
        let config = &body["generationConfig"];
        self.settings(
            &body["systemInstruction"]["parts"],
            &config["responseJsonSchema"],
            &config["maxOutputTokens"],
        );
    }

    fn settings(&mut self, system: &Value, schema: &Value, max_output: &Value) {
        let system = text_of(system);
        let (own, schema) = match system.rsplit_once(INSTRUCTION) {
            Some((own, schema)) => (
                own.strip_suffix("\n\n").unwrap_or(own),
                serde_json::from_str(schema).ok(),
            ),
            None => (system.as_str(), (!schema.is_null()).then(|| schema.clone())),
        };
        self.0.instructions = (!own.is_empty()).then(|| own.to_owned());
        self.0.schema = schema;
        self.0.max_output = count(max_output);
    }

    fn tools<'a>(&mut self, tools: impl IntoIterator<Item = &'a Value>, schema: &str) {
        self.0.tools.extend(tools.into_iter().map(|tool| ToolOffer {
            name: text_of(&tool["name"]),
            description: text_of(&tool["description"]),
            schema: tool[schema].clone(),
        }));
    }

    /// Changes the answer at the end of the conversation, or begins one.
    fn reply(&mut self, change: impl FnOnce(&mut Reply)) {
        if !matches!(self.0.messages.last(), Some(Message::Assistant(_))) {
            self.0.messages.push(Message::Assistant(Reply::default()));
        }
        if let Some(Message::Assistant(reply)) = self.0.messages.last_mut() {
            change(reply);
        }
    }

    fn text(&mut self, role: &str, content: &Value) {
        match role {
            "user" if files(content).next().is_some() => {
                self.0.messages.push(Message::Parts(Vec::new()));
                list(content).iter().for_each(|part| self.part(role, part));
            }
            "user" => self.0.messages.push(Message::User(text_of(content))),
            _ => self.reply(|reply| reply.text.push_str(&text_of(content))),
        }
    }

    /// Reads one part. A file joins the text before it and all that follows in one message.
    fn part(&mut self, role: &str, part: &Value) {
        let (file, messages) = (Media::of(part), &mut self.0.messages);
        let joins = |last: &mut Message| match last {
            Message::Parts(_) => role == "user",
            Message::User(_) => file.is_some(),
            Message::Assistant(_) | Message::Tool(_) => false,
        };
        let mut parts = match messages.pop_if(joins) {
            Some(Message::Parts(parts)) => parts,
            Some(Message::User(text)) => vec![ContentPart::Text(text)],
            _ if file.is_some() => Vec::new(),
            _ => return self.text(role, &part["text"]),
        };
        parts.push(match file {
            Some(file) => ContentPart::File(file.attachment()),
            None => ContentPart::Text(text_of(&part["text"])),
        });
        messages.push(Message::Parts(parts));
    }

    fn call(&mut self, id: &Value, name: &Value, arguments: &str) {
        let call = ToolCall {
            id: text_of(id),
            name: text_of(name),
            arguments: arguments.to_owned(),
        };
        self.reply(|reply| reply.calls.push(call));
    }

    fn sign(&mut self, signature: &Value) {
        if signature.is_null() {
            return;
        }
        self.reply(|reply| {
            let known = reply.opaque.iter().flat_map(|opaque| list(&opaque.parts));
            let parts = known.chain([signature]).cloned().collect();
            reply.opaque = Some(Opaque {
                source: String::new(),
                parts,
            });
        });
    }

    fn result(&mut self, id: &Value, content: &Value, is_error: bool) {
        let call = self
            .0
            .messages
            .iter()
            .rev()
            .find_map(|message| match message {
                Message::Assistant(reply) => reply.calls.iter().find(|call| *id == call.id),
                Message::User(_) | Message::Parts(_) | Message::Tool(_) => None,
            });
        let name = call.map(|call| call.name.clone()).unwrap_or_default();
        self.0.messages.push(Message::Tool(CallResult {
            files: files(content).collect(),
            id: text_of(id),
            name,
            text: text_of(content),
            is_error,
        }));
    }
}
