//! Warns about `${...}` expressions in the default values of a plan's inputs, where they are not evaluated.

use crane_core::plan::Finding;
use serde_json::Value;

use super::expressions::{braces, strings};

/// A warning for each default of a plan, or of a plan under `plans`, that looks like an expression.
pub(super) fn with_expressions(source: &Value) -> Vec<Finding> {
    let named = source["plans"].as_object().into_iter().flatten();
    let named = named.map(|(name, plan)| (format!("plans.{}.input", name.escape_debug()), plan));
    let mut warnings = Vec::new();
    for (path, plan) in std::iter::once(("input".to_owned(), source)).chain(named) {
        strings(&plan["input"], &path, &mut |path, text| {
            let respelled = text.replace('}', "}}").replace("${", "{{");
            if let Some(inner) = braces(&respelled).filter(|_| text.contains("${")) {
                warnings.push(Finding {
                    path: path.to_owned(),
                    message: format!(
                        "a default is not evaluated, so this stays the text ${{{inner}}}; pass the value in the \
                         input of the step that calls the plan, or of its entry in an agent's tools"
                    ),
                });
            }
        });
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn warns_of_an_expression_in_a_default_but_not_of_a_shell_variable() {
        let source = json!({
            "input": {"home": "${HOME}", "id": "${run.id}"},
            "plans": {"orders": {"input": {"user": "${input.user}", "limit": 5}}},
            "steps": [{"tool": "echo", "input": {"user": "${input.id}"}}],
        });
        let warnings = with_expressions(&source);
        let paths = Vec::from_iter(warnings.iter().map(|warning| &*warning.path));
        assert_eq!(paths, ["input.id", "plans.orders.input.user"]);
        assert!(warnings[1].message.contains("the text ${input.user};"));
    }
}
