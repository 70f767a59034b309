//! The layout of `crane-core`, read from the text of its source: the features of `run` do not know each other, one file
//! names the kernel's calls to them, and only the agent's own modules ask whether a step is an agent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::bounds::in_name;
use super::circles::{Modules, imports, read};

/// The modules of `run` that all features may use.
const MACHINE: [&str; 4] = ["graph", "machine", "state", "values"];
/// The features that all other features may use.
const SHARED: [&str; 6] = [
    "approvals",
    "doubts",
    "effects",
    "replays",
    "rewinds",
    "threads",
];
/// The module of `run` that reads all features. Every other one is a feature.
const VIEW: &str = "view";

/// What tells an agent from other steps.
const AGENT_TESTS: [&str; 4] = ["is_agent", "agent_of", ".agent(", "Driver::Agent"];
/// The modules that may do so, with all below them: the agent's own, and those that dispatch on the driver.
const KNOW_AGENTS: [&str; 4] = [
    "plan::agent",
    "plan::driver",
    "run::agent",
    "run::graph::dynamic",
];

pub(super) fn modules_of(folder: &str) -> Modules {
    let mut modules = Modules::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    read(&root.join(folder), &[], &mut modules);
    modules
}

pub(super) fn core() -> Modules {
    modules_of("crates/core/src")
}

pub(super) fn sample(files: &[(&str, &str)]) -> Modules {
    let file = |(path, text): &(&str, &str)| {
        (
            path.split("::").map(str::to_owned).collect(),
            (*text).to_owned(),
        )
    };
    files.iter().map(file).collect()
}

/// The name with which a text begins.
pub(super) fn name(text: &str) -> &str {
    text.split(|letter| !in_name(letter))
        .next()
        .unwrap_or_default()
}

/// The line without its visibility.
fn bare(line: &str) -> &str {
    match line.strip_prefix("pub(") {
        Some(rest) => rest.split_once(") ").map_or(rest, |(_, rest)| rest),
        None => line.strip_prefix("pub ").unwrap_or(line),
    }
}

/// Each block of a formatted file that begins with `head`: the rest of that line, and the lines directly inside.
pub(super) fn blocks<'t>(text: &'t str, head: &str) -> Vec<(&'t str, Vec<&'t str>)> {
    let (mut found, mut lines) = (Vec::new(), text.lines());
    while let Some(line) = lines.next() {
        if let Some(rest) = bare(line)
            .strip_prefix(head)
            .filter(|_| line.ends_with('{'))
        {
            let inside = lines.by_ref().take_while(|line| *line != "}");
            found.push((
                rest,
                inside
                    .filter_map(|line| line.strip_prefix("    "))
                    .map(bare)
                    .collect(),
            ));
        }
    }
    found
}

/// The feature or view of `run` that a module belongs to.
pub(super) fn feature(path: &[String]) -> Option<&str> {
    let folder = path.get(1).filter(|_| path[0] == "run")?;
    Some(folder.as_str()).filter(|folder| !MACHINE.contains(folder))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| !in_name(letter))
        .filter(|word| !word.is_empty())
}

/// The methods that a file calls on a run.
pub(super) fn calls(text: &str) -> BTreeSet<&str> {
    let is_run = |before: &str| {
        matches!(
            before.trim_end().rsplit(|letter| !in_name(letter)).next(),
            Some("self" | "run")
        )
    };
    let dots = text
        .match_indices('.')
        .filter(|(at, _)| is_run(&text[..*at]));
    let called = dots
        .map(|(at, _)| &text[at + 1..])
        .filter(|rest| rest[name(rest).len()..].starts_with('('));
    let by_path = text.split("Run::").skip(1);
    called.chain(by_path).map(name).collect()
}

