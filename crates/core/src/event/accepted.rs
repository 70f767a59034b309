//! The content of a run's first event: the request that created the run.
//!
//! A *place* is a slot under a concurrency key, and a *reference* is the identifier of a call for other services, which
//! can use it as an idempotency key. References are normally derived from the run's id. Some runs that another run
//! caused, such as children but not forks, derive them from a *seed* instead. Such a run makes the same references as
//! an earlier copy of it (a *twin*) that the store has lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

use crate::concurrency::Claim;
use crate::ids::RunId;
use crate::json::Json;
use crate::tenant::Priority;
use crate::time::Timestamp;
use crate::trace::SpanId;

/// Labels of a run, sorted by key.
pub type Labels = BTreeMap<String, String>;

/// What a run was asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Accepted {
    /// The goal in words, when the run was submitted as a prompt.
    pub prompt: Option<Arc<str>>,
    /// The plan as written (JSON text), when the run was submitted as a plan.
    pub plan: Option<Json>,
    /// The run's input: the plan's defaults overlaid with the request's input. For a prompt, the
    /// request's input.
    pub input: Json,
    /// Labels given by the caller.
    #[serde(default)]
    pub labels: Labels,
    /// Hash of the canonical request, when it came with an idempotency key. It also holds the
    /// [seed of references](Accepted::reference_seed), so compare it by [`Accepted::is_of_request`].
    #[serde(default, rename = "_request_hash")]
    pub request_hash: Option<u128>,
    /// W3C trace id that the lines and calls of this run carry.
    pub trace_id: Option<Arc<str>>,
    /// The caller's span in that trace.
    #[serde(default, rename = "_parent_span")]
    pub parent_span: Option<SpanId>,
    /// The tick of the schedule that has started the run.
    #[serde(default)]
    pub scheduled_at: Option<Timestamp>,
    /// The places that the run needs before it starts, in the order in which it gets them.
    #[serde(default)]
    pub claims: Vec<Claim>,
    /// Only workers of this group get the tasks of the run.
    #[serde(default)]
    pub worker_group: Option<Arc<str>>,
    /// The value of `${run.tenant}`. Everything else finds the tenant in the labels, as older runs have it only there.
    #[serde(default)]
    pub tenant: Option<Arc<str>>,
    /// Its priority among the runs of its tenant.
    #[serde(default)]
    pub priority: Priority,
}

/// What a run keeps to recognize a repeat of its request, and to make the references that a lost twin of it has made.
///
/// The two parts are independent. It is only `codec/request_hash.rs` that shortens the check of a run with a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestIdentity {
    pub(crate) check: RequestCheck,
    /// What the run's references are made from in place of its id, if another run has caused it.
    pub(crate) seed: Option<RunId>,
}

/// What tells a repeated request from another one that reuses its idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestCheck {
    /// The hash of the request; `None` if that came without a key.
    Whole(Option<u128>),
    /// A short checksum of that hash, which misses one reused key in 65,536. The event `request_hashed` completes it.
    Short(u16),
}

/// The hash of a request. Its JSON is a text of 32 hexadecimal digits, since JSON values hold no such number.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestHash(pub u128);

impl From<RequestHash> for String {
    fn from(hash: RequestHash) -> Self {
        format!("{:032x}", hash.0)
    }
}

impl TryFrom<String> for RequestHash {
    type Error = std::num::ParseIntError;

    fn try_from(digits: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&digits, 16).map(Self)
    }
}

impl RequestCheck {
    /// Whether a request with this hash passes for the one that created the run.
    fn accepts(self, hash: Option<u128>) -> bool {
        match self {
            Self::Whole(own) => own == hash,
            Self::Short(own) => own == Self::Whole(hash).checksum(),
        }
    }
}

impl Accepted {
    /// What the run's references are made from in place of its id, if another run has caused it.
    pub fn reference_seed(&self) -> Option<RunId> {
        self.identity().seed
    }

    /// Makes that seed from a text. The text of a seed gives that seed itself.
    pub fn seed_references(&mut self, text: &str) {
        let digest = || Sha256::digest(text).first_chunk().copied();
        let bytes = text.parse().ok().map(RunId::to_bytes).or_else(digest);
        self.set_identity(RequestIdentity {
            seed: bytes.map(RequestIdentity::seed_from),
            ..self.identity()
        });
    }

    /// Whether the run was created by a request with this hash. Beside a seed, this compares only 16 bits of it.
    pub fn is_of_request(&self, hash: Option<u128>) -> bool {
        self.identity().check.accepts(hash)
    }

    /// Whether this event has only a checksum of its request's hash, so that the run must record the hash itself.
    #[doc(hidden)]
    pub fn lacks_request_hash(&self) -> bool {
        matches!(self.identity().check, RequestCheck::Short(_))
    }

    /// Reads the JSON that users see, which has the seed without the hash.
    pub(crate) fn read_shown(data: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Seeded {
            reference_seed: Option<RunId>,
        }
        let seed = serde_json::from_str::<Seeded>(data)?.reference_seed;
        let mut accepted: Self = serde_json::from_str(data)?;
        accepted.set_identity(RequestIdentity {
            check: RequestCheck::Whole(None),
            seed,
        });
        Ok(accepted)
    }
}

impl Serialize for Accepted {
    /// Leaves out the last three fields while they have their default values. On disk a field is known by its
    /// position, so there only those at the end can go.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_positional = !serializer.is_human_readable();
        let has_priority = !self.priority.is_normal();
        let has_tenant = self.tenant.is_some() || (is_positional && has_priority);
        let has_group = self.worker_group.is_some() || (is_positional && has_tenant);
        let seed = self.reference_seed().filter(|_| !is_positional);
        let optional = [has_group, has_tenant, has_priority, seed.is_some()].map(usize::from);
        let mut fields =
            serializer.serialize_struct("Accepted", 9 + optional.iter().sum::<usize>())?;
        fields.serialize_field("prompt", &self.prompt)?;
        fields.serialize_field("plan", &self.plan)?;
        fields.serialize_field("input", &self.input)?;
        fields.serialize_field("labels", &self.labels)?;
        fields.serialize_field("_request_hash", &self.request_hash)?;
        fields.serialize_field("trace_id", &self.trace_id)?;
        fields.serialize_field("_parent_span", &self.parent_span)?;
        fields.serialize_field("scheduled_at", &self.scheduled_at)?;
        fields.serialize_field("claims", &self.claims)?;
        if has_group {
            fields.serialize_field("worker_group", &self.worker_group)?;
        }
        if has_tenant {
            fields.serialize_field("tenant", &self.tenant)?;
        }
        if has_priority {
            fields.serialize_field("priority", &self.priority)?;
        }
        if let Some(seed) = seed {
            fields.serialize_field("reference_seed", &seed)?;
        }
        fields.end()
    }
}
