//! The negative control of the tests of clusters: a node that does not notice that its shards are
//! no longer its own. Without fences the checker must find what they are there to prevent, or it
//! proves nothing.
//!
//! It is asked for by a variable that is only looked at in builds with debug assertions, and no
//! build for use has any of it.

/// Whether it is asked for.
#[cfg(debug_assertions)]
#[allow(
    clippy::disallowed_methods,
    reason = "a switch for tests, not a setting of the program"
)]
pub(super) fn is_asked_for() -> bool {
    std::env::var_os("CRANE_TEST_UNFENCED").is_some_and(|value| value == "1")
}

/// Never.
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
