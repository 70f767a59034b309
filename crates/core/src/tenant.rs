//! Tenants and priorities: the customer that a run belongs to, and how urgent the run is. Queues use both to share
//! capacity.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::Labels;
use crate::ids::RunId;
use crate::limits;
use crate::names::named;
use crate::payload::PayloadHash;
use crate::run::Run;

/// The label that marks a run as started by a caller who is bound to a tenant. Being a label, it is inherited by
/// everything that comes from that run, and by the runs of a chat pass.
pub const BOUND_LABEL: &str = "tenant_bound";
const BOUND_VALUE: &str = "true";

/// Adds the label that scopes a run's concurrency keys to its tenant.
pub fn bind(labels: &mut Labels) {
    labels.insert(BOUND_LABEL.to_owned(), BOUND_VALUE.to_owned());
}

/// Whether the concurrency keys of a run with these labels count within its tenant.
pub fn is_bound(labels: &Labels) -> bool {
    labels.get(BOUND_LABEL).is_some_and(|it| it == BOUND_VALUE)
}

/// A tenant, identified by the value of the tenant label. Runs without that label belong to the default tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tenant(Option<Arc<str>>);

impl Tenant {
    /// The tenant with this value of the label. An empty value counts as none, as it does for budgets.
    pub fn new(name: &str) -> Self {
        Self((!name.is_empty()).then(|| name.into()))
    }

    /// The tenant with this name, which has to fit into the path of a URL: otherwise it could not be erased.
    ///
    /// # Errors
    /// The rule for names.
    pub fn named(name: &str) -> Result<Self, String> {
        let most = limits::LABEL_BYTES;
        let fits = (1..=most).contains(&name.len()) && !name.contains(char::is_control);
        match fits && !matches!(name, "." | "..") {
            true => Ok(Self::new(name)),
            false => Err(format!(
                "a tenant's name has 1 to {most} bytes of UTF-8 without control characters, and is not \".\" or \"..\""
            )),
        }
    }

    /// The value of the label; `None` for the runs without it.
    pub fn name(&self) -> Option<&str> {
        self.0.as_deref()
    }

    /// Whether it is the tenant of the runs without the label.
    pub fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// A hash of the name, for places that allow only letters and digits.
    pub fn hash_text(&self) -> String {
        let name = self.name().unwrap_or_default();
        format!("{:.32}", PayloadHash::of(name.as_bytes()).to_string())
    }

    /// The name of this tenant's own table of a tool. The default tenant has the table from before there were tenants.
    pub fn table(&self, tool: &str) -> String {
        match self.is_default() {
            true => tool.to_owned(),
            false => format!("{tool}:{}", self.hash_text()),
        }
    }

    /// The id of the run that has this idempotency key within the tenant.
    pub fn run_of_key(&self, key: &str) -> RunId {
        let name = self.name().unwrap_or_default();
        RunId::from_key(&format!("tenant:{name}"), key)
    }
}

/// How often a run and its calls are served from a queue, relative to the others of its tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Priority {
    /// Served four times as often as a normal run.
    High,
    /// The default.
    #[default]
    Normal,
    /// Served a quarter as often as a normal run.
    Low,
}

named!(Priority);

impl Priority {
    /// All of them, the most urgent first.
    pub const ALL: [Self; 3] = [Self::High, Self::Normal, Self::Low];

    /// Its name for users.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::High => "high",
            Self::Normal => "normal",
            Self::Low => "low",
        }
    }

    /// The weight of this priority in a queue.
    pub fn turns(self) -> u32 {
        match self {
            Self::High => 16,
            Self::Normal => 4,
            Self::Low => 1,
        }
    }

    /// Whether it is the default, which is neither stored nor shown.
    pub fn is_normal(&self) -> bool {
        *self == Self::Normal
    }
}

impl fmt::Display for Priority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Priority {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|known| known.as_str() == text);
        known.ok_or_else(|| format!("{text:?} is not a priority; use high, normal or low"))
    }
}

/// The tenant and priority under which a run or a call is queued.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Share {
    /// The tenant of the run.
    pub tenant: Tenant,
    /// Its priority.
    pub priority: Priority,
}

impl Run {
    /// The priority with which the run was accepted.
    pub fn priority(&self) -> Priority {
        let accepted = self.accepted.as_deref();
        accepted.map_or(Priority::Normal, |accepted| accepted.priority)
    }
}
