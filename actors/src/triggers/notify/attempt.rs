//! One attempt to deliver a notification to a subscriber. A *delivery* is a run whose one step sends the notification,
//! and a *lane* limits the concurrent requests of one subscription. Each attempt reads the subscription again, so a
//! corrected URL or a new secret also applies to the backlog.

use std::convert::Infallible;
use std::sync::Arc;

use crane_core::notify::{Message, Topic};
use crane_core::run::RunKind;
use crane_core::run::{Lineage, LinkRef, Outcome, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Json, RunId, limits};
use serde::Deserialize;
use serde_json::json;

use super::delivery::NewDelivery;
use super::signature::{self, SigningKey};
use super::subscription::{Receiver, Subscription};
use crate::ports::courier::{Post, PostResponse};
use crate::triggers::services::Services;

/// The status with which a receiver asks for no more messages.
const GONE: u16 = 410;

/// The input of a delivery's step.
#[derive(Deserialize)]
struct Job {
    subscription: String,
    #[serde(deserialize_with = "Message::from_json")]
    message: Message,
}

/// Makes an attempt of the step of the delivery `id`.
pub(crate) async fn attempt(services: &Services, id: RunId, start: &StartStep) -> Outcome {
    let job = serde_json::from_str::<Job>(start.input.as_str());
    let Some(job) = job
        .ok()
        .filter(|_| RunKind::of(id, None).traits().carries_message)
    else {
        return Outcome::Failed(ToolError::invalid_input("the step has no message"));
    };
    let (notifier, name) = (&services.notifier, job.subscription.clone());
    let is_test = job.message.topic == Topic::Test;
    match notifier.lanes.run(&name, deliver(services, id, job)).await {
        Some(Ok(output)) => {
            notifier.delivered.increment(1);
            Outcome::Completed(output)
        }
        Some(Err(error)) => {
            notifier.failed.increment(1);
            let error = services.secrets.mask_error(error);
            // A test message is not retried, because somebody is waiting for its outcome.
            Outcome::Failed(match is_test {
                true => ToolError::permanent(error.message),
                false => error,
            })
        }
        None => {
            notifier.put_off.increment(1);
            let now = services.clock.now();
            let waited = now.since(start.refused_since.unwrap_or(now));
            let pause = (waited / 2).clamp(limits::PUT_OFF_PAUSE, limits::PUT_OFF_PAUSE_MAX);
            let reason = format!("subscription \"{name}\" has too many requests in progress");
            Outcome::Refused(ToolError {
                retry_after: Some(pause),
                ..ToolError::unavailable(reason)
            })
        }
    }
}

async fn deliver(services: &Services, id: RunId, job: Job) -> Result<Json, ToolError> {
    let subscription = current(services, &job).await?;
    let mut message = job.message;
    message.data.link.take_if(|_| !subscription.links);
    match subscription.receiver.clone() {
        Receiver::Url(url) => {
            let response = post(services, id, (&subscription, url), message).await?;
            judge(services, &subscription, response).await
        }
        Receiver::Plan(plan) => {
            let own = Box::pin(services.load(id)).await.ok().flatten();
            let own = own.ok_or_else(|| ToolError::transient("the store is not available"))?;
            let mut lineage = Lineage::default();
            lineage.rewound = own.rewound().copied();
            lineage.seed = own
                .accepted
                .as_ref()
                .and_then(|it| Some(it.reference_seed()?.to_string()));
            let id = RunId::from_key(&id.to_string(), "plan").as_delivery();
            let delivery = NewDelivery {
                id,
                subscription,
                message,
                lineage,
            };
            match delivery.submit(services, delivery.request(services)).await {
                Ok(()) => Ok(Json::from_value(&json!({ "run_id": id }))),
                Err(error) => Err(ToolError::transient(format!(
                    "plan \"{plan}\" was not started: {error}"
                ))),
            }
        }
    }
}

