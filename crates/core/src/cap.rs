//! Caps: cluster-wide limits on the rate of calls, on model tokens and on the number of parallel calls.
//!
//! ```text
//!   call ──> Holder (each node) ── Report: what runs, what was used, what is wanted ──> Owner (one node)
//!              ^                                                                          │ accounts
//!              └────────────── Reply: grants that expire, or what is in the way ──────────┘
//! ```
//!
//! One node, the *owner*, keeps the counts and issues *grants*, which are short-lived permits for one call each. A
//! *place* is one of the concurrency slots that a cap's `parallel` allows.
//!
//! Both sides are plain values without a clock or a socket. On the owner's own node, the same messages are passed by
//! function calls.

mod account;
mod bucket;
mod crossed;
mod holder;
mod messages;
mod owner;
mod rate;
mod read;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::WaitKind;
use crate::{ShardId, Timestamp};

pub use crossed::{Seat, Stalled};
pub use holder::{Demand, Holder, Subject, Taken};
pub use messages::{ClaimId, Obstacle, Reply, Report};
pub use owner::{Owner, Rule, Surroundings, Usage};
pub use rate::Rate;

/// The node that owns this shard owns all caps.
pub const SHARD: ShardId = ShardId(0);

const RUNS: &str = "runs";
const MODEL: &str = "model:";
const HTTP: &str = "http:";

/// What an operator has set for a cap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// What it applies to: tools, `model:NAME`, `http:HOST` or `runs`. A `*` stands for any characters.
    pub on: Vec<String>,
    /// Who shares one limit.
    pub per: Per,
    /// Calls that may run at once.
    pub parallel: Option<u64>,
    /// Calls that may start in a period.
    pub rate: Option<Rate>,
    /// Calls that may start at once; a second's worth by default.
    pub burst: Option<u64>,
    /// Tokens of models that may be used in a period.
    pub tokens: Option<Rate>,
    /// Tokens that may be used at once; a second's worth by default.
    pub token_burst: Option<u64>,
}

/// A cap as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cap {
    /// Its limits.
    pub settings: Settings,
    /// When the cap was created. A cap that is deleted and created again under the same name counts as a different cap.
    pub created_at: Timestamp,
    /// When it was last changed. It grows with each change.
    pub updated_at: Timestamp,
}

/// Who shares the limit of a cap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Per {
    /// All calls.
    #[default]
    Cluster,
    /// The calls of one tenant.
    Tenant,
}

/// What a cap may apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The first start of a run.
    Runs,
    /// A call.
    Call {
        /// The name of its tool, or `model:NAME`.
        name: &'a str,
        /// Where it goes, such as `https://example.com:8443` for the tool `http`.
        endpoint: Option<&'a str>,
    },
}

/// The reason why a cap cannot admit a call now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shortage {
    /// As many calls run as `parallel` allows.
    Places,
    /// Its `rate` is used up.
    Rate,
    /// Its `tokens` are used up.
    Tokens,
    /// The owner has not responded yet, or a new owner does not know yet which calls are running.
    Owner,
}

impl Shortage {
    /// What a step waits for, as readers see it.
    pub fn wait_kind(self) -> WaitKind {
        match self {
            Self::Places => WaitKind::AllBusy,
            Self::Rate | Self::Tokens | Self::Owner => WaitKind::Rate,
        }
    }
}

impl Settings {
    /// Whether the cap applies to `resource`.
    pub fn applies(&self, resource: Resource<'_>) -> bool {
        self.on.iter().any(|target| match resource {
            Resource::Runs => target == RUNS,
            Resource::Call { name, endpoint } => is_target(target, name, endpoint),
        })
    }

    /// Calls that may start at once, if it has a rate.
    pub fn call_capacity(&self) -> Option<u64> {
        let rate = self.rate.as_ref()?;
        Some(self.burst.unwrap_or_else(|| rate.in_a_second()))
    }

    /// Tokens that may be used at once, if it limits tokens.
    pub fn token_capacity(&self) -> Option<u64> {
        let rate = self.tokens.as_ref()?;
        Some(self.token_burst.unwrap_or_else(|| rate.in_a_second()))
    }
}

impl Resource<'_> {
    /// A string that uniquely identifies the resource.
    pub fn key(self) -> Arc<str> {
        match self {
            Self::Runs => Arc::default(),
            Self::Call { name, endpoint } => {
                format!("{name} {}", endpoint.unwrap_or_default()).into()
            }
        }
    }
}

/// Whether an entry of `on` means this call. A pattern for tools never means a model.
fn is_target(target: &str, name: &str, endpoint: Option<&str>) -> bool {
    use crate::model::grant::matches;

    if let Some(host) = target.strip_prefix(HTTP) {
        let origin = endpoint.and_then(|origin| origin.split_once("://"));
        return origin.is_some_and(|(scheme, authority)| {
            let usual = if scheme == "https" { "443" } else { "80" };
            let ((wanted, wanted_port), (actual, port)) = (split_port(host), split_port(authority));
            matches(wanted, actual)
                && wanted_port.is_none_or(|wanted| wanted == port.unwrap_or(usual))
        });
    }
    target != RUNS && target.starts_with(MODEL) == name.starts_with(MODEL) && matches(target, name)
}

/// The host and the port of `HOST[:PORT]`. An IPv6 address is in brackets.
fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.rsplit_once(':') {
        Some((host, port)) if !authority.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    }
}
