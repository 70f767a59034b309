//! A node survives most panics and only logs them, so a test could pass in spite of one. Each test that starts
//! a node checks its log with this module.

/// The tool `fail` panics when a plan asks for it.
const ON_PURPOSE: &str = "tools/src/fail.rs";

/// The lines of a log that report a panic: as JSON, as pretty text, or from before the log has started.
fn panics(log: &str) -> Vec<&str> {
    let is_panic = |line: &&str| {
        line.contains(r#""message":"panic""#)
            || line.contains(" panic reason=")
            || line.contains(" panicked at ")
    };
    let lines = log.lines().filter(is_panic);
    lines.filter(|line| !line.contains(ON_PURPOSE)).collect()
}

/// Fails the test if the log reports a panic, unless the test is failing already.
pub(crate) fn refuse(log: &str) {
    let found = panics(log);
    assert!(
        found.is_empty() || std::thread::panicking(),
        "the node has panicked:\n{}",
        found.join("\n")
    );
}

/// Fails the test if a log file reports a panic, unless the test is failing already. The file need not exist.
pub(crate) fn refuse_in(file: &std::path::Path) {
    refuse(&String::from_utf8_lossy(
        &std::fs::read(file).unwrap_or_default(),
    ));
}
