//! The names that a workflow's signals may have. The signals of a plan have ids as their names, and those of a workflow any
//! text. A name that is no id is called *free*.

use crate::limits::SIGNAL_NAME_BYTES;
use crate::plan::check_id;

/// What the target of a wait for a signal has before the name.
pub(crate) const TARGET_PREFIX: &str = "signal:";

/// The name of the signal in the form of every wait for a free name.
pub(crate) const STAND_IN: &str = "_any_name";

/// Checks the name of a workflow's signal.
///
/// # Errors
/// What is wrong with it, for people.
pub fn check(name: &str) -> Result<(), String> {
    match name.len() {
        1..=SIGNAL_NAME_BYTES => Ok(()),
        bytes => Err(format!(
            "the name of a signal must have 1 to {SIGNAL_NAME_BYTES} bytes, and this one has {bytes}"
        )),
    }
}

/// Whether a workflow's signal may have this name, and that of a plan may not.
pub fn is_free(name: &str) -> bool {
    check(name).is_ok() && check_id("name", name).is_err()
}
