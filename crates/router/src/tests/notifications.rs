//! Subscriptions on a node with a receiver that the test steers, in paused time.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use crane_actors::notify::courier::{Courier, Post, PostResponse};
use crane_actors::notify::subscription::Draft;
use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::run::view::Lineage;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{Event, NodeName, Run, RunStatus, Timestamp, limits};
use crane_store::{Filter, Page, RunStore};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::*;
use crate::Router;

/// In place of the `http` tool. The URL `hangs` never responds; any other gives the next of `responses`, or 200.
#[derive(Default)]
struct Receivers {
    responses: Mutex<VecDeque<PostResponse>>,
    posts: watch::Sender<Vec<Post>>,
}

impl Tool for Receivers {
    fn spec(&self) -> ToolSpec {
        ToolSpec::new("http", "receives messages", json!({}))
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async { Err(ToolError::permanent("no plan calls it")) })
    }

    fn courier(&self) -> Option<&dyn Courier> {
        Some(self)
    }
}

impl Courier for Receivers {
    fn check(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn post(&self, post: Post) -> BoxFuture<'_, Result<PostResponse, ToolError>> {
        if post.url == "hangs" {
            return Box::pin(std::future::pending());
        }
        self.posts.send_modify(|posts| posts.push(post));
        let next = self.responses.lock().unwrap().pop_front();
        Box::pin(async move { Ok(next.unwrap_or_else(|| response(200))) })
    }
}

fn response(status: u16) -> PostResponse {
    PostResponse {
        status,
        ..PostResponse::default()
    }
}

struct Node {
    runtime: Runtime,
    store: Arc<MemoryStore>,
    receivers: Arc<Receivers>,
    router: Option<Router>,
}

impl Node {
    async fn start() -> Self {
        Self::on(Arc::new(MemoryStore::new()), Limits::default()).await
    }

    async fn on(store: Arc<MemoryStore>, limits: Limits) -> Self {
        let (receivers, start) = (Arc::<Receivers>::default(), tokio::time::Instant::now());
        let options = Options {
            store: store.clone(),
            tools: vec![receivers.clone(), Arc::new(crane_tools::echo::Echo)],
            secrets: Default::default(),
            models: Default::default(),
            spans: None,
            tenant_label: Some("customer".into()),
            planner: Arc::new(RulesPlanner),
            limits,
            clock: Clock::new(move || Timestamp(1_750_000_000_000_000).after(start.elapsed())),
            owning: Owning::All,
            restore: Restore::All,
            shards: 2,
        };
        let runtime = Runtime::start(options).await.unwrap();
        Self {
            router: Some(Router::alone(runtime.clone(), NodeName::new("node"))),
            runtime,
            store,
            receivers,
        }
    }

    /// Subscribes a URL to the ends of runs.
    async fn subscribe(&self, name: &str, url: &str) {
        let draft = Draft {
            url: Some(url.to_owned()),
            events: vec!["run.completed".to_owned(), "run.failed".to_owned()],
            ..Draft::default()
        };
        self.runtime.put_subscription(name, draft).await.unwrap();
    }

    /// Executes a run of the customer acme to its end.
    async fn execute(&self) -> RunId {
        let request = submit::Request {
            plan: Some(json!({"steps": [{"id": "a", "tool": "echo", "input": {}}]})),
            labels: [("customer".to_owned(), "acme".to_owned())].into(),
            ..submit::Request::default()
        };
        let id = self.runtime.submit(request, false).await.unwrap().run.id;
        self.ended(id).await.id
    }

    async fn ended(&self, id: RunId) -> Run {
        self.runtime.ended(id).await.unwrap().unwrap()
    }

    async fn posts(&self, count: usize) -> Vec<Post> {
        let mut posts = self.receivers.posts.subscribe();
        let enough = posts.wait_for(|posts| posts.len() >= count).await;
        enough.unwrap().clone()
    }

    async fn list(&self, labels: &[(&str, &str)]) -> Vec<RunId> {
        let labels = labels.iter();
        let filter = Filter {
            labels: (labels.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))).collect(),
            lineage: Lineage::TopLevel,
            ..Filter::default()
        };
        let listing = self.runtime.list(filter, Page::new(0, 1_000)).await;
        listing.unwrap().runs.iter().map(|(id, _)| *id).collect()
    }

    /// The newest delivery of a subscription, once it has so many.
    async fn delivery(&self, name: &str, count: usize) -> RunId {
        loop {
            let found = self.list(&[("subscription", name)]).await;
            if found.len() >= count {
                return found[0];
            }
            tokio::task::yield_now().await;
        }
    }

    fn respond(&self, responses: impl IntoIterator<Item = PostResponse>) {
        self.receivers.responses.lock().unwrap().extend(responses);
    }
}

fn header<'p>(post: &'p Post, name: &str) -> &'p str {
    let found = post.headers.iter().find(|(own, _)| *own == name);
    &found.unwrap().1
}

#[tokio::test(start_paused = true)]
async fn attempts_keep_their_id_and_obey_retry_after_and_an_old_secret_expires() {
    let node = Node::start().await;
    node.subscribe("shop", "shop").await;
    node.runtime.rotate_subscription("shop").await.unwrap();
    let busy = PostResponse {
        retry_after: Some(Duration::from_secs(77)),
        ..response(429)
    };
    node.respond([busy, response(404), response(302)]);
    node.respond(vec![response(500); 7]);
    node.execute().await;
    let id = node.delivery("shop", 1).await;
    let failed = node.ended(id).await;
    assert!(failed.error.unwrap().contains("responded with 500"));
    let image = node.store.load(id).await.unwrap().unwrap();
    let records = crane_store::codec::decode(&image.events).unwrap();
    let pauses = records.iter().filter_map(|record| match &record.event {
        Event::StepAttemptFailed { retry_at, .. } => Some(retry_at.since(record.at).as_secs()),
        _ => None,
    });
    let mut wanted = limits::DELIVERY_PAUSES;
    wanted[0] = 77;
    assert_eq!(Vec::from_iter(pauses), wanted);
    let posts = node.posts(10).await;
    let is_same = |post: &Post| header(post, "webhook-id") == id.to_string();
    assert!(posts.len() == 10 && posts.iter().all(is_same));
    let signatures = |post| header(post, "webhook-signature").split(' ').count();
    assert_eq!([&posts[0], &posts[9]].map(signatures), [2, 1]);
}

