//! The reasons for refusing an incoming webhook, and a rate limit on reporting them. Anybody can cause a refusal, so
//! only a few of each kind per minute reach the log and the store.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use crane_core::{Timestamp, limits};
use metrics::counter;

/// The kind of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RefusalReason {
    /// No stored plan or workflow of that name has a hook.
    UnknownHook,
    /// The node has none of the hook's secrets.
    NoSecret,
    /// The body is above the limit.
    TooLarge,
    /// A header that the scheme needs is missing or malformed.
    NoSignature,
    /// The signature is not that of this body with any of the secrets.
    BadSignature,
    /// The signature is right, and its time is too far from the node's.
    OldTimestamp,
    /// The body cannot be read as its content type.
    BadBody,
    /// An expression has failed, or the plan refuses the input or the labels.
    Invalid,
    /// The node cannot or may not accept the run.
    NotAccepted,
}

impl RefusalReason {
    /// All reasons.
    pub const ALL: [Self; 9] = [
        Self::UnknownHook,
        Self::NoSecret,
        Self::TooLarge,
        Self::NoSignature,
        Self::BadSignature,
        Self::OldTimestamp,
        Self::BadBody,
        Self::Invalid,
        Self::NotAccepted,
    ];

    /// The reason as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::UnknownHook => "unknown_hook",
            Self::NoSecret => "no_secret",
            Self::TooLarge => "too_large",
            Self::NoSignature => "no_signature",
            Self::BadSignature => "bad_signature",
            Self::OldTimestamp => "old_timestamp",
            Self::BadBody => "bad_body",
            Self::Invalid => "invalid",
            Self::NotAccepted => "not_accepted",
        }
    }

    /// Whether a refusal with a reason of this name may quote the webhook's data.
    pub(crate) fn may_quote(reason: &str) -> bool {
        let behind_signature = [Self::BadBody, Self::Invalid, Self::NotAccepted];
        behind_signature.iter().any(|one| one.as_str() == reason)
    }

    /// Logs a refusal. This is done here because the default log filter for the module `run` also hides the warnings of
    /// `runtime`.
    pub(crate) fn log(self, hook: &str, detail: &str) {
        let reason = self.as_str();
        tracing::warn!(hook, reason, detail, "a webhook was refused");
    }

    fn count(self, more: u64) {
        counter!("crane_hooks_refused_total", "reason" => self.as_str()).increment(more);
    }
}

/// Why the signature of a webhook is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The kind.
    pub reason: RefusalReason,
    /// What its sender may read.
    pub detail: String,
    /// What only operators may read.
    pub cause: Option<String>,
}

impl Refusal {
    pub(crate) fn new(reason: RefusalReason, detail: impl Into<String>) -> Self {
        Self {
            reason,
            detail: detail.into(),
            cause: None,
        }
    }
}

/// The refusals of the current minute.
#[derive(Debug)]
pub(crate) struct Refusals(Mutex<Minute>);

#[derive(Debug, Default)]
struct Minute {
    number: i64,
    counts: HashMap<(Option<String>, RefusalReason), usize>,
}

impl Refusals {
    pub(super) fn new() -> Self {
        for reason in RefusalReason::ALL {
            reason.count(0);
        }
        Self(Mutex::default())
    }

    /// Counts a refusal, and returns whether it is to be logged and listed. `hook` is `None` unless the hook exists,
    /// so that invented names share one allowance.
    pub(crate) fn admit(&self, hook: Option<&str>, reason: RefusalReason, now: Timestamp) -> bool {
        reason.count(1);
        let mut minute = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let number = now.0 / 60_000_000;
        if std::mem::replace(&mut minute.number, number) != number {
            minute.counts.clear();
        }
        let count = minute.counts.entry((hook.map(str::to_owned), reason));
        let count = count.or_default();
        *count += 1;
        *count <= limits::HOOK_REFUSALS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_hides_no_other_refusal() {
        let refusals = Refusals::new();
        let admit = |hook, reason, second: i64| {
            refusals.admit(Some(hook), reason, Timestamp(second * 1_000_000))
        };
        let flood = (0..1_000).filter(|_| admit("a", RefusalReason::BadSignature, 1));
        assert_eq!(flood.count(), limits::HOOK_REFUSALS);
        assert!(admit("a", RefusalReason::Invalid, 2));
        assert!(admit("b", RefusalReason::BadSignature, 2));
        assert!(admit("a", RefusalReason::BadSignature, 60));
    }
}
