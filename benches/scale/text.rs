//! The tool `text`: a service whose answers are texts of their own, as those of web sites and models are.

use std::sync::atomic::{AtomicU64, Ordering};

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::tool::{ToolError, ToolSpec};
use futures_util::future::{BoxFuture, FutureExt as _, ready};
use serde_json::{Value, json};

/// Returns a text of as many `bytes` as its input names, and another one at each call.
#[derive(Debug, Default)]
pub(crate) struct Text {
    calls: AtomicU64,
}

impl Tool for Text {
    fn spec(&self) -> ToolSpec {
        let schema = json!({ "type": "object", "required": ["bytes"] });
        ToolSpec::new("text", "Returns a text of so many bytes", schema)
    }

    fn call(
        &self,
        input: Value,
        _context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let bytes = input["bytes"].as_u64().unwrap_or_default();
        let text = text(self.calls.fetch_add(1, Ordering::Relaxed), bytes as usize);
        ready(Ok(json!({ "text": text }).into())).boxed()
    }
}

/// Digits that neither repeat nor compress well (xorshift64).
fn text(number: u64, bytes: usize) -> String {
    let mut random = (number + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let mut text = String::with_capacity(bytes + 16);
    while text.len() < bytes {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        text.push_str(&format!("{random:016x}"));
    }
    text.truncate(bytes);
    text
}
