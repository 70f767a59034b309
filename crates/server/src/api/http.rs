//! What all routes share: reading requests, writing responses and errors, and the limits on both.

pub(super) mod answer;
pub(super) mod body;
pub(super) mod compression;
pub(super) mod error;
pub(super) mod fallback;
pub(super) mod key;
pub(super) mod measure;
pub(super) mod memory;
pub(super) mod nodes;
pub(super) mod outgoing;
pub(super) mod query;
pub(super) mod request_id;
pub(super) mod routing;
pub(super) mod time_limit;
pub(super) mod trace;
