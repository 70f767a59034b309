//! The target of an erasure job: a run, a tenant, a thread, or one turn of a thread.

use crane_core::RunId;
use serde::{Deserialize, Serialize};

/// What is erased. Sent to other nodes, and stored in the input of the job, as it stands here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// A run, with all that were made from it.
    Run(RunId),
    /// The tenant with this name.
    Tenant(String),
    /// The thread with this [line](crane_core::concurrency::thread::Thread::line), so that the job does not keep its key.
    Thread(RunId),
    /// The line of a thread, and the run of one of its turns, which retention may have removed.
    Turn(RunId, RunId),
}
