//! Reading of tool inputs: a JSON value into a tool's own type, with errors that people can act on.
//!
//! The schema of a tool refuses most mistakes before the tool sees them; the checks here also
//! serve callers without a schema check, such as tests.

use crane_core::tool::ToolError;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads the input as a `T`.
///
/// # Errors
/// [`ErrorKind::InvalidInput`](crane_core::tool::ErrorKind::InvalidInput) when a field is missing,
/// unknown or of the wrong type.
pub(crate) fn read<T: DeserializeOwned>(input: Value) -> Result<T, ToolError> {
    serde_json::from_value(input)
        .map_err(|error| ToolError::invalid_input(format!("invalid input: {error}")))
}
