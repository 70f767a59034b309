//! Calls in doubt: a call with `reconcile` that may have had its effect does not fail. It waits until it is settled.
//!
//! Suppose that a payment times out. If its step failed, the run would undo the order although the money may be gone.
//! If it were retried, the money might go twice. So the step stays open until somebody knows what happened.
//!
//! # The life of a doubt
//!
//! ```text
//!   step_started             the attempt times out, is lost, or raises an error that does not rule out an effect
//!        │
//!   call_in_doubt            1. raise
//!        │
//!        ├─> look_up_started ─> look_up_ended ─┐     2. look up, for up to 30 days
//!        │        ^─────────── a pause ────────┤
//!        ├─> outcome_asked <───────────────────┘     3. ask a person after five; at once if there is no function
//!        │
//!        │   at any time: a look-up is conclusive, a person answers, or the call's own result arrives late
//!        v
//!   call_settled             4. settle
//!        │
//!   step_completed, step_attempt_failed (another attempt follows) or step_failed
//! ```
//!
//! The kernel ends the attempt, and then each of the four stages has one file, which holds its decisions and the fold
//! of its events. Read them in this order:
//!
//! | file | what happens | how the kernel gets there |
//! |---|---|---|
//! | `machine/report.rs` | The kernel ends the attempt like any other. An at-most-once call is not retried, so it decides `step_failed`, and calls a timeout an unknown outcome. | A worker, a task queue or the step's deadline reports the timeout. |
//! | [`raise`] | That failure is replaced by `call_in_doubt` before it is recorded. The step waits, and its deadline is now. | Each commit calls [`intercept_failures`]. |
//! | [`look_up`] | A worker asks the outside service what became of the call. | The step's deadline calls [`look_up_is_due`], and the worker's report calls [`look_up_reported`]. |
//! | [`answer`] | A person decides, or the attempt's own output arrives. | A signal to the step calls [`take_answer`], and a late output calls [`take_late_output`]. |
//! | [`settle`] | The verdict is recorded, and the attempt ends as if it had reported that outcome. Retries and undos follow as usual. | The two stages above call it. |
//!
//! The kernel's part in the last column is one call each, with no logic about doubts. A cancel, or the timeout of a
//! step around the call, ends a doubt without a settlement. The call has then [ended in doubt](ended).
//!
//! The events of a doubt are [additions](crate::event::AddedEvent). A released client skips them, and sees one slow
//! attempt.
//!
//! # The rest of the folder
//!
//! | file | holds |
//! |---|---|
//! | [`state`] | what a run remembers of doubts, and what others may ask about them |
//! | [`pauses`] | when the next look-up is due |
//! | [`pending`] | a person's answer that has to pass a check first |
//! | [`repeat`] | the look-up before a repeat |
//! | [`assume`] | the check of an assumed result |
//! | [`bodies`] | whether a worker is still running an attempt that has ended for the run |
//! | [`enclosing`] | what a doubt means for the steps and runs around its call |
//! | [`ended`] | calls that have ended in doubt, and a person's answer about one |
//! | [`late_look_up`] | the look-ups of such calls |
//! | [`relapse`] | such a call that a retry was to repeat, and has not |
//! | [`records`] | what is stored beside a run about them, and how it gets into the run |
//! | [`unknown`] | calls that have *ended* without an answer, and a person's check of them |
//! | [`effects`] | at-most-once calls that have had, or may have had, their effect |
//! | [`late`] | results that arrive after the end of their attempts |
//! | [`uncertain`] | all of these together, for the rule that only an operator may touch such a call |

mod answer;
mod assume;
mod bodies;
mod effects;
mod enclosing;
mod ended;
mod late;
mod late_look_up;
mod look_up;
mod pauses;
mod pending;
mod raise;
mod records;
mod relapse;
mod repeat;
mod settle;
mod state;
mod uncertain;
mod unknown;

pub use bodies::RunningBodies;
pub use late::LateResult;
pub use late_look_up::{LateLookUp, LookUpReport};
pub use pauses::look_up_pause;
pub use records::{DoubtRecord, FoundResult, LateFinding, LateSettlement};
pub use state::Doubt;
pub use uncertain::{Precondition, Uncertainty};
pub use unknown::OutcomeCheck;

pub(crate) use look_up::{Execution, LookUpNumber};

pub(super) use answer::{fold_outcome_asked, take_answer, take_late_output};
pub(super) use assume::{
    accept_assumed, fold_assumption_refused, fold_result_assumed, fold_result_type, refuse_assumed,
};
pub(super) use enclosing::{fold_child_in_doubt, fold_child_reconciles};
pub(super) use ended::track_failure;
pub(super) use late_look_up::fold_doubt_outlives_run;
pub(super) use look_up::{
    fold_look_up_ended, fold_look_up_requested, fold_look_up_started, look_up_is_due,
    look_up_reported,
};
pub(super) use raise::{
    fold_call_in_doubt, fold_reconcile_set, intercept_failures, renew_after_rewind,
};
pub(super) use records::{Aftermaths, fold_aftermath, record_learned};
pub(super) use settle::fold_call_settled;
pub(super) use state::Doubts;
