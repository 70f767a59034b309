//! The layout of all crates, read from the text of their source: structs stay small, and few modules stand side by
//! side. The folders of `crane-actors` are layers.

use super::circles::{Modules, imports};
use super::run_machine::{MOST_FIELDS, MOST_MODULES, large_structs, modules_of, sample};
use super::{limit_of, sources};

/// Large structs of `crane-api-types`, whose public fields are released.
const RELEASED: [&str; 7] = [
    "ExecutedStep",
    "PlannedStep",
    "Run",
    "RunSteps",
    "RunSummary",
    "StepOutline",
    "Tool",
];

/// The crates with more top-level modules, and their number. These numbers may only fall: put a new module into a folder.
const CROWDED: &[(&str, usize)] = &[
    ("crates/api-types/src", 43),
    ("crates/client/src", 32),
    ("crates/core/src", 45),
    ("crates/router/src", 23),
    ("crates/server/src", 17),
    ("crates/store/src", 28),
];

/// The folders of `crane-actors`. Each may use those before it.
const LAYERS: [&str; 15] = [
    "support",
    "ports",
    "admission",
    "observe",
    "tools",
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
];

fn top_level(modules: &Modules) -> usize {
    modules.keys().filter(|path| path.len() == 1).count()
}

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
fn no_struct_has_too_many_fields() {
    for source in sources() {
        let is_released = |finding: &String| {
            let name = finding.split(' ').next().unwrap_or_default();
            source == "crates/api-types/src" && RELEASED.contains(&name)
        };
        let mut large = large_structs(&modules_of(&source));
        large.retain(|finding| !is_released(finding));
        assert_eq!(large, [""; 0], "{source}");
    }
}

#[test]
fn a_large_struct_is_found() {
    let with = |count| {
        let fields = "    #[serde(skip)]\n    pub(in crate::run) a: Vec<u8>,\n".repeat(count);
        let text = format!("pub(crate) struct A<'a> {{\n{fields}}}\n");
        large_structs(&sample(&[("a", &text)]))
    };
    assert_eq!(with(MOST_FIELDS), [""; 0]);
    assert_eq!(with(MOST_FIELDS + 1), ["A has 21 fields"]);
}

#[test]
fn a_crate_has_few_modules_side_by_side() {
    let finding = |source: &String| {
        let count = top_level(&modules_of(source));
        let most = limit_of(source, CROWDED, MOST_MODULES);
        (count > most).then(|| format!("{source} has {count} top-level modules, above {most}"))
    };
    assert_eq!(
        Vec::from_iter(sources().iter().filter_map(finding)),
        [""; 0]
    );
}

#[test]
fn only_top_level_modules_are_counted() {
    assert_eq!(top_level(&sample(&[("a", ""), ("a::b", ""), ("c", "")])), 2);
    assert_eq!(top_level(&modules_of("actors/src")), LAYERS.len());
    assert_eq!(limit_of("actors/src", CROWDED, MOST_MODULES), MOST_MODULES);
}

#[test]
fn the_folders_of_the_actors_use_only_those_below() {
    assert_eq!(upward(&modules_of("actors/src")), [""; 0]);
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