/// Each use of one feature by another: by an import, by a name that `run` exports, or by a method of `Run`. All features
/// add methods to that one type, and Rust cannot hide these from a sibling while it shows them to the machine.
fn couplings(modules: &Modules) -> Vec<String> {
    let (mut methods, mut types) = (BTreeMap::new(), BTreeMap::new());
    for (path, text) in modules {
        let Some(owner) = feature(path) else { continue };
        let lines = blocks(text, "impl Run ")
            .into_iter()
            .flat_map(|(_, lines)| lines);
        methods.extend(lines.filter_map(|line| Some((name(line.strip_prefix("fn ")?), owner))));
    }
    let root = modules
        .get(&vec!["run".to_owned()])
        .map_or("", String::as_str);
    for export in root
        .split("pub use ")
        .skip(1)
        .filter_map(|rest| rest.split(';').next())
    {
        let owner = name(export);
        let names = words(export)
            .filter(|word| word.starts_with(char::is_uppercase) && !MACHINE.contains(&owner));
        types.extend(names.map(|name| (name, owner)));
    }
    let mut found = BTreeSet::new();
    for (path, text) in modules {
        let Some(user) = feature(path).filter(|user| *user != VIEW) else {
            continue;
        };
        let imported = imports(path, text, modules);
        let imported = imported
            .iter()
            .filter_map(|path| Some(("a module", feature(path)?)));
        // Another type of the file may have a method of the same name.
        let called = calls(text)
            .into_iter()
            .filter(|call| !text.contains(&format!("fn {call}(")));
        let called = called.filter_map(|call| Some((call, *methods.get(call)?)));
        let named = words(text).filter_map(|word| Some((word, *types.get(word)?)));
        let foreign = imported
            .chain(called)
            .chain(named)
            .filter(|(_, owner)| *owner != user && !SHARED.contains(owner));
        found.extend(
            foreign.map(|(what, owner)| format!("{} uses {what} of {owner}", path.join("::"))),
        );
    }
    found.into_iter().collect()
}

fn tests_for_agents(modules: &Modules) -> Vec<String> {
    let asks = |text: &str| AGENT_TESTS.iter().any(|test| text.contains(test));
    let asking = modules
        .iter()
        .filter(|(_, text)| asks(text))
        .map(|(path, _)| path.join("::"));
    asking
        .filter(|path| !KNOW_AGENTS.iter().any(|own| path.starts_with(own)))
        .collect()
}

#[test]
fn features_do_not_use_each_other() {
    assert_eq!(couplings(&core()), [""; 0]);
}

#[test]
fn each_kind_of_coupling_is_found() {
    let with = |fork: &str| {
        couplings(&sample(&[
            ("run", "pub use undo::Counts;\npub use state::Step;"),
            (
                "run::undo",
                "impl Run {\n    pub(in crate::run) fn owe(&self) {\n    }\n}",
            ),
            (
                "run::state",
                "impl Run {\n    pub fn step(&self) {\n        self.owe()\n    }\n}",
            ),
            ("run::doubts", "pub struct Doubt;"),
            ("run::view", "use crate::run::undo::Counts;"),
            ("run::fork", fork),
        ]))
    };
    assert_eq!(
        with("use super::doubts::Doubt; use super::state::Step; self.step(); other.owe();"),
        [""; 0]
    );
    for (fork, what) in [
        ("use super::undo::Done;", "a module"),
        ("use crate::run::Counts;", "Counts"),
        ("self\n    .owe()", "owe"),
        ("self.run.owe()", "owe"),
    ] {
        assert_eq!(with(fork), [format!("run::fork uses {what} of undo")]);
    }
}

#[test]
fn only_the_agent_asks_whether_a_step_is_one() {
    for folder in ["crates/core/src", "actors/src", "crates/router/src", "src"] {
        assert_eq!(tests_for_agents(&modules_of(folder)), [""; 0], "{folder}");
    }
    let test = "run.is_agent(step)";
    let modules = sample(&[("run::agent::answer", test), ("run::fork", test)]);
    assert_eq!(tests_for_agents(&modules), ["run::fork"]);
}