/// The subscription, if it still takes this message.
async fn current(services: &Services, job: &Job) -> Result<Arc<Subscription>, ToolError> {
    let (rows, name) = (&services.notifier.subscriptions, &job.subscription);
    let is_test = job.message.topic == Topic::Test;
    let find = || match rows.get(name) {
        None => Err(format!("subscription \"{name}\" was deleted")),
        Some(one) if one.paused.is_some() && !is_test => Err(format!(
            "subscription \"{name}\" is paused; put it again, and retry this delivery"
        )),
        // The subscription's name may have been reused for another customer.
        Some(one) if !one.covers(&job.message.data.labels) => Err(format!(
            "the labels of subscription \"{name}\" have changed, and the reported run does not have them"
        )),
        Some(one) => Ok(one),
    };
    // Another node may have just changed the subscription. Reload it before refusing, and for a test message.
    if is_test || find().is_err() {
        rows.refresh().await.map_err(unreadable)?;
    }
    find().map_err(ToolError::permanent)
}

/// Puts the link in, signs the message and sends it.
async fn post(
    services: &Services,
    id: RunId,
    (subscription, url): (&Subscription, String),
    mut message: Message,
) -> Result<PostResponse, ToolError> {
    if let Some(placeholder) = message.data.link.take() {
        let (store, text) = (services.store.as_ref(), json!(placeholder));
        let (text, place) = (Json::from_value(&text), [LinkRef(1..placeholder.len() + 1)]);
        let links = services.links.give(store, id, &text, &place).await;
        let mut links = links.map_err(|error| ToolError::transient(error.message))?;
        message.data.link = links.pop().map(|link| link.url);
    }
    let (now, mut keys) = (services.clock.now(), Vec::new());
    let seeds = Vec::from_iter(subscription.signing(now));
    for seed in seeds {
        let key = SigningKey::of(services, &seed.value).await;
        keys.push(key.map_err(unreadable)?);
    }
    let body = message.to_json().to_string();
    let post = Post {
        url,
        headers: signature::headers(&keys, id, now, &body),
        body,
        now,
    };
    let http = services.tools.get("http");
    let courier = http.as_ref().and_then(|http| http.tool().courier());
    let courier = courier.ok_or_else(|| ToolError::transient("this node has no http tool"))?;
    let time = limits::DELIVERY_TIME;
    let late = || ToolError::new(ErrorKind::Timeout, format!("no response within {time:?}"));
    let sent = tokio::time::timeout(time, courier.post(post)).await;
    sent.map_err(|_| late())?
}

/// What a response means for the delivery and its subscription.
async fn judge(
    services: &Services,
    subscription: &Subscription,
    response: PostResponse,
) -> Result<Json, ToolError> {
    let status = response.status;
    if (200..300).contains(&status) {
        return Ok(Json::from_value(&json!({ "status": status })));
    }
    // Mask the response before shortening it. It may echo the link, and a truncated link would not be recognized.
    let text = services.secrets.mask_text(response.text);
    let text = crate::ports::links::hidden(&text).unwrap_or(text);
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let detail = match status {
        300..400 => "; redirects are not followed".to_owned(),
        GONE => "; the subscription is paused until it is put again".to_owned(),
        _ if text.is_empty() => String::new(),
        _ => format!(": {text:.most$}", most = limits::REFUSAL_CHARS),
    };
    let message = format!("the receiver responded with {status}{detail}");
    if status == GONE {
        pause(services, subscription).await?;
        return Err(ToolError::permanent(message));
    }
    let asked = response.retry_after;
    Err(ToolError {
        retry_after: asked.map(|asked| asked.min(limits::DELIVERY_RETRY_AFTER)),
        ..ToolError::transient(message)
    })
}

/// Pauses a subscription, unless its receiver was changed in the meantime.
async fn pause(services: &Services, gone: &Subscription) -> Result<(), ToolError> {
    let now = services.clock.now();
    let change = |stored: Option<&Subscription>| {
        let mut stored = stored.cloned();
        if let Some(stored) = &mut stored
            && stored.receiver == gone.receiver
            && stored.paused.is_none()
        {
            stored.paused = Some(format!("the receiver responded with {GONE}"));
            stored.updated_at = now;
        }
        Ok::<_, Infallible>(stored)
    };
    let rows = &services.notifier.subscriptions;
    drop(rows.update(&gone.name, change).await.map_err(unreadable)?);
    tracing::warn!(
        subscription = gone.name,
        "a receiver is gone, and its subscription is paused"
    );
    Ok(())
}

#[allow(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn unreadable(error: crane_store::Error) -> ToolError {
    tracing::warn!(%error, "a delivery cannot use the store");
    ToolError::transient("the store is not available; the log has the reason")
}
