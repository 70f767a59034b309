//! Calls of models in paused time: gates, rates and keys. `budgets` has the budgets of labels.

mod budgets;
mod fairness;
mod resends;
mod restarts;

use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use crane_core::event::Labels;
use crane_core::model::{
    Completion, ModelCall, ModelFailure, ModelRequest, ModelSpec, Price, TokenUsage, tool_specs,
};
use crane_core::money::Usd;
use crane_core::tool::{ErrorKind, ToolCatalog, ToolError, ToolSpec};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::*;
use crate::models::{
    self, Calling, LabelBudget, Model, ModelCalled, ModelContext, ModelLocation, ModelOptions,
    ModelSettings, OnText,
};
use crate::ports::secrets::{Secret, Secrets, Source};
use crate::ports::tool::{CallContext, Outcome, Tool};
use crate::tools::entry::WaitLimit;

const SECOND: Duration = Duration::from_secs(1);
/// A token costs a dollar.
const PRICE: Price = Price {
    input: Usd(0),
    cached: Usd(0),
    output: Usd(1_000_000_000_000_000),
    cache_write: None,
};

fn tokens(output: u64) -> TokenUsage {
    TokenUsage {
        output,
        ..TokenUsage::default()
    }
}

/// Repeats its key after a second, for 4 tokens; or fails with the kind that its instructions name.
#[derive(Debug, Default)]
struct Parrot(AtomicUsize);

impl Model for Parrot {
    fn location(&self) -> ModelLocation {
        ModelLocation::default()
    }

    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            if request.instructions.as_deref() != Some("quick") {
                tokio::time::sleep(SECOND).await;
            }
            let text = format!("key {} sk", context.key.unwrap());
            if let Some(kind) = ErrorKind::ALL
                .into_iter()
                .find(|kind| Some(kind.as_str()) == request.instructions.as_deref())
            {
                let error = ToolError {
                    retry_after: Some(3 * SECOND),
                    ..ToolError::new(kind, text)
                };
                return Err(ModelFailure {
                    error,
                    is_billed: kind == ErrorKind::Disconnected,
                });
            }
            text.split_inclusive(|_| true).for_each(on_text);
            let mut completion = Completion {
                usage: Some(tokens(4)),
                ..Completion::default()
            };
            completion.reply.text = text;
            Ok(completion)
        })
    }
}

/// Puts `llm` or `agent` into the catalog.
struct ModelStep(ToolSpec);

impl Tool for ModelStep {
    fn spec(&self) -> ToolSpec {
        self.0.clone()
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        panic!("a run calls its models itself")
    }
}

/// A node with the model `m`, and $50 a day for each customer.
struct Rig {
    runtime: Runtime,
    model: Arc<Parrot>,
}

impl Rig {
    async fn with(change: impl FnOnce(&mut ModelSettings)) -> Self {
        let start = Instant::now();
        let clock = Clock::new(move || START.after(start.elapsed()));
        Self::on(Arc::new(MemoryStore::new()), clock, change).await
    }

    async fn on(
        store: Arc<MemoryStore>,
        clock: Clock,
        change: impl FnOnce(&mut ModelSettings),
    ) -> Self {
        let model = Arc::new(Parrot::default());
        let runtime = Self::runtime(store, clock, model.clone(), change).await;
        Self { runtime, model }
    }

    async fn runtime(
        store: Arc<MemoryStore>,
        clock: Clock,
        model: Arc<dyn Model>,
        change: impl FnOnce(&mut ModelSettings),
    ) -> Runtime {
        let spec = ModelSpec {
            context: None,
            max_output: None,
            price: Some(PRICE),
        };
        let mut settings = ModelSettings {
            spec,
            key: Some("KEY".into()),
            headers: crate::models::ModelHeaders::default(),
            requests_per_minute: None,
            tokens_per_minute: None,
        };
        change(&mut settings);
        let mut models = ModelOptions::default();
        models.models.insert("m".into(), (settings, model));
        for (label, required) in [("customer", true), ("team", false)] {
            models.labels.insert(
                label.into(),
                LabelBudget {
                    usd_per_day: Usd::from_dollars(50.0),
                    required,
                },
            );
        }
        let key = Secret {
            source: Source::Value(Ok("sk-secret".into())),
            tools: Vec::new(),
        };
        let mut tools = test_tools(&Arc::new(World::new()));
        tools.extend(tool_specs().map(|spec| Arc::new(ModelStep(spec)) as Arc<dyn Tool>));
        let options = Options {
            store,
            tools,
            secrets: Secrets::new([("KEY".to_owned(), key)].into()),
            models,
            spans: None,
            tenant_label: None,
            planner: Arc::new(NoPlanner),
            limits: Limits::default(),
            clock,
            owning: Owning::All,
            restore: Restore::All,
            shards: 1,
        };
        Runtime::start(options).await.unwrap()
    }

