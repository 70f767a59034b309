//! When two runs are equal: when all that is folded from their events is. The tests compare a replay with the live run
//! in this way after every turn.

use crate::run::Run;

/// Implements `PartialEq` by the `folded` fields. Every other field must be listed as `ignored`, so a new field does
/// not compile until somebody has decided which it is.
macro_rules! equal_by {
    ($type:ty, folded: [$($folded:ident $(by $key:expr)?),+ $(,)?], ignored: [$($ignored:ident),+ $(,)?] $(,)?) => {
        impl PartialEq for $type {
            fn eq(&self, other: &Self) -> bool {
                let Self { $($folded: _,)+ $($ignored: _,)+ } = self;
                $($crate::run::state::equality::equal_by!(@same self, other, $folded $(, $key)?))&&+
            }
        }
    };
    (@same $one:ident, $other:ident, $field:ident) => {
        $one.$field == $other.$field
    };
    (@same $one:ident, $other:ident, $field:ident, $key:expr) => {
        $key($one) == $key($other)
    };
}
pub(in crate::run) use equal_by;

equal_by!(
    Run,
    folded: [
        id, accepted, plan by plan_text, phase, round, seq, steps, result, error, failure, created_at, started_at,
        completed_at, had_unanswered, open_claims, reopened_at, graph, parts, groups, ready, timers, deadlines,
        unsettled, asking, held, memory, paused_at, children, parent, undos, ledger, agents, signals, payloads,
        promised, running, outside, queued, is_suspect, bytes,
    ],
    ignored: [
        // Only readers add these.
        outcome_checks, next_calls,
        // Only the live actor knows these.
        makes_spans, catalog, slot, unsaved, attached,
        // A cache.
        planned_input,
    ],
);

fn plan_text(run: &Run) -> Option<&crate::json::Json> {
    run.plan.as_ref().map(|plan| &plan.source)
}
