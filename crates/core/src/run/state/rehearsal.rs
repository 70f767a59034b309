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
    pub(in crate::run) began_with: (Attempt, u64),
    /// The source, with all that the function has done to it since.
    pub(in crate::run) copy: Run,
    /// The steps from this position on are new calls.
    pub(in crate::run) recorded_steps: usize,
    /// The function in the copy, once it runs there.
    pub(in crate::run) code: Option<StepIndex>,
    /// The latest entry with calls or an end, if the guard has objected to it.
    pub(in crate::run) doubted: Option<EntryInput>,
    /// The tickets of the requests whose calls are running in the copy, and so never end.
    pub(in crate::run) joined: Vec<u64>,
    /// The references whose payloads the copy has asked for.
    pub(in crate::run) missing: Vec<Json>,
    /// When a request has last come or got its answer.
    pub(in crate::run) requested_at: Timestamp,
    /// Set when it is over.
    pub(in crate::run) forecast: Option<Forecast>,
}
