//! Keeps a rewound run from repeating a transaction under another reference.
//!
//! A transaction leaves a row with its reference in the application's database, where a repeat finds it. But if its
//! arguments come from the *lost time*, as a time or a UUID does, the repeat has another reference and finds nothing. So
//! a transaction of a rewound run that finds no row of its own reports the run's rows before its function begins. Those
//! whose references belong to no call of the run are its *lost rows*.
//!
//! ```text
//!   the transaction starts ─┬─ finds its row ──> completes
//!                           └─ finds none ─┬─ the table has no lost rows ──> runs its function
//!                                          └─ it has some ──> call_in_doubt, outcome_asked
//! ```
//!
//! Each table is searched once after a mark, since only the run's own calls add rows from then on. A row stops being
//! lost when its call begins after all, or when a person assumes its result for another call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::calls::unchecked_rewind;
use crate::cause::ReportedCause;
use crate::event::{AddedEvent, Event, Guard, Record, Settled};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::SHOWN_LOST_ROWS;
use crate::run::Run;
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::tool::ToolError;
use crate::workflow::{MissingRow, RaisedKind, TransactionRow};

/// What a rewound run knows of the rows that it has written in the lost time.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct LostRows {
    /// The lost rows of each table that was searched since the latest mark, oldest first.
    tables: BTreeMap<Arc<str>, Vec<TransactionRow>>,
    /// The table in which a transaction has last missed its row.
    missed_in: BTreeMap<StepIndex, Arc<str>>,
    /// The references of the rows whose results people have assumed for other calls.
    assumed: BTreeSet<Arc<str>>,
}

impl LostRows {
    /// Has all tables searched again, because a further lost time may have added rows.
    pub(super) fn forget_searches(&mut self) {
        self.tables.clear();
    }

    /// Takes the oldest row with this result for the one that a call has written under another reference.
    fn assume(&mut self, call: StepIndex, output: &Json) -> Option<()> {
        let rows = self.tables.get_mut(self.missed_in.get(&call)?)?;
        let output = output.to_value();
        let is_output =
            |text: &str| serde_json::from_str::<Value>(text).is_ok_and(|it| it == output);
        let has_output = |row: &TransactionRow| row.result.as_deref().is_some_and(is_output);
        // A long result is not reported, and so cannot be compared.
        let has_long_result = |row: &TransactionRow| row.result.is_none();
        let position = rows.iter().position(has_output);
        let position = position.or_else(|| rows.iter().position(has_long_result))?;
        self.assumed.insert(rows.remove(position).reference);
        Some(())
    }
}

/// If a local call is a transaction that must not run its function unchecked: how many lost rows each of the searched
/// tables has.
pub(in crate::run) fn lost_row_counts(run: &Run, call: StepIndex) -> Option<BTreeMap<&str, usize>> {
    let tables = run.rewind()?.rows.tables.iter();
    // Only a transaction is guarded as at most once although its step may be repeated.
    let is_transaction = run.guard_of(call) == Guard::AtMostOnce && !run.is_call_at_most_once(call);
    (is_transaction && unchecked_rewind(run, call).is_some())
        .then(|| tables.map(|(table, rows)| (&**table, rows.len())).collect())
}

/// The lost rows of a table; `None` if it was not searched.
pub(in crate::run) fn lost_rows<'r>(run: &'r Run, table: &str) -> Option<&'r [TransactionRow]> {
    run.rewind()?.rows.tables.get(table).map(Vec::as_slice)
}

/// The rows that belong to no call of the run.
pub(in crate::run) fn lost_among(run: &Run, rows: &[TransactionRow]) -> Vec<TransactionRow> {
    if rows.is_empty() {
        return Vec::new();
    }
    let steps = (0..run.steps.len()).map(StepIndex::from_position);
    let known = BTreeSet::from_iter(steps.flat_map(|step| run.references_so_far(step)));
    let is_assumed =
        |it: &str| (run.rewind()).is_some_and(|rewind| rewind.rows.assumed.contains(it));
    let is_lost = |it: &str| !known.contains(it) && !is_assumed(it);
    Vec::from_iter(rows.iter().filter(|row| is_lost(&row.reference)).cloned())
}

/// Puts a running transaction in doubt, and asks a person whether one of these lost rows is its own.
pub(in crate::run) fn ask_about_rows(
    run: &Run,
    cx: &mut Context<'_>,
    call: StepIndex,
    rows: &[TransactionRow],
) {
    let describe = |row: &TransactionRow| {
        let result = row.result.as_deref().unwrap_or("in the table");
        format!("{} at {}, result {result}", row.reference, row.created_at)
    };
    let mut shown = Vec::from_iter(rows.iter().take(SHOWN_LOST_ROWS).map(describe));
    if rows.len() > shown.len() {
        shown.push(format!("and {} more", rows.len() - shown.len()));
    }
    let message = format!(
        "the transaction may have committed with other arguments before the store was rewound; if one of these rows \
         of crane_transactions is its own, assume that result, and otherwise repeat it: {}",
        shown.join("; ")
    );
    // The attempt has reported this itself, so a repeat need not wait for its body.
    let cause = Some(ReportedCause::OutcomeUnknown);
    let doubt = AddedEvent::CallInDoubt {
        error: bounded(ToolError::reported(RaisedKind::Permanent, cause, &message)),
        lost: false,
        rewound: true,
    };
    cx.note(run.added(call, doubt));
    cx.note(run.added(call, AddedEvent::OutcomeAsked {}));
}

/// Folds the note that a transaction has missed its row. Any rows in the note are the lost ones of its table.
pub(in crate::run) fn fold_row_missed(run: &mut Run, call: StepIndex, missing: MissingRow) {
    let Some(rewind) = &mut run.facts.rewind else {
        return;
    };
    if let Some(rows) = missing.rows {
        rewind.rows.tables.insert(missing.table.clone(), rows);
    }
    rewind.rows.missed_in.insert(call, missing.table);
}

/// Removes the lost row that an event accounts for, before that event is folded. The `Option` only serves for early
/// returns.
pub(super) fn track(run: &mut Run, record: &Record) -> Option<()> {
    let (step, _) = record.step?;
    if run.rewind()?.rows.tables.values().all(Vec::is_empty) {
        return None;
    }
    match &record.event {
        Event::StepStarted { .. } => {
            let reference = run.reference(step)?;
            for rows in run.facts.rewind.as_mut()?.rows.tables.values_mut() {
                rows.retain(|row| *row.reference != *reference);
            }
            Some(())
        }
        Event::StepCompleted { output, .. } if run.settlement(step) == Some(Settled::Assumed) => {
            run.facts.rewind.as_mut()?.rows.assume(step, output)
        }
        _ => None,
    }
}
