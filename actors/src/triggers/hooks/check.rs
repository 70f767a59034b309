//! Validates the settings of an incoming webhook when its plan is stored or its workflow is declared.

use crane_core::{Plan, ToolName};

use crate::triggers::services::Services;
use crate::triggers::submit::Checker;

/// Adds the reasons why every webhook for the plan of this name would be refused.
pub(crate) fn check(services: &Services, name: &str, plan: &Plan, checker: &mut Checker<'_>) {
    let secrets = plan.hook.iter().flat_map(|hook| &hook.secrets);
    for (index, secret) in secrets.enumerate() {
        if let Err(problem) = services.secrets.check_for_hook(secret, name) {
            checker.add(&format!("plan.hook.secrets[{index}]"), problem);
        }
    }
}

/// Refuses a name for a stored plan if that plan would hide the hook of a workflow.
pub(crate) fn check_name(services: &Services, name: &str, checker: &mut Checker<'_>) {
    let tool = services.tasks.workflow(&ToolName::new(name));
    let workflow = tool
        .as_ref()
        .and_then(|tool| tool.record.definition.workflow.as_ref());
    if workflow.is_some_and(|workflow| workflow.hook.is_some()) {
        let problem = format!(
            "a workflow with a hook is named \"{name}\", and hooks go by name; choose another one"
        );
        checker.add("name", problem);
    }
}
