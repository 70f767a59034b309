//! What the live actor of a replay knows while it rehearses a function. None of it is stored.

use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::replay::rehearsal::Forecast;
use crate::run::Run;
use crate::time::Timestamp;
use crate::workflow::EntryInput;

/// One run of the function from the top.
#[derive(Clone, Debug)]
pub(in crate::run) struct Rehearsal {
    /// The attempt in the replay, and the number of its entry that has brought the declaration.
    pub(super) began_with: (Attempt, u64),
    /// The source, with all that the function has done to it since.
    pub(super) copy: Run,
    /// The steps from this position on are new calls.
    pub(super) recorded_steps: usize,
    /// The function in the copy, once it runs there.
    pub(super) code: Option<StepIndex>,
    /// The latest entry with calls or an end, if the guard has objected to it.
    pub(super) doubted: Option<EntryInput>,
    /// The tickets of the requests whose calls are running in the copy, and so never end.
    pub(super) joined: Vec<u64>,
    /// The references whose payloads the copy has asked for.
    pub(super) missing: Vec<Json>,
    /// When a request has last come or got its answer.
    pub(super) requested_at: Timestamp,
    /// Set when it is over.
    pub(super) forecast: Option<Forecast>,
}
