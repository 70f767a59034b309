//! Incoming webhooks: signed requests that start a stored plan or a workflow.
//!
//! ```text
//!   raw bytes ── signature, time ──> body, headers ── key, when ──> the run with the id of name and key
//!                     └────────────────────┴──── refused: counted, logged and listed
//! ```
//!
//! Nothing is stored for a webhook but its run. All copies of it have one run id, so the journal removes duplicates.

pub(crate) mod check;
mod refusals;
pub(crate) mod senders;
pub(crate) mod signature;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::RunId;
use crane_core::hook::{Hook, Scheme};
use metrics::counter;

use crate::mail::submit::Request;
pub(crate) use refusals::Refusals;
pub use refusals::{Refusal, RefusalReason};

/// The headers of a request by their names in lower case. The values of a repeated one are joined by commas.
pub type Headers = BTreeMap<String, String>;

/// The hook that is currently configured under a name.
#[derive(Clone, Debug)]
pub struct NamedHook {
    pub(crate) name: String,
    pub(crate) hook: Arc<Hook>,
    /// Whether the hook belongs to a workflow, and not to a stored plan.
    pub(crate) is_of_workflow: bool,
}

impl NamedHook {
    /// How its sender signs, which also tells what responses that sender expects.
    pub fn scheme(&self) -> &Scheme {
        &self.hook.scheme
    }
}

/// A request whose signature is right. Only [`Runtime::verify_webhook`](crate::Runtime::verify_webhook) makes one.
#[derive(Debug)]
pub struct Verified {
    pub(crate) hook: NamedHook,
    /// Without credentials and signatures.
    pub(crate) headers: Headers,
    pub(crate) signed: signature::Signed,
    /// The JSON text of the event, if it came in a field of a form.
    pub(crate) form_text: Option<String>,
}

impl Verified {
    /// The field in which a form of this sender has the JSON of its event.
    pub fn event_field(&self) -> Option<&'static str> {
        (*self.hook.scheme() == Scheme::Github).then_some(senders::PAYLOAD)
    }

    /// Keeps the text of that field, if the request had one, for the hooks and plans that read it themselves.
    #[must_use]
    pub fn with_form_text(self, form_text: Option<String>) -> Self {
        Self { form_text, ..self }
    }
}

/// What to do with a verified webhook.
#[derive(Debug)]
pub enum Verdict {
    /// This request is to be submitted. It has the id of its run.
    Start(RunId, Box<Request>),
    /// An earlier copy has started this run.
    Duplicate(RunId),
    /// `when` is false, or the sender only reports on the webhook itself.
    Ignored,
    /// Slack is verifying the URL, and expects this text in the response.
    Challenge(String),
}

/// How a webhook was accepted, for the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// It has started a run.
    Started,
    /// An earlier copy of it started the run.
    Duplicate,
    /// It was [ignored](Verdict::Ignored).
    Ignored,
    /// It was a challenge of Slack.
    Challenge,
}

impl Acceptance {
    const ALL: [Self; 4] = [
        Self::Started,
        Self::Duplicate,
        Self::Ignored,
        Self::Challenge,
    ];

    /// Counts a webhook.
    pub fn count(self) {
        self.add(1);
    }

    fn add(self, more: u64) {
        let outcome = match self {
            Self::Started => "started",
            Self::Duplicate => "duplicate",
            Self::Ignored => "ignored",
            Self::Challenge => "challenge",
        };
        counter!("crane_hooks_accepted_total", "outcome" => outcome).increment(more);
    }
}

/// The hook of a stored plan, if that has one, with the version of the plan.
type Compiled = (String, Option<Arc<Hook>>);

/// What a node keeps in memory about hooks.
#[derive(Debug)]
pub(crate) struct Hooks {
    /// The hooks of stored plans by name, cached so that an unsigned request cannot make the node read a plan.
    compiled: Mutex<HashMap<String, Compiled>>,
    pub(crate) refusals: Refusals,
}

impl Hooks {
    pub(crate) fn new() -> Self {
        for acceptance in Acceptance::ALL {
            acceptance.add(0);
        }
        Self {
            compiled: Mutex::default(),
            refusals: Refusals::new(),
        }
    }

    pub(crate) fn compiled(&self) -> MutexGuard<'_, HashMap<String, Compiled>> {
        self.compiled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
