//! Decides about a transaction of a rewound run that has found no row of its own, and has stopped before its function.
//! `rewinds/rows.rs` explains why it does that.
//!
//! ```text
//!   answer   start: [book], with the number of lost rows in each table that was searched
//!   entry    results: [book is stopped, with its table and perhaps the run's rows there]
//!   events   a note, and then call_in_doubt or another start
//! ```

use std::time::Duration;

use super::entry::{CutShort, Deciding};
use crate::event::Note;
use crate::ids::StepIndex;
use crate::limits::ROW_SEARCH_PAUSE;
use crate::run::{Outcome, Phase, rewinds};
use crate::tool::{ErrorKind, ToolError};
use crate::workflow::{LocalResult, MissingRow};

const STOPPED: &str = "the transaction has stopped to check its table, since the store was rewound";

impl Deciding<'_, '_> {
    /// Ends the attempt of a transaction that has missed its row: in doubt if its table has lost rows, and otherwise so
    /// that it starts again.
    pub(super) fn stop_at_missing_row(
        &mut self,
        step: StepIndex,
        result: &LocalResult,
        missing: &MissingRow,
    ) -> Result<(), CutShort> {
        let is_checked = rewinds::lost_row_counts(self.run, step).is_some();
        if !is_checked || self.run.phase == Phase::Cancelling {
            return self.withdraw_transaction(step, None);
        }
        let table = &missing.table;
        let found = match (rewinds::lost_rows(self.run, table), &missing.rows) {
            (Some(_), _) => None,
            (None, Some(rows)) => Some(rewinds::lost_among(self.run, rows)),
            // Another transaction of the function is still searching.
            (None, None) => return self.withdraw_transaction(step, Some(ROW_SEARCH_PAUSE)),
        };
        self.note(&Note::RowMissed {
            call: result.id.clone(),
            missing: MissingRow {
                table: table.clone(),
                rows: found,
            },
        })?;
        match rewinds::lost_rows(self.run, table) {
            Some(rows) if !rows.is_empty() => {
                rewinds::ask_about_rows(self.run, self.cx, step, rows);
                self.commit()
            }
            Some(_) | None => self.withdraw_transaction(step, None),
        }
    }

    /// Ends an attempt that has written nothing, so that it neither counts nor is undone.
    fn withdraw_transaction(
        &mut self,
        step: StepIndex,
        pause: Option<Duration>,
    ) -> Result<(), CutShort> {
        // A stopped workflow would cancel a withdrawn attempt, and take it for one without an answer.
        let outcome = match self.is_stopped() {
            true => Outcome::Failed(ToolError::no_effect(STOPPED)),
            false => Outcome::Withdrawn(ToolError {
                retry_after: pause,
                ..ToolError::new(ErrorKind::Unavailable, STOPPED)
            }),
        };
        self.report(step, outcome)
    }
}
