//! `llm` and `agent` in the whole program, against a fake provider that refuses broken histories.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod budgets;
mod conversations;
mod crashes;
mod examples;
mod forks;
mod prices;
mod providers;

use crane_models::Wire;
use crane_models::testing::{Asked, FakeProvider, Hold, ProviderFault, Scripted};
use serde_json::{Value, json};

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Server};

/// A node with a model for each wire, named like it.
struct Agency {
    node: Serving,
    home: Home,
    provider: FakeProvider,
}

impl Agency {
    fn start(script: impl FnMut(&Asked) -> Scripted + Send + 'static) -> Self {
        Self::with("", script)
    }

    fn with(settings: &str, script: impl FnMut(&Asked) -> Scripted + Send + 'static) -> Self {
        let (home, provider) = (Home::new(), FakeProvider::start(script));
        let model =
            |wire: Wire| provider.toml(wire.as_str(), wire) + "price = { input = 1, output = 2 }\n";
        home.file("crane.toml", Wire::ALL.map(model).concat() + settings);
        Self {
            node: Serving::start(&home),
            home,
            provider,
        }
    }

    /// Kills the node, and starts it again.
    fn crash(self) -> Self {
        self.node.kill();
        Self {
            node: Serving::start(&self.home),
            ..self
        }
    }

    fn submit(&self, plan: &Value) -> String {
        self.node.submit(&json!({ "plan": plan }))
    }

    /// A part of a run, such as `/steps`.
    fn get(&self, id: &str, part: &str) -> Value {
        self.node.get(&format!("/runs/{id}{part}")).json()
    }

    fn post(&self, id: &str, part: &str, body: &Value) -> u16 {
        self.node.post(&format!("/runs/{id}{part}"), body).status
    }

    /// The run once it has this status.
    #[track_caller]
    fn once(&self, id: &str, status: &str) -> Value {
        let mut run = Value::Null;
        eventually(status, || {
            run = self.get(id, "");
            run["status"] == status || run["completed_at"].is_string()
        });
        assert_eq!(self.provider.refusals(), [""; 0]);
        assert_eq!(run["status"], status, "{}", run["error"]);
        run
    }

    /// The results in the last request to a model.
    fn results(&self) -> Vec<String> {
        let asked = self.provider.requests().pop().unwrap();
        asked
            .results()
            .iter()
            .map(|result| result.text.clone())
            .collect()
    }
}

/// A plan with the agent `a`, which has these fields in its input as well.
fn agent(wire: Wire, more: &Value) -> Value {
    let mut input =
        json!({"model": wire.as_str(), "instructions": "Help.", "prompt": "Go.", "tools": ["*"]});
    input
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    json!({"steps": [{"id": "a", "tool": "agent", "input": input}]})
}

fn sum() -> Scripted {
    Scripted::call("calculator", json!({"expression": "17*23"})).reasoning("hm")
}
