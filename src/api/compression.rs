//! Responses are compressed for clients that accept gzip. Event streams are not: each event has to leave at once.

use crane_core::limits;
use tower_http::CompressionLevel;
use tower_http::compression::predicate::{NotForContentType, SizeAbove};
use tower_http::compression::{CompressionLayer, Predicate};

/// The layer around all routes. It uses the fastest level, since it runs on the threads that execute runs.
pub(super) fn layer() -> CompressionLayer<impl Predicate + Send + Sync> {
    let is_worth_it = SizeAbove::new(limits::UNCOMPRESSED_BYTES + 1).and(NotForContentType::SSE);
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(is_worth_it)
}
