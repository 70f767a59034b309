//! A rule asks the table in `run::state::kind` what holds for a run, and never which kind of run it is.

use std::path::Path;

use super::circles::{Modules, read};

/// What tells one kind of run from the others.
const TESTS: [&str; 5] = [
    "is_delivery(",
    "is_scorer(",
    "is_trial(",
    "is_evaluation(",
    "== RunKind::",
];
/// The modules that may do so: the table, those that define the marks in ids, and the one that reads an evaluation.
const OWN: [&str; 4] = [
    "run::state::kind",
    "notify",
    "evaluation",
    "runtime::evaluations",
];

fn asking(modules: &Modules, tests: &[&str]) -> Vec<String> {
    let asks = |text: &str| tests.iter().any(|test| text.contains(test));
    let found = modules.iter().filter(|(_, text)| asks(text));
    let paths = found.map(|(path, _)| path.join("::"));
    paths.filter(|path| !OWN.contains(&path.as_str())).collect()
}

#[test]
fn only_the_table_knows_the_kinds_of_run() {
    // The core has the replays themselves.
    let outside = [&TESTS[..], &["is_replay("]].concat();
    for (folder, tests) in [
        ("crates/core/src", &TESTS[..]),
        ("crates/store/src", &outside),
        ("actors/src", &outside),
        ("crates/router/src", &outside),
        ("crates/server/src", &outside),
        ("src", &TESTS),
    ] {
        let mut modules = Modules::new();
        read(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join(folder),
            &[],
            &mut modules,
        );
        assert_eq!(asking(&modules, tests), [""; 0], "{folder}");
        modules.insert(
            vec!["rule".to_owned()],
            "if run.id.is_scorer() {}".to_owned(),
        );
        assert_eq!(asking(&modules, tests), ["rule"]);
    }
}
