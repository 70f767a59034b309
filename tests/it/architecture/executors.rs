//! Only the workflows' own modules ask which of a workflow's kinds a step is. All others ask its executor for a property.

use super::circles::Modules;
use super::run_machine::{modules_of, sample};

/// The methods that tell these kinds.
const METHODS: [&str; 4] = ["is_workflow", "is_code", "is_local", "is_proxied"];
/// How runs and steps are named where those are called. Tools and nodes have methods with the same names.
const RECEIVERS: [&str; 6] = ["run.", "step.", "definition.", "self.0.", "Run::", "Step::"];
/// The variants that tell them.
const VARIANTS: [&str; 5] = [
    "Executor::Workflow",
    "Executor::Function",
    "Executor::Local",
    "Executor::Proxied",
    "Driver::Workflow",
];
/// The modules of the core that may, with all below them: the workflows' own, the table of properties, and those that
/// dispatch on the driver.
const KNOW_WORKFLOWS: [&str; 5] = [
    "plan::driver",
    "plan::workflow",
    "run::graph::dynamic",
    "run::graph::executor",
    "run::workflow",
];

/// The modules that test for a kind. In the core, a call counts with any receiver.
fn tests_for_kinds(modules: &Modules, is_core: bool) -> Vec<String> {
    let receivers = RECEIVERS.into_iter().chain(is_core.then_some("."));
    let calls = receivers.flat_map(|receiver| METHODS.map(|method| format!("{receiver}{method}")));
    let tests = Vec::from_iter(calls.chain(VARIANTS.map(str::to_owned)));
    let asks = |text: &str| {
        let text = String::from_iter(text.split_whitespace());
        tests.iter().any(|test| text.contains(test))
    };
    let asking = modules.iter().filter(|(_, text)| asks(text));
    asking
        .map(|(path, _)| path.join("::"))
        .filter(|path| !(is_core && KNOW_WORKFLOWS.iter().any(|own| path.starts_with(own))))
        .collect()
}

#[test]
fn only_workflows_ask_for_their_kinds_of_step() {
    assert_eq!(
        tests_for_kinds(&modules_of("crates/core/src"), true),
        [""; 0]
    );
    for folder in [
        "actors/src",
        "crates/router/src",
        "crates/server/src",
        "src",
    ] {
        assert_eq!(
            tests_for_kinds(&modules_of(folder), false),
            [""; 0],
            "{folder}"
        );
    }
}

#[test]
fn each_test_for_a_kind_of_step_is_found() {
    let with = |text, is_core| {
        tests_for_kinds(
            &sample(&[("run::workflow::calls", text), ("run::fork", text)]),
            is_core,
        )
    };
    for test in [
        "self.is_proxied(step)",
        "self\n    .run\n    .is_code(step)",
        "definition.is_some_and(Step::is_local)",
        "self.executor(step) == Executor::Local",
        "matches!(driver, Driver::Workflow(_))",
    ] {
        assert_eq!(with(test, true), ["run::fork"], "{test}");
    }
    assert_eq!(with("self.executor(step).is_inline()", true), [""; 0]);
    assert_eq!(
        with("tool.is_workflow() || target.is_local()", false),
        [""; 0]
    );
    assert_eq!(
        with("run.is_workflow(step)", false),
        ["run::fork", "run::workflow::calls"]
    );
}
