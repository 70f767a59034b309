//! A subscription to notifications about runs: the unchecked request (`Draft`), its validation, and the stored form.

use std::collections::BTreeSet;

use crane_core::event::Labels;
use crane_core::notify::{OUTCOME_TYPES, Topic};
use crane_core::plan::{Finding, nearest};
use crane_core::{Timestamp, limits};
use serde::{Deserialize, Serialize};

use crate::support::error::ReadError;

/// Why a subscription was not stored or changed.
#[derive(Debug, thiserror::Error)]
pub enum SubscriptionError {
    /// Everything that is wrong with it.
    #[error("the subscription is not valid")]
    Invalid(Vec<Finding>),
    /// There is none of that name.
    #[error("there is no such subscription")]
    NotFound,
    /// Its receiver is a plan.
    #[error("the subscription starts a plan, so it has no secret")]
    NoSecret,
    /// The store refused or failed.
    #[error(transparent)]
    Store(#[from] ReadError),
}

impl From<crane_store::Error> for SubscriptionError {
    fn from(error: crane_store::Error) -> Self {
        Self::Store(error.into())
    }
}

/// A subscription as its author has written it, before any check.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    /// Where messages are posted; exactly one of `url` and `plan` is given.
    pub url: Option<String>,
    /// The stored plan or the workflow that is started with each.
    pub plan: Option<String>,
    /// The types of messages.
    pub events: Vec<String>,
    /// Only runs with all of these labels are reported.
    pub labels: Labels,
    /// Whether a question comes with the link that answers it.
    pub links: bool,
}

/// Who gets the messages of a subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Receiver {
    /// They are posted to this URL.
    Url(String),
    /// Each starts the stored plan or the workflow with this name.
    Plan(String),
}

/// A subscription. It is stored as JSON: new fields need `#[serde(default)]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// Its name.
    pub name: String,
    /// Who gets its messages.
    pub receiver: Receiver,
    /// Their types.
    pub events: BTreeSet<Topic>,
    /// The types from [`OUTCOME_TYPES`] that the subscription gets in addition to `events`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub outcome_events: BTreeSet<String>,
    /// As [`Draft::labels`].
    pub labels: Labels,
    /// As [`Draft::links`].
    pub links: bool,
    /// Why it gets no messages, if it is paused.
    pub paused: Option<String>,
    /// When it was created.
    pub created_at: Timestamp,
    /// When it was last changed.
    pub updated_at: Timestamp,
    /// What its secrets are derived from, the current one first. Empty unless the receiver is a URL.
    pub(crate) seeds: Vec<Seed>,
}

/// A random value that gives a secret together with the store's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seed {
    pub(crate) value: String,
    /// When a secret that was replaced stops signing.
    pub(crate) until: Option<Timestamp>,
}

impl Subscription {
    /// The types of all its messages, as users read them.
    pub fn types(&self) -> impl Iterator<Item = &str> {
        let topics = self.events.iter().map(|topic| -> &str { topic.as_str() });
        topics.chain(self.outcome_events.iter().map(String::as_str))
    }

    /// Whether a run with these labels concerns it.
    pub fn covers(&self, labels: &Labels) -> bool {
        let mut wanted = self.labels.iter();
        wanted.all(|(key, value)| labels.get(key) == Some(value))
    }

    /// When the last secret that was replaced stops signing, if one still does.
    pub fn old_secret_expires_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.signing(now).filter_map(|seed| seed.until).max()
    }

    /// The seeds of the secrets that sign at this time.
    pub(crate) fn signing(&self, now: Timestamp) -> impl Iterator<Item = &Seed> {
        let seeds = self.seeds.iter();
        seeds.filter(move |seed| seed.until.is_none_or(|until| now < until))
    }

    /// Makes this seed the current one. Those before it keep signing for a while.
    pub(crate) fn rotate(&mut self, value: &str, now: Timestamp) {
        let old = self.signing(now).take(limits::OLD_SECRETS).map(|old| Seed {
            value: old.value.clone(),
            until: old.until.or(Some(now.after(limits::OLD_SECRET_TIME))),
        });
        let new = Seed {
            value: value.to_owned(),
            until: None,
        };
        self.seeds = std::iter::once(new).chain(old).collect();
        self.updated_at = now;
    }
}

