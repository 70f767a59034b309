//! `run/machine/hooks.rs` names exactly the calls with which the kernel lets a feature decide, or change the run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::bounds::in_name;
use super::circles::Modules;
use super::run_machine::{blocks, calls, core, feature, name, sample};

const HOOKS: &str = "crates/core/src/run/machine/hooks.rs";

fn hook(file: &str, feature: &str, function: &str) -> String {
    format!("{file} calls {function} of {feature}")
}

/// The methods of `Run` that take a context or change the run, each with its feature.
fn acting_methods(modules: &Modules) -> BTreeMap<String, &str> {
    let mut methods = BTreeMap::new();
    for (path, text) in modules {
        let Some(owner) = feature(path) else { continue };
        for (_, lines) in blocks(text, "impl Run ") {
            for method in format!("\n{}", lines.join("\n")).split("\nfn ").skip(1) {
                let signature = method.split('{').next().unwrap_or_default();
                if signature.contains("Context") || signature.contains("&mut self") {
                    methods.insert(name(method).to_owned(), owner);
                }
            }
        }
    }
    methods
}

/// The free functions of a feature that a file calls by their paths.
fn functions_called<'t>(text: &'t str, feature: &str) -> Vec<&'t str> {
    let prefix = format!("{feature}::");
    let mut found = Vec::new();
    for (at, _) in text.match_indices(&prefix) {
        let rest = &text[at + prefix.len()..];
        let function = name(rest);
        let is_whole_path = !text[..at].ends_with(|letter| in_name(letter) || letter == ':');
        if is_whole_path && rest[function.len()..].starts_with("(self") {
            found.push(function);
        }
    }
    found
}

fn made(modules: &Modules) -> BTreeSet<String> {
    let methods = acting_methods(modules);
    let features = BTreeSet::from_iter(modules.keys().filter_map(|path| feature(path)));
    let mut found = BTreeSet::new();
    for (path, text) in modules {
        if path.len() < 2 || path[0] != "run" || feature(path).is_some() {
            continue;
        }
        let file = format!("{}.rs", path[1..].join("/"));
        for method in calls(text) {
            // Another type of the file may have a method of the same name.
            let is_own = text.contains(&format!("fn {method}("));
            if let Some(owner) = methods.get(method).filter(|_| !is_own) {
                found.insert(hook(&file, owner, method));
            }
        }
        // A call may be broken behind its parenthesis.
        let joined = Vec::from_iter(text.split('(').map(str::trim_start)).join("(");
        for owner in &features {
            let functions = functions_called(&joined, owner).into_iter();
            found.extend(functions.map(|function| hook(&file, owner, function)));
        }
    }
    found
}

/// A heading names a file, and each item below it a feature and its functions.
fn named(comment: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for section in comment.split("//! # `").skip(1) {
        let file = section.split('`').next().unwrap_or_default();
        for item in section.split("//! * ").skip(1) {
            let item = item.split("\n\n").next().unwrap_or_default();
            let functions = item.split('`').skip(1).step_by(2);
            found.extend(functions.map(|function| hook(file, name(item), function)));
        }
    }
    found
}

#[test]
fn one_file_names_the_calls_of_the_kernel_to_features() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(HOOKS);
    let named = named(&std::fs::read_to_string(file).unwrap());
    let made = made(&core());
    let unnamed = Vec::from_iter(made.difference(&named));
    assert!(unnamed.is_empty(), "name these in {HOOKS}: {unnamed:#?}");
    let gone = Vec::from_iter(named.difference(&made));
    assert!(gone.is_empty(), "remove these from {HOOKS}: {gone:#?}");
}

#[test]
fn calls_that_act_are_found_and_questions_are_not() {
    let undo = "impl Run {\n    fn is_owed(&self) -> bool {\n    }\n    fn owe(&mut self) {\n    }\n    \
                fn undo(\n        &self,\n        cx: &mut Context,\n    ) {\n    }\n}";
    let turn = "self.is_owed(); self.owe(); self.undo(cx); undo::begin(\n    self,\n);";
    let modules = sample(&[("run::undo", undo), ("run::machine::turn", turn)]);
    let comment = "//! # `machine/turn.rs`\n//! * undo: `begin`, `owe`,\n//!   `undo`\n";
    assert_eq!(named(comment).len(), 3);
    assert_eq!(made(&modules), named(comment));
}
