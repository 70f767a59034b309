//! A program that embeds a node, with a tool of its own: `cargo run --example embedded [DIR]`.
//!
//! The run is saved in DIR, by default `./crane-data`, where `crane runs show last` finds it afterwards.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use crane::config::Config;
use crane::node::Node;
use crane::output::{note, print};
use crane_actors::Restore;
use crane_actors::submit::Request;
use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::Seq;
use crane_core::tool::{ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

struct CountWords;

impl Tool for CountWords {
    fn spec(&self) -> ToolSpec {
        let input = json!({
            "type": "object",
            "properties": { "text": { "type": "string" } },
            "required": ["text"],
        });
        ToolSpec {
            pure: true,
            ..ToolSpec::new("count_words", "Counts the words of a string.", input)
        }
    }

    fn call(&self, input: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async move {
            // The input has passed the schema.
            let text = input["text"].as_str().unwrap_or_default();
            Ok(json!(text.split_whitespace().count()).into())
        })
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    crane::server::tls::install_provider();
    let mut config = Config::default();
    if let Some(directory) = std::env::args_os().nth(1) {
        config.node.data = directory.into();
    }
    // No run may start before the tool is there. `Runtime::resume` continues an unfinished one after that.
    let node = Node::open(&config, Restore::None).await?;
    let runtime = node.runtime();
    runtime.put_tool(Arc::new(CountWords))?;

    let plan = json!({ "steps": [
        { "id": "count", "tool": "count_words", "input": { "text": "${input.text}" } },
        { "id": "report", "tool": "echo", "input": { "words": "${steps.count.output}" } },
    ] });
    let request = Request {
        plan: Some(plan),
        input: Some(json!({ "text": "every finished step is saved" })),
        ..Request::default()
    };
    let id = runtime.submit(request, false).await?.run.id;
    let mut follower = runtime.follow(id, Seq(0)).await?.context("unknown run")?;
    while follower.next().await?.is_some() {}

    let run = follower.run();
    note(&format!("run {id} {}", run.status().as_str()));
    if let Some(result) = &run.result {
        print(runtime.payloads().whole(result).await?.as_str())?;
    }
    Ok(node.close(Duration::from_secs(3)).await?)
}
