//! Sends the spans of runs to an OpenTelemetry collector: OTLP over HTTP, as Protocol Buffers.
//!
//! ```text
//!   durable events ── Span ──> Exporter: queue ──> conventions: names, attributes ──> otlp ──> Collector
//! ```
//!
//! Architecture Invariant: no run waits for the collector. Spans that do not fit into the queue are dropped.

mod collector;
mod conventions;
mod exporter;
pub mod otlp;
mod response;

pub use collector::Collector;
pub use conventions::SpanSource;
pub use exporter::{ExportOptions, Exporter};
