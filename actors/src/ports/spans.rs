//! Where the spans of runs leave the runtime.

use crane_core::trace::Span;

/// Receives spans that have ended.
pub trait SpanSink: Send + Sync + 'static {
    /// Takes spans, or drops them. It must not block: the threads of the store call it.
    fn export(&self, spans: Vec<Span>);
}
