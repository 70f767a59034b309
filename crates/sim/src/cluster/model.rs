//! A simulated language model that counts its requests. Each answer contains a unique number and the length of the
//! conversation, so that workloads can check which answer they got.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crane_actors::models::{
    LabelBudget, Model, ModelContext, ModelHeaders, ModelLocation, ModelOptions, ModelSettings,
    OnText,
};
use crane_actors::proxy::{Headers, ParsedRequest, Piece, ProxyResponse};
use crane_core::model::{
    Completion, Message, ModelFailure, ModelRequest, ModelSpec, Price, TokenUsage,
};
use crane_core::money::Usd;
use crane_core::tool::ToolError;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use crate::world::{Global, below, note, sleep};

/// The label with a daily budget.
pub(crate) const CUSTOMER: &str = "customer";
/// How many requests that budget pays for.
pub(crate) const DAILY_REQUESTS: usize = 10;
const MAX_OUTPUT: u64 = 1_000;
const OUTPUT: u64 = 500;

static PROMPTS: Global<Vec<String>> = Global::new();
static RECOVERED: Global<BTreeSet<String>> = Global::new();

/// A proxied request with this JSON member fails as in an outage, until `recover` is called for its prompt.
pub(crate) const UNSTEADY: &str = "seed";

/// Ends the simulated outage for requests with this prompt.
pub(crate) fn recover(prompt: &str) {
    RECOVERED.with(|prompts| prompts.insert(prompt.to_owned()));
}

/// How many requests had this prompt.
pub(crate) fn requests(prompt: &str) -> usize {
    PROMPTS.with(|prompts| prompts.iter().filter(|asked| *asked == prompt).count())
}

pub(super) fn add_to(options: &mut ModelOptions) {
    // The price is per million tokens, so one output token costs one unit.
    let price = Price {
        input: Usd(0),
        cached: Usd(0),
        cache_write: None,
        output: Usd(1_000_000),
    };
    let settings = ModelSettings {
        spec: ModelSpec {
            context: None,
            max_output: Some(MAX_OUTPUT),
            price: Some(price),
        },
        key: None,
        headers: ModelHeaders::default(),
        requests_per_minute: None,
        tokens_per_minute: None,
    };
    options
        .models
        .insert("m".into(), (settings, Arc::new(Provider)));
    options.default = vec!["m".into()];
    let usd_per_day = Some(Usd(OUTPUT * DAILY_REQUESTS as u64));
    options.labels.insert(
        CUSTOMER.into(),
        LabelBudget {
            usd_per_day,
            required: false,
        },
    );
}

fn answer(prompt: &str, messages: usize) -> Completion {
    let number = PROMPTS.with(|prompts| {
        prompts.push(prompt.to_owned());
        prompts.len()
    });
    note!("asks the model for answer {number}: {prompt}");
    let usage = Some(TokenUsage {
        input: 1,
        output: OUTPUT,
        ..TokenUsage::default()
    });
    let mut completion = Completion {
        usage,
        ..Completion::default()
    };
    completion.reply.text = format!("{number} follows {messages} messages");
    completion
}

#[derive(Debug)]
struct Provider;

impl Model for Provider {
    fn location(&self) -> ModelLocation {
        ModelLocation {
            wire: "openai".into(),
            url: "http://model.invalid/v1".into(),
            model: "m".into(),
        }
    }

    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        _: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        Box::pin(async move {
            let Some(Message::User(prompt)) = request.messages.last() else {
                unreachable!("no workload has files or tools for its model");
            };
            let completion = answer(prompt, request.messages.len());
            for word in completion.reply.text.split_inclusive(' ') {
                sleep(below(300)).await;
                on_text(word);
            }
            Ok(completion)
        })
    }

    fn forward<'a>(
        &'a self,
        request: &'a ParsedRequest,
        _: Option<u64>,
        _: ModelContext<'a>,
    ) -> BoxFuture<'a, Result<Box<dyn ProxyResponse + 'a>, ModelFailure>> {
        Box::pin(async move {
            let prompt = request.json["messages"][0]["content"].as_str();
            let prompt = prompt.unwrap_or_default();
            if request.json.get(UNSTEADY).is_some() && !RECOVERED.with(|all| all.contains(prompt)) {
                return Err(ModelFailure {
                    error: ToolError::transient("the model is down"),
                    is_billed: false,
                });
            }
            let completion = answer(prompt, 1);
            let words = completion.reply.text.split_inclusive(' ');
            let mut pieces = VecDeque::from_iter(words.map(|word| chunk(word, &Value::Null)));
            pieces.push_back(chunk("", &json!("stop")));
            pieces.push_back(Piece {
                bytes: "data: [DONE]\n\n".into(),
                is_last: true,
                ..Piece::default()
            });
            Ok(Box::new(Stream { pieces, completion }) as Box<dyn ProxyResponse>)
        })
    }
}

fn chunk(text: &str, finish: &Value) -> Piece {
    let data = json!({ "choices": [{ "index": 0, "delta": { "content": text }, "finish_reason": finish }] });
    Piece {
        bytes: format!("data: {data}\n\n").into(),
        text: text.into(),
        fragment: None,
        is_last: !finish.is_null(),
    }
}

struct Stream {
    pieces: VecDeque<Piece>,
    completion: Completion,
}

impl ProxyResponse for Stream {
    fn status(&self) -> u16 {
        200
    }

    fn headers(&self) -> Headers {
        vec![("content-type".into(), "text/event-stream".into())]
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Piece>, ModelFailure>> {
        Box::pin(async {
            sleep(below(200)).await;
            Ok(self.pieces.pop_front())
        })
    }

    fn finish(self: Box<Self>) -> Result<Completion, ModelFailure> {
        Ok(self.completion)
    }
}