#[tokio::test]
async fn a_delivery_keeps_its_tenant_and_only_its_label_lists_it() {
    let node = Node::start().await;
    node.subscribe("shop", "shop").await;
    let run = node.execute().await;
    let delivery = node.ended(node.delivery("shop", 1).await).await;
    assert_eq!(delivery.accepted.unwrap().labels["customer"], "acme");
    assert_eq!(node.list(&[]).await, [run]);
    assert_eq!(node.list(&[("customer", "acme")]).await, [run]);
    let of_run = node.list(&[("subscription_run", &run.to_string())]).await;
    assert_eq!(of_run, [delivery.id]);
    assert_eq!(
        node.runtime.counts().await.unwrap().values().sum::<usize>(),
        1
    );
    let fork = submit::Request {
        derived: Some(Box::new(submit::Derived::Fork {
            source: delivery.id,
            plan: None,
            from: Vec::new(),
        })),
        ..submit::Request::default()
    };
    let refusal = node.runtime.submit(fork, false).await.unwrap_err();
    assert!(refusal.to_string().contains("cannot be forked"));

    let own = submit::Request {
        labels: [("subscription".to_owned(), "shop".to_owned())].into(),
        ..request()
    };
    let own = node.runtime.submit(own, false).await.unwrap().run.id;
    let labelled = node.list(&[("subscription", "shop")]).await;
    assert!(labelled.contains(&own) && labelled.contains(&delivery.id));
}

#[tokio::test]
async fn a_receiver_that_is_gone_pauses_its_subscription_until_it_is_put_again() {
    let node = Node::start().await;
    node.subscribe("shop", "old").await;
    node.respond([response(410)]);
    node.execute().await;
    let first = node.ended(node.delivery("shop", 1).await).await;
    assert_eq!(first.status(), RunStatus::Failed);
    let paused = node.runtime.subscription("shop").await.unwrap();
    assert!(paused.paused.is_some());
    node.execute().await;
    node.subscribe("shop", "new").await;
    let third = node.execute().await;
    let posts = node.posts(2).await;
    assert!(posts[1].url == "new" && posts[1].body.contains(&third.to_string()));
}

#[tokio::test]
async fn a_receiver_that_hangs_leaves_the_slots_to_others() {
    let limits = Limits {
        active_runs: 16,
        ..Limits::default()
    };
    let node = Node::on(Arc::new(MemoryStore::new()), limits).await;
    node.subscribe("dead", "hangs").await;
    node.subscribe("alive", "shop").await;
    for _ in 0..40 {
        node.execute().await;
    }
    node.posts(40).await;
    // Had the slots gone to the dead receiver, only its timeouts could have freed them for all of these.
    let mut timed_out = 0;
    for id in node.list(&[("subscription", "dead")]).await {
        let run = node.runtime.load(id).await.unwrap().unwrap();
        timed_out += run.steps[0].failed_attempts;
    }
    assert!(timed_out < 16, "{timed_out}");
}

#[tokio::test]
async fn the_next_owner_delivers_what_was_only_marked() {
    let mut node = Node::start().await;
    node.subscribe("shop", "shop").await;
    // Without a router no delivery can be created.
    node.router = None;
    let run = node.execute().await;
    assert_eq!(node.list(&[("subscription", "shop")]).await, []);
    let next = Node::on(Arc::new(node.store.reopen()), Limits::default()).await;
    assert!(next.posts(1).await[0].body.contains(&run.to_string()));
}

#[tokio::test(start_paused = true)]
async fn a_plan_that_cannot_start_is_tried_again_and_shows_why() {
    let node = Node::start().await;
    let plan = json!({
        "input": {"data": {}},
        "steps": [{"id": "a", "tool": "echo", "input": {"of": "${input.data.run_id}"}}],
    });
    node.runtime.put_plan("handler", &plan).await.unwrap();
    let draft = Draft {
        plan: Some("handler".to_owned()),
        events: vec!["run.completed".to_owned()],
        ..Draft::default()
    };
    node.runtime.put_subscription("h", draft).await.unwrap();
    let run = node.execute().await;
    let handled = node.ended(node.delivery("h", 1).await).await;
    assert_eq!(handled.result.unwrap().to_value(), json!({ "of": run }));

    node.runtime.remove_plan("handler").await.unwrap();
    let run = node.execute().await;
    node.delivery("h", 2).await;
    let id = node
        .list(&[
            ("subscription", "h"),
            ("subscription_run", &run.to_string()),
        ])
        .await[0];
    let failed = node.ended(id).await;
    assert!(failed.error.unwrap().contains("unknown plan \"handler\""));
    node.runtime.put_plan("handler", &plan).await.unwrap();
    let (retry, router) = (crane_core::RunCommand::Retry(Box::default()), &node.router);
    router
        .as_ref()
        .unwrap()
        .command(id, retry, None)
        .await
        .unwrap();
    let started = node.ended(id).await.result.unwrap().to_value();
    let started = started["run_id"].as_str().unwrap().parse().unwrap();
    let handled = node.ended(started).await;
    assert_eq!(handled.result.unwrap().to_value(), json!({ "of": run }));
}