    async fn call(&self, call: ModelCall, labels: &[(&str, &str)]) -> ModelCalled {
        let labels: Labels = labels
            .iter()
            .map(|&(key, value)| (key.into(), value.into()))
            .collect();
        let how = Calling {
            reasoning: None,
            lenders: &[],
            is_charged: true,
            origin: None,
            labels: &labels,
            priority: Default::default(),
            trace: None,
            timeout: None,
            wait_limit: WaitLimit::of_step(None),
            recorder: None,
        };
        let mut streamed = String::new();
        let called = models::call(self.runtime.services(), None, &call, how, &mut |piece| {
            streamed.push_str(piece)
        })
        .await;
        assert_eq!(
            streamed,
            called
                .result
                .as_ref()
                .map_or("", |answer| &answer.reply.text)
        );
        called
    }

    /// The seconds after which each of so many parallel calls is answered.
    async fn ends(&self, count: usize) -> Vec<u64> {
        let start = Instant::now();
        join_all((0..count).map(|_| async {
            self.call(asking("", false), &[]).await.result.unwrap();
            start.elapsed().as_secs()
        }))
        .await
    }
}

/// A call that may use 10 tokens.
fn asking(failure: &str, has_fallback: bool) -> ModelCall {
    let request = ModelRequest {
        instructions: Some(failure.into()),
        ..ModelRequest::default()
    };
    ModelCall {
        model: "m".into(),
        request,
        estimate: tokens(10),
        has_fallback,
    }
}

#[tokio::test(start_paused = true)]
async fn a_model_is_not_a_tool_and_its_key_is_hidden() {
    let rig = Rig::with(|_| {}).await;
    let tools = rig.runtime.services().tools.current();
    assert!(tools.models().specs.contains_key("m") && tools.spec("model:m").is_none());
    assert!(rig.runtime.try_tool("model:m", json!({})).await.is_none());
    assert_eq!(
        rig.call(asking("", false), &[])
            .await
            .result
            .unwrap()
            .reply
            .text,
        "key *** sk"
    );
    let failure = rig
        .call(asking("permanent", false), &[])
        .await
        .result
        .unwrap_err();
    assert_eq!(&*failure.error.message, "model m: key *** sk");
}

#[tokio::test(start_paused = true)]
async fn calls_wait_only_for_the_rates() {
    assert_eq!(Rig::with(|_| {}).await.ends(2_000).await, [1; 2_000]);
    let rig = Rig::with(|model| model.requests_per_minute = Some(2)).await;
    assert_eq!(rig.ends(5).await, [1, 1, 61, 61, 121]);
    // The third fits once the first two have used less than their estimates.
    let rig = Rig::with(|model| model.tokens_per_minute = Some(20)).await;
    assert_eq!(rig.ends(4).await, [1, 1, 2, 61]);
    let rig = Rig::with(|model| model.tokens_per_minute = Some(5)).await;
    assert_eq!(rig.ends(2).await, [1, 61]);
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_a_pause_unless_it_has_a_fallback() {
    let rig = Rig::with(|_| {}).await;
    rig.call(asking("rate_limited", false), &[]).await;
    let refused = rig.call(asking("", true), &[]).await;
    assert_eq!(refused.put_off, None);
    let error = refused.result.unwrap_err().error;
    assert_eq!(
        (error.kind, error.retry_after),
        (ErrorKind::Unavailable, Some(3 * SECOND))
    );
    assert_eq!(rig.ends(1).await, [4]);
    assert_eq!(rig.model.0.load(Ordering::SeqCst), 2);
}

#[tokio::test(start_paused = true)]
async fn an_empty_account_opens_the_breaker_until_it_is_reset() {
    let rig = Rig::with(|_| {}).await;
    for _ in 0..12 {
        rig.call(asking("out_of_money", true), &[]).await;
    }
    assert_eq!(rig.model.0.load(Ordering::SeqCst), 10);
    assert_eq!(rig.runtime.breakers_open()[0].0, "model:m");
    rig.runtime.reset_model("m").unwrap();
    assert_eq!(rig.ends(1).await, [1]);
}
