//! A person's order to make a call in doubt again. A call with a look-up function is looked up once more first.
//!
//! The last automatic look-up may be an hour old, and the bank's search may have recovered since. What the new look-up
//! finds counts. But the person may be answering just because the search or its workers are gone, so a look-up that fails
//! or takes too long does not stop the repeat:
//!
//! ```text
//!   look_up_requested (repeat) ─> look_up_started ─┬─ finds a result or a failure ─> call_settled as it says
//!                                                  ├─ finds nothing ───────────────> call_settled as repeated
//!                                                  └─ fails, or takes 30 seconds ──> the same, and the attempt's error says so
//! ```

use std::sync::Arc;

use super::settle::Verdict;
use crate::event::Settled;
use crate::run::Outcome;
use crate::run::machine::report::bounded;
use crate::tool::ToolError;

/// The verdict of a repeat that `by` has ordered: a failure without an effect, after which another attempt follows.
/// `failure` says why the last look-up could not search.
pub(super) fn verdict(by: Option<&Arc<str>>, failure: Option<&str>) -> Verdict {
    let who = by.map_or("a person", |by| by);
    let mut reason = format!("{who} has ordered the call again");
    reason.extend(failure.map(|it| format!(", and it goes on unchecked: {it}")));
    let error = bounded(ToolError::no_effect(reason));
    Verdict::new(Settled::Repeated, Outcome::Failed(error))
}
