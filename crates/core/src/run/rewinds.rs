//! Rewinds: the store has lost events that it had acknowledged, as after the restore of a backup.
//!
//! A run may then have gone further than its journal says, in what is called the *lost time*. So it treats each
//! at-most-once call as one that was made and got no answer, and [settles that doubt](super::doubts) before it makes the
//! call. The store has a *mark* for each rewind, whose [`Extent`] says which calls are affected.
//!
//! ```text
//!                  run_rewound (possible)           run_rewound (certain)
//!   not rewound ─────────────────────────> Open ───────────────────────────> Held: deadlines and undos wait
//!        │                                  │                                 ^  │
//!        └──── run_rewound (certain) ───────│─────────────────────────────────┘  │
//!                                           └──> Cleared <── rewind_cleared ─────┘
//! ```
//!
//! Clearing lets deadlines and undos go on. It brings nothing back, so calls are still checked afterwards, until the run
//! has slept for longer than the lost time. A later mark opens or holds a cleared run again.
//!
//! | file | holds |
//! |---|---|
//! | [`marks`] | how a run records a new mark before it decides anything else, and ends the attempts that were running |
//! | [`transitions`] | the stages above, and the fold of the two events |
//! | [`calls`] | which calls may have been made in the lost time, and how they come into doubt |
//! | [`rows`] | how a transaction comes into doubt, if it may have left its row under another reference |
//! | [`reach`] | which steps the lost time can have reached, given the sleeps before them |
//! | [`eras`] | which attempts began before which mark, to tell their workers from those of the lost time |
//! | [`state`] | what a run remembers of all that |
//!
//! `docs/internals/rewinds.md` explains how a store gets its marks.

mod calls;
mod eras;
mod marks;
mod reach;
mod rows;
mod state;
mod transitions;

pub use crate::event::rewind::{Extent, Rewind, Rewinds, Rewound};

pub(super) use calls::{
    doubt_lost_attempt, is_precaution, may_have_been_made, may_have_been_undone,
    may_have_other_reference, note_call_without_effect,
};
pub(super) use marks::{clear, follow_marks};
pub(super) use rows::{ask_about_rows, fold_row_missed, lost_among, lost_row_counts, lost_rows};
pub(super) use state::RunRewind;
pub(super) use transitions::{fold_rewind_cleared, fold_run_rewound};

use crate::event::Record;
use crate::run::Run;

/// Updates the rewind state for an ordinary event of a rewound run. It must be called before that event is folded.
pub(super) fn track(run: &mut Run, record: &Record) {
    reach::track(run, record);
    eras::track(run, record);
    rows::track(run, record);
}
