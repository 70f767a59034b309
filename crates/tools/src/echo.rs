//! The `echo` tool: returns its input. For trying plans, and for measuring Crane without a tool.

use std::time::Duration;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::tool::{ToolError, ToolSpec};
use futures_util::future::{BoxFuture, FutureExt, ready};
use serde_json::{Value, json};

/// The name plans use.
pub const NAME: &str = "echo";

/// The `echo` tool. Its output is its input, unchanged.
#[derive(Clone, Copy, Debug, Default)]
pub struct Echo;

impl Tool for Echo {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            timeout: Duration::from_secs(5),
            // A call returns at once, so the limit must never be the bottleneck.
            concurrency: 10_000,
            pure: true,
            ..ToolSpec::new(
                NAME,
                "Returns its input unchanged.",
                json!({
                    "type": "object",
                    "description": "Any object; it is returned as the output."
                }),
            )
        }
    }

    // The context is dropped here: the future holds only the input, and its box is the only
    // allocation.
    fn call(
        &self,
        input: Value,
        _context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        ready(Ok(input.into())).boxed()
    }
}
