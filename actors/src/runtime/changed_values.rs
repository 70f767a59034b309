//! Prepares the warning of a sender whose value arrives changed.

use std::sync::Arc;

use crane_core::warning::{Warning, WarningKind};
use crane_core::{RunId, StepIndex};
use crane_store::ClusterFeature;

use super::{ReadError, Runtime};

impl Runtime {
    /// The run and the step of a task; `None` if no node has issued its token.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn step_of_task(&self, task: &str) -> Result<Option<(RunId, StepIndex)>, ReadError> {
        let seal = self.task_service().seal().await?;
        Ok(seal.open(task).map(|id| (id.run, id.step)))
    }

    /// A sender's message as its run may keep it. While a node of an earlier release could not load that run, the message
    /// is only logged.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn changed_value(&self, sent: String) -> Result<Option<Arc<str>>, ReadError> {
        let masked = self.services.secrets.mask_text(sent);
        let masked = masked.replace(char::is_control, " ");
        let problem = Warning::new(WarningKind::ChangedValue, &masked).message;
        if self.services.confirms(ClusterFeature::Drops).await? {
            return Ok(Some(problem));
        }
        tracing::warn!(
            ?problem,
            "a value arrives changed; its run gets no warning until all nodes are upgraded"
        );
        Ok(None)
    }
}
