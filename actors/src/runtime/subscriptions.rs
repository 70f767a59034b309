//! Lets operators manage *subscriptions*, which send notifications about runs to a URL or a stored plan, and accepts
//! *deliveries*, the runs that each send one notification. A subscription stores random *seeds*, from which its signing
//! secrets are derived.

use std::sync::Arc;

use crane_core::limits;
use crane_core::notify::{Message, MessageData, Topic};
use crane_core::plan::{Finding, check_id};
use crane_core::run::Submission;
use serde_json::{Map, Value};

use super::{ReadError, Runtime};
use crate::mail::submit::{Request, SubmitError, read_to_submit};
use crate::support::error::finding;
use crate::triggers::notify::delivery::{self, NewDelivery};
use crate::triggers::notify::signature::{SigningKey, new_seed};
use crate::triggers::notify::subscription::{Draft, Receiver, Subscription, SubscriptionError};
use crate::triggers::submit::{self, Checker};

/// A subscription that was written.
#[derive(Clone)]
pub struct SavedSubscription {
    /// How it is stored.
    pub subscription: Subscription,
    /// Whether its name is new.
    pub is_new: bool,
    /// Its secret, if this write has made one. Nothing shows it again.
    pub secret: Option<String>,
}

impl std::fmt::Debug for SavedSubscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.subscription.fmt(f)
    }
}

impl Runtime {
    /// Stores a subscription in place of the one with its name, whose secrets it keeps. It is not paused afterwards.
    ///
    /// # Errors
    /// Everything that is wrong with it; or the store fails.
    pub async fn put_subscription(
        &self,
        name: &str,
        draft: Draft,
    ) -> Result<SavedSubscription, SubscriptionError> {
        let (rows, now) = (&self.services.notifier.subscriptions, self.now());
        let (new, mut findings) = draft.read(name, now);
        if let Some(new) = &new {
            findings.extend(self.check_receiver(&new.receiver).await?);
        }
        let limit = limits::SUBSCRIPTIONS;
        if rows.get(name).is_none() && rows.current().len() >= limit {
            let problem = format!("there are {limit} subscriptions already; delete one first");
            findings.push(finding("name", problem));
        }
        let Some(new) = new.filter(|_| findings.is_empty()) else {
            return Err(SubscriptionError::Invalid(findings));
        };
        let (seed, mut is_new) = (new_seed()?, false);
        let change = |old: Option<&Subscription>| {
            let mut new = new.clone();
            is_new = old.is_none();
            new.created_at = old.map_or(now, |old| old.created_at);
            if matches!(new.receiver, Receiver::Url(_)) {
                new.seeds = old.map(|old| old.seeds.clone()).unwrap_or_default();
                if new.seeds.is_empty() {
                    new.rotate(&seed, now);
                }
            }
            Ok(new)
        };
        let saved = self.save_subscription(name, &seed, change).await?;
        Ok(SavedSubscription { is_new, ..saved })
    }

    /// Gives a subscription a new secret. The old one keeps signing for [`limits::OLD_SECRET_TIME`].
    ///
    /// # Errors
    /// There is no such subscription, it has no secret, or the store fails.
    pub async fn rotate_subscription(
        &self,
        name: &str,
    ) -> Result<SavedSubscription, SubscriptionError> {
        check_id("name", name).map_err(|_| SubscriptionError::NotFound)?;
        let (seed, now) = (new_seed()?, self.now());
        let change = |old: Option<&Subscription>| {
            let mut new = old.cloned().ok_or(SubscriptionError::NotFound)?;
            if new.seeds.is_empty() {
                return Err(SubscriptionError::NoSecret);
            }
            new.rotate(&seed, now);
            Ok(new)
        };
        self.save_subscription(name, &seed, change).await
    }

