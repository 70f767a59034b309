//! Builds and parses the ids that a chat page gets. Each begins with the id of its run, and none reveals a step's name.
//! An *answer* is an assistant message of one *turn* (one run of a thread), and a *part* is a text or a call in it.
//!
//! ```text
//!   RUN, RUN.2       the answers of a turn
//!   RUN-HASH         a part
//!   RUN-HASH-SINCE   the approval of a call
//! ```

use crate::ids::{Address, RunId};
use crate::proxy::fingerprint;
use crate::time::Timestamp;

/// The length of a run's id.
const RUN_CHARS: usize = 36;

/// The run of an answer, a part or an approval.
pub fn run_of_id(id: &str) -> Option<RunId> {
    let (run, rest) = id.split_at_checked(RUN_CHARS)?;
    let is_own = rest.is_empty() || rest.starts_with(['.', '-']);
    run.parse().ok().filter(|_| is_own)
}

/// The id of an answer, where `earlier` is the number of answers before it in its run.
pub(super) fn of_answer(run: RunId, earlier: usize) -> String {
    match earlier {
        0 => run.to_string(),
        _ => format!("{run}.{}", earlier + 1),
    }
}

pub(super) fn of_text(run: RunId, step: &Address) -> String {
    of_part(run, &format!("text {step}"))
}

pub(super) fn of_call(run: RunId, step: &Address) -> String {
    of_part(run, &format!("call {step}"))
}

pub(super) fn of_result(run: RunId) -> String {
    of_part(run, "result")
}

/// The id of a part. It is a hash, so that every node computes the same id and the page learns no name of a step.
fn of_part(run: RunId, what: &str) -> String {
    let hash = fingerprint(format!("{run} {what}").as_bytes()) >> 64;
    format!("{run}-{hash:016x}")
}

/// The id of an approval. It includes the time of the question, so that a stale answer cannot approve a later question
/// of the same call.
pub(super) fn of_approval(call: &str, since: Timestamp) -> String {
    format!("{call}-{}", since.0)
}

/// Splits the id of an approval into the id of its call and the time at which it was asked.
pub(super) fn in_approval(id: &str) -> Option<(&str, Timestamp)> {
    let (call, since) = id.rsplit_once('-')?;
    Some((call, Timestamp(since.parse().ok()?)))
}
