//! Tells runs which code versions their workflows have, from the rosters of the task queues.

use std::sync::{Arc, Weak};

use crane_core::ToolName;
use crane_core::run::Deployments;

use crate::triggers::services::Services;

/// The code of the workers that this node knows.
#[derive(Debug)]
pub(crate) struct ServedCode(Weak<Services>);

impl ServedCode {
    pub(crate) fn of(services: &Arc<Services>) -> Arc<dyn Deployments> {
        Arc::new(Self(Arc::downgrade(services)))
    }
}

impl Deployments for ServedCode {
    fn is_replaced(&self, workflow: &ToolName, group: Option<&str>, version: Option<&str>) -> bool {
        self.0.upgrade().is_some_and(|services| {
            let queues = services.tasks.lock();
            queues.rosters.is_replaced(workflow, group, version)
        })
    }
}
