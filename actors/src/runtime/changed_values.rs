//! Prepares the warning of a sender whose value arrives changed.

use std::sync::Arc;

use crane_core::tool::ToolCatalog;
use crane_core::warning::value_classes::ValueClasses;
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

    /// The classes that a sender names, as a run may keep them; `None` while a node of an earlier release could not load
    /// that run.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn value_classes(&self, sent: String) -> Result<Option<ValueClasses>, ReadError> {
        let classes = ValueClasses::parse(&self.services.secrets.mask_text(sent));
        let is_known = self.services.confirms(ClusterFeature::Drops).await?;
        Ok(classes.filter(|_| is_known))
    }

    /// The message for a run of a workflow that declares no type for one of the classes in its input.
    #[doc(hidden)]
    pub fn input_left_plain(&self, workflow: &str, classes: &ValueClasses) -> Option<Arc<str>> {
        let tools = self.services.tools.current();
        let spec = ToolCatalog::spec(&*tools, workflow)?;
        classes.left_plain_by(spec).map(Arc::from)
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
