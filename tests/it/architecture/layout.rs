//! The layout of all crates, read from the text of their source: only one crate tells systems apart, and the folders
//! of `crane-actors` are layers.

use super::circles::{Modules, imports};
use super::run_machine::{modules_of, sample};

/// The folders of `crane-actors`. Each may use those before it.
const LAYERS: &[&str] = &[
    "support",
    "ports",
    "admission",
    "observe",
    "tools",
    "tasks",
    "models",
    "mail",
    "triggers",
    "workers",
    "jobs",
    "step",
    "run",
    "shard",
    "node",
    "runtime",
    "codec",
    "compat",
];

/// Each use of a higher layer, as a sentence. The root of the crate is above all, so nothing is reached through it.
fn upward(modules: &Modules) -> Vec<String> {
    let height = |path: &[String]| {
        let is_own = |layer: &&str| path.first().is_some_and(|folder| folder == layer);
        LAYERS.iter().position(is_own).unwrap_or(LAYERS.len())
    };
    let mut found = Vec::new();
    for (path, text) in modules {
        let name = path.join("::");
        for import in imports(path, text, modules) {
            if height(&import) > height(path) {
                found.push(format!("{name} uses crate::{}", import.join("::")));
            }
            // The lower layer could call such a method without importing anything.
            let is_foreign = import.last().is_some_and(|last| last == "services")
                && height(&import) < height(path);
            if is_foreign && adds_methods(text) && !text.contains("struct Services ") {
                found.push(format!("{name} adds methods to {}", import.join("::")));
            }
        }
    }
    found
}

fn adds_methods(text: &str) -> bool {
    let is_inherent = |line: &str| line.starts_with("impl ") && !line.contains(" for ");
    text.lines()
        .any(|line| is_inherent(line) && line.ends_with("Services {"))
}

/// The modules that are compiled differently for some system.
fn asking_for_the_system(modules: &Modules) -> Vec<String> {
    let asks = |text: &String| {
        ["target_os", "target_vendor", "\"/proc/"]
            .iter()
            .any(|word| text.contains(word))
    };
    let asking = modules.iter().filter(|(_, text)| asks(text));
    asking.map(|(path, _)| path.join("::")).collect()
}

#[test]
fn only_one_crate_tells_systems_apart() {
    for source in super::product_sources() {
        let asking = asking_for_the_system(&modules_of(&source));
        let is_that_crate = source == "crates/system/src";
        assert_eq!(!asking.is_empty(), is_that_crate, "{source}: {asking:?}");
    }
}

#[test]
fn the_folders_of_the_actors_use_only_those_below() {
    let modules = modules_of("actors/src");
    assert_eq!(upward(&modules), [""; 0]);
    let folders = modules.keys().filter_map(|path| path.first());
    for folder in folders {
        assert!(
            LAYERS.contains(&folder.as_str()),
            "give {folder} its place in LAYERS"
        );
    }
}

#[test]
fn each_way_upward_is_found() {
    let with = |text: &str| {
        upward(&sample(&[
            ("tools", ""),
            ("tools::services", ""),
            ("step", ""),
            ("step::services", ""),
            ("jobs", text),
        ]))
    };
    assert_eq!(with("use crate::tools::services::Services;"), [""; 0]);
    for (text, finding) in [
        (
            "use crate::step::services::Services;",
            "jobs uses crate::step::services",
        ),
        ("use crate::Runtime;", "jobs uses crate::"),
        (
            "use crate::tools::services::Services;\nimpl Services {\n}",
            "jobs adds methods to tools::services",
        ),
    ] {
        assert_eq!(with(text), [finding]);
    }
}
