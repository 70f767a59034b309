//! What the tests of this crate share.

/// How many nodes a simulated cluster has: few show most of what many do. `.ci/run --long` asks for a hundred
/// with CRANE_SIMULATED_NODES.
#[allow(clippy::disallowed_methods, reason = "set by those who run the tests")]
pub(crate) fn simulated_nodes() -> usize {
    let asked = std::env::var("CRANE_SIMULATED_NODES").ok();
    asked.and_then(|text| text.parse().ok()).unwrap_or(20)
}
