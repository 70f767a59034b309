//! The target of an erasure job: a run, a tenant, a thread, or one of a thread's runs (a *turn*). A thread is
//! identified by its *line*, the id of its queue, which is derived from its name, key and tenant.

use crane_core::RunId;
use serde::{Deserialize, Serialize};

/// What is erased. This type is serialized for other nodes, and stored in the input of the job.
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
