//! Derives the default idempotency key of `crane runs fork --repeat`. With it, repeating the command starts no second
//! fork, and later commands can find the fork.

use std::collections::BTreeSet;

use crane_core::tenant::Tenant;
use crane_core::{Run, RunId};
use serde_json::json;

use crate::cli::watch;

/// The idempotency key of a fork that repeats these `steps` of `source`.
pub(super) fn default_key(source: &Run, steps: &[String]) -> String {
    // A retry of the source makes other calls, and so does a later run with the same id. So the key includes the
    // source's creation time and its *round*, which grows with each retry.
    let calls = json!([
        source.id.to_string(),
        source.created_at.0,
        source.round.0,
        BTreeSet::from_iter(steps)
    ]);
    let hash = blake3::hash(calls.to_string().as_bytes());
    format!("fork-{}", hash.to_hex())
}

/// The id that a fork of an ended run has if it uses the default key and repeats all calls with unknown outcomes. The
/// id is computed, since the list of the run's forks would not show which of them repeats the calls.
pub(super) fn default_id(source: &Run) -> Option<RunId> {
    let key = source
        .has_ended_with_unknown_calls()
        .then(|| default_key(source, &watch::unknown_steps(source)))?;
    Some(match &source.accepted.as_ref()?.tenant {
        Some(tenant) => Tenant::new(tenant).run_of_key(&key),
        None => RunId::from_key("", &key),
    })
}
