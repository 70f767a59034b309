//! The state of a rehearsal, which runs a function with new code against a copy of an open run (the *source*) to
//! predict what a deployment would do.
//!
//! It lives in the memory of the run that conducts the rehearsal, from the entry that brings the new code's
//! declaration until the verdict. None of it is stored: after a crash, the function starts over with a new copy.

use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::replay::rehearsal::Forecast;
use crate::run::Run;
use crate::time::Timestamp;
use crate::workflow::ReceivedEntry;

/// One execution of the rehearsed function from the top, with the copy that it works on.
#[derive(Clone, Debug)]
pub(in crate::run) struct Rehearsal {
    /// The attempt of the rehearsing run, and the number of the entry that brought the new code's declaration.
    pub(super) began_with: (Attempt, u64),
    /// The source, with all that the function has done to it since.
    pub(super) copy: Run,
    /// How many steps the source had. The steps from this position on are new calls.
    pub(super) recorded_steps: usize,
    /// The function in the copy, once it runs there.
    pub(super) code: Option<StepIndex>,
    /// The latest tentative entry that the guard objected to, unless it has accepted other calls since. If the
    /// function gets stuck, this entry is decided again as a final one.
    pub(super) doubted: Option<ReceivedEntry>,
    /// The ids (*tickets*) of the model requests that wait for a call that is running in the copy. Such a call never
    /// ends.
    pub(super) joined: Vec<u64>,
    /// The references whose payloads the copy has asked for.
    pub(super) missing: Vec<Json>,
    /// When a model request last arrived, was answered, or waited for a payload.
    pub(super) requested_at: Timestamp,
    /// The verdict, once the rehearsal is over.
    pub(super) forecast: Option<Forecast>,
}
