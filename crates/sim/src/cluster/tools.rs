//! The simulated tools that run inside the nodes, and the simulated receiver of the nodes' webhook notifications. A
//! `Courier` is what a node sends those notifications with.

use std::sync::Arc;

use crane_actors::notify::courier::{Courier, Post, PostResponse};
use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::RunId;
use crane_core::tool::{ErrorKind, ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use crate::checks::ledger::Service;
use crate::checks::{Situation, journal};
use crate::world::{Global, below, ensure, note, sleep};

pub(crate) const EFFECT: Service = Service::idempotent("effect");
/// A tool of which each node runs only one call at a time.
pub(crate) const NARROW: Service = Service::at_most_once("narrow");
/// A tool with a concurrency cap, to which its workload adds a rate limit.
pub(crate) const METERED: Service = Service::idempotent("metered").capped(2);
const HTTP: Service = Service::idempotent("http");

/// The run and the `webhook-id` of each notification.
static RECEIVED: Global<Vec<(RunId, String)>> = Global::new();

pub(super) fn add_to(tools: &mut Vec<Arc<dyn Tool>>) {
    tools.retain(|tool| tool.courier().is_none());
    tools.extend(
        [EFFECT, NARROW, METERED, HTTP].map(|service| Arc::new(Caller(service)) as Arc<dyn Tool>),
    );
}

pub(crate) fn was_notified(run: RunId) -> bool {
    RECEIVED.with(|received| received.iter().any(|(about, _)| *about == run))
}

/// A tool that calls a service for up to `input.longest` milliseconds. If `input.fails` is `attempt`, the first attempt
/// fails without an effect. If it is `round`, every call fails that way until the run is retried, which begins the
/// run's second *round*.
struct Caller(Service);

impl Tool for Caller {
    fn spec(&self) -> ToolSpec {
        let spec = ToolSpec::new(self.0.name, "Has an effect.", json!({ "type": "object" }));
        ToolSpec {
            idempotent: !self.0.is_at_most_once,
            at_most_once: self.0.is_at_most_once,
            concurrency: if self.0.name == NARROW.name {
                1
            } else {
                spec.concurrency
            },
            ..spec
        }
    }

    fn call(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let (service, origin) = (self.0, context.origin.expect("a run calls it"));
        Box::pin(async move {
            match input["fails"].as_str() {
                Some("attempt") if origin.attempt.0 == 1 => {
                    Err(ToolError::new(ErrorKind::Transient, "on purpose"))
                }
                // Circuit breakers do not count this kind of error.
                Some("round") if origin.round.0 == 1 => {
                    Err(ToolError::new(ErrorKind::InvalidInput, "on purpose"))
                }
                _ => {
                    let time = below(input["longest"].as_u64().unwrap_or(300));
                    let (step, key) = (origin.step.to_string(), origin.idempotency_key());
                    Ok(json!(service.call(origin.run, &step, &key, time).await).into())
                }
            }
        })
    }

    fn courier(&self) -> Option<&dyn Courier> {
        (self.0.name == HTTP.name).then_some(self)
    }
}

impl Courier for Caller {
    fn check(&self, _url: &str) -> Result<(), String> {
        Ok(())
    }

    fn post(&self, post: Post) -> BoxFuture<'_, Result<PostResponse, ToolError>> {
        Box::pin(async move {
            note!("posts {}", post.body);
            let message: Value = serde_json::from_str(&post.body).expect("a message is JSON");
            let run =
                serde_json::from_value(message["data"]["run_id"].clone()).expect("it has a run");
            journal::require_durable(
                run,
                message["data"]["seq"].as_u64().expect("it has an event"),
            );
            let (_, id) = post
                .headers
                .into_iter()
                .find(|(name, _)| *name == "webhook-id")
                .expect("it has an id");
            RECEIVED.with(
                |received| match received.iter().find(|(about, _)| *about == run) {
                    Some((_, first)) => {
                        ensure!(*first == id, run, "is reported as {first} and as {id}");
                        Situation::DeliveryRepeated.count();
                    }
                    None => received.push((run, id)),
                },
            );
            sleep(below(500)).await;
            Ok(PostResponse {
                status: 204,
                ..PostResponse::default()
            })
        })
    }
}
