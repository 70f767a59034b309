//! Finds the run on whose behalf a worker stores or reads a file, from the signed token of its task. The *seal*
//! verifies that token.

use crane_core::RunId;
use crane_store::Error;

use super::service::TaskService;

impl TaskService {
    /// The run of a task that some node has given to a worker; `None` for any other text.
    ///
    /// # Errors
    /// When the key of the store cannot be read.
    pub async fn run_of(&self, task: &str) -> Result<Option<RunId>, Error> {
        Ok(self.seal().await?.open(task).map(|id| id.run))
    }
}
