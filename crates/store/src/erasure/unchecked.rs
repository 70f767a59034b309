//! The runs that retention spares for a while: they have ended with an unknown outcome or with undos left, and nobody has
//! checked them.
//!
//! Only a run that is [in doubt](crate::Summary::is_certain) can be one. Its events and its receipts tell the rest.

use std::collections::BTreeMap;

use crane_core::{Run, RunId, Seq};

use super::attachments;
use crate::{Encoded, codec};

/// What the keys of the receipts with a run's checks begin with. A slash and a number follow. A later round can have
/// other unknown outcomes, and so can a later run with the same idempotency key.
pub fn checks_key(run: &Run) -> String {
    format!("{}/{}/{}", run.id, run.created_at.0, run.round)
}

/// What the names of the [attachments](crate::attach) with a run's late results begin with. The time tells the run from
/// an earlier one with the same idempotency key.
pub fn late_results_name(run: &Run) -> String {
    format!("late/{}", run.created_at.0)
}

/// What [`is_unchecked`] has said at the last look, by the run, its last event and the number of its receipts.
pub(crate) type Verdicts = BTreeMap<(RunId, Seq, usize), bool>;

/// Whether the run with these events and receipts, by key and value, is to be spared. A damaged one is not.
pub(crate) fn is_unchecked(id: RunId, events: &Encoded, receipts: &[(String, String)]) -> bool {
    let records = codec::decode(events).ok();
    let Some(mut run) = records.and_then(|records| Run::fold(id, records, |_| None).ok()) else {
        return false;
    };
    let below = |prefix: String| {
        receipts.iter().filter_map(move |(key, value)| {
            Some((key.strip_prefix(&prefix)?.strip_prefix('/')?, value))
        })
    };
    let late = below(attachments::key(id, &late_results_name(&run)));
    run.show_late_results(
        late.filter_map(|(_, value)| serde_json::from_str(value).ok())
            .collect(),
    );
    let latest = below(checks_key(&run)).max_by_key(|(number, _)| number.parse::<usize>().ok());
    run.outcome_checks =
        Vec::from_iter(latest.and_then(|(_, value)| serde_json::from_str(value).ok()));
    run.needs_check() && run.outcomes_checked().is_none()
}