impl Draft {
    /// Validates the draft. Returns the subscription, still without a secret, if its receiver is valid, and all the
    /// errors that were found.
    pub(crate) fn read(self, name: &str, now: Timestamp) -> (Option<Subscription>, Vec<Finding>) {
        let mut findings = Vec::new();
        let mut add = |path: &str, message: String| {
            let path = path.to_owned();
            findings.push(Finding { path, message });
        };
        if let Err(problem) = crane_core::plan::check_id("name", name) {
            add("name", problem);
        }
        let events = topics(&self.events, &mut add);
        if self.links && !events.contains(&Topic::WaitOpened) {
            let problem = "only wait.opened has a link; add it to events, or leave links out";
            add("links", problem.to_owned());
        }
        check_labels(&self.labels, &mut add);
        let most = limits::SUBSCRIPTION_URL_BYTES;
        let receiver = match (self.url, self.plan) {
            (Some(url), None) if url.len() > most => Err(format!("is longer than {most} bytes")),
            (Some(url), None) => Ok(Receiver::Url(url)),
            (None, Some(plan)) => Ok(Receiver::Plan(plan)),
            (None, None) => Err("neither url nor plan is given; give one of them".to_owned()),
            (Some(_), Some(_)) => Err("both url and plan are given; give one of them".to_owned()),
        };
        let receiver = receiver.map_err(|problem| add("url", problem)).ok();
        let is_of_outcomes = |name: &String| OUTCOME_TYPES.iter().any(|(own, _)| own == name);
        let subscription = receiver.map(|receiver| Subscription {
            name: name.to_owned(),
            receiver,
            events,
            outcome_events: self.events.into_iter().filter(is_of_outcomes).collect(),
            labels: self.labels,
            links: self.links,
            paused: None,
            created_at: now,
            updated_at: now,
            seeds: Vec::new(),
        });
        (subscription, findings)
    }
}

fn topics(names: &[String], add: &mut impl FnMut(&str, String)) -> BTreeSet<Topic> {
    let mut known = Vec::from_iter(Topic::subscribable().map(Topic::as_str));
    known.extend(OUTCOME_TYPES.map(|(name, _)| name));
    let advice = format!("; use one or more of {}", known.join(", "));
    if names.is_empty() {
        add("events", format!("no event is given{advice}"));
    }
    let find = |name: &String| Topic::subscribable().find(|topic| topic.as_str() == name);
    let wrong = names.iter().enumerate();
    let wrong = wrong.filter(|(_, name)| !known.contains(&name.as_str()));
    for (place, name) in wrong.take(limits::FINDINGS) {
        let nearest = nearest(name, known.iter().copied());
        let advice = if nearest.is_empty() {
            &advice
        } else {
            &nearest
        };
        add(
            &format!("events[{place}]"),
            format!("unknown event \"{name:.64}\"{advice}"),
        );
    }
    names.iter().filter_map(find).collect()
}

/// Refuses labels that no run can have.
fn check_labels(labels: &Labels, add: &mut impl FnMut(&str, String)) {
    let (count, bytes) = (limits::LABELS, limits::LABEL_BYTES);
    if labels.len() > count {
        return add("labels", format!("has more than {count} labels"));
    }
    for (key, value) in labels {
        if key.is_empty() || key.contains('=') || key.len().max(value.len()) > bytes {
            let problem = format!(
                "a label's key must not be empty or contain '=', and key and value have at most {bytes} bytes"
            );
            add(&format!("labels.{key:.32}"), problem);
        }
    }
}
