//! The in-memory state of a rehearsal, which runs a function with new code against a copy of an open run (the *source*)
//! to predict what a deployment would do. None of it is stored.
//!
//! An *entry* is a function's message to the node with its calls and results. The *guard* is the check that stops a
//! changed function before it repeats an effect.

use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::replay::rehearsal::Forecast;
use crate::run::Run;
use crate::time::Timestamp;
use crate::workflow::ReceivedEntry;

/// One run of the function from the top.
#[derive(Clone, Debug)]
pub(in crate::run) struct Rehearsal {
    /// The attempt of the rehearsing run, and the number of the entry that brought the new code's declaration.
    pub(super) began_with: (Attempt, u64),
    /// The source, with all that the function has done to it since.
    pub(super) copy: Run,
    /// The steps from this position on are new calls.
    pub(super) recorded_steps: usize,
    /// The function in the copy, once it runs there.
    pub(super) code: Option<StepIndex>,
    /// The latest entry with calls or an end, if the guard objected to it.
    pub(super) doubted: Option<ReceivedEntry>,
    /// The ids (*tickets*) of the model requests that wait for a call that is running in the copy. Such a call never
    /// ends.
    pub(super) joined: Vec<u64>,
    /// The references whose payloads the copy has asked for.
    pub(super) missing: Vec<Json>,
    /// When a model request last arrived or was answered.
    pub(super) requested_at: Timestamp,
    /// The verdict, once the rehearsal is over.
    pub(super) forecast: Option<Forecast>,
}
