//! The commit that this program was built from, which its health, its metrics and `--version` show.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit. Only the first call has an effect.
pub fn set(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The commit that was [set]. Otherwise the value that `CRANE_COMMIT` had during the build, or `unknown`.
pub fn get() -> &'static str {
    let given = option_env!("CRANE_COMMIT").filter(|commit| !commit.is_empty());
    COMMIT.get().copied().or(given).unwrap_or("unknown")
}