    /// Applies `change` to a stored subscription. The result includes the secret that is derived from `seed` if the
    /// subscription now uses that seed.
    async fn save_subscription(
        &self,
        name: &str,
        seed: &str,
        mut change: impl FnMut(Option<&Subscription>) -> Result<Subscription, SubscriptionError>,
    ) -> Result<SavedSubscription, SubscriptionError> {
        // Derive the key first, so that no secret comes into use that could not be shown.
        let key = SigningKey::of(&self.services, seed).await?;
        let rows = &self.services.notifier.subscriptions;
        let saved = rows.update(name, |old| change(old).map(Some)).await??;
        let subscription = saved.ok_or(SubscriptionError::NotFound)?;
        let is_used = subscription.seeds.iter().any(|own| own.value == seed);
        Ok(SavedSubscription {
            subscription,
            is_new: false,
            secret: is_used.then(|| key.text()),
        })
    }

    async fn check_receiver(&self, receiver: &Receiver) -> Result<Option<Finding>, ReadError> {
        Ok(match receiver {
            Receiver::Plan(plan) => {
                let found = self.named_plan(plan).await?.plan;
                found.err().map(|problem| finding("plan", problem))
            }
            Receiver::Url(url) => {
                let http = self.services.tools.get("http");
                let checked = match http.as_ref().and_then(|http| http.tool().courier()) {
                    Some(courier) => courier.check(url),
                    None => Err("this node has no http tool".to_owned()),
                };
                checked.err().map(|problem| finding("url", problem))
            }
        })
    }

    /// The first subscriptions behind the name `after`, by name.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn subscriptions(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Arc<Subscription>>, ReadError> {
        let rows = &self.services.notifier.subscriptions;
        rows.refresh().await?;
        let all = rows.current();
        let behind = all.values().filter(|one| Some(one.name.as_str()) > after);
        Ok(behind.take(limit).cloned().collect())
    }

    /// The subscription with this name.
    ///
    /// # Errors
    /// There is none, or the store fails.
    pub async fn subscription(&self, name: &str) -> Result<Arc<Subscription>, SubscriptionError> {
        let rows = &self.services.notifier.subscriptions;
        rows.refresh().await?;
        rows.get(name).ok_or(SubscriptionError::NotFound)
    }

    /// Deletes a subscription, and returns what it was. Its unfinished deliveries fail at their next attempt.
    ///
    /// # Errors
    /// There is none, or the store fails.
    pub async fn remove_subscription(&self, name: &str) -> Result<Subscription, SubscriptionError> {
        check_id("name", name).map_err(|_| SubscriptionError::NotFound)?;
        let mut removed = None;
        let delete = |old: Option<&Subscription>| {
            removed = old.cloned();
            Ok::<_, SubscriptionError>(None)
        };
        let rows = &self.services.notifier.subscriptions;
        rows.update(name, delete).await??;
        removed.ok_or(SubscriptionError::NotFound)
    }

    /// The request for a delivery that tries a subscription out.
    ///
    /// # Errors
    /// There is no such subscription, or the store fails.
    pub async fn test_delivery(&self, name: &str) -> Result<Request, SubscriptionError> {
        let subscription = self.subscription(name).await?;
        let message = Message {
            topic: Topic::Test,
            timestamp: self.now(),
            data: MessageData {
                labels: subscription.labels.clone(),
                text: Some(format!("This is a test of the subscription {name}.")),
                ..MessageData::default()
            },
        };
        let delivery = NewDelivery {
            id: self.random_id().as_delivery(),
            lineage: crane_core::run::Lineage::default(),
            subscription,
            message,
        };
        Ok(delivery.request(&self.services))
    }

    /// Checks the request for a delivery, whose input is its message.
    pub(super) async fn derive_delivery(
        &self,
        request: &Request,
        subscription: &str,
        plan: Option<&str>,
    ) -> Result<Submission, SubmitError> {
        let Some(plan) = plan else {
            return Ok(delivery::submission(&self.services, request, subscription));
        };
        let named = self.named_plan(plan).await.map_err(read_to_submit)?;
        let mut request = request.clone();
        // A plan that declares its input need not name the members of the message that it does not use.
        if let (Ok(source), Some(Value::Object(message))) = (&named.plan, &mut request.input)
            && let Some(plan) = Checker::new(&self.services).plan(source, None)
        {
            message.retain(|name, _| {
                let member = Map::from_iter([(name.clone(), Value::Null)]);
                plan.check_input(&member).is_empty()
            });
        }
        request.stored_plan = Some(named);
        submit::check(&self.services, &request, None)
    }
}
