//! A switch that turns fencing off, as the negative control of the cluster tests. The node then does not notice that it
//! has lost its shards. The tests' checker must detect the faults that fences prevent, or else it proves nothing.
//!
//! The switch is the variable `CRANE_TEST_UNFENCED`. It is read only in builds with debug assertions, so no production
//! build has it.

/// Whether the environment turns fencing off.
#[cfg(debug_assertions)]
#[allow(
    clippy::disallowed_methods,
    reason = "a switch for tests, not a setting of the program"
)]
pub(super) fn is_asked_for() -> bool {
    std::env::var_os("CRANE_TEST_UNFENCED").is_some_and(|value| value == "1")
}

/// Without debug assertions, fencing is never turned off.
#[cfg(not(debug_assertions))]
pub(super) const fn is_asked_for() -> bool {
    false
}

/// Whether the store is to accept every write; logs an error if so.
#[cfg(debug_assertions)]
pub(super) fn for_store() -> bool {
    let is_unfenced = is_asked_for();
    if is_unfenced {
        tracing::error!("nothing is fenced: this is a test that is to fail");
    }
    is_unfenced
}
