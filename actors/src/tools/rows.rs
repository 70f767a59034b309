//! Stores a tool's circuit breakers and throttles (pauses and exhausted quotas), so that they survive a restart. Each
//! endpoint of a tool has one versioned JSON row.
//!
//! In a cluster, each node has its own breakers. Only the owner of the tool's shard stores its breakers, and every node
//! starts from that stored state.

use std::collections::BTreeMap;

use crane_core::breaker::Snapshot;
use crane_core::{Json, RunId, ShardId};
use crane_store::tables::BREAKERS;
use crane_store::{Fence, RowWrite, Table, Write};
use serde::{Deserialize, Serialize};

use crate::admission::gate::LastError;
use crate::admission::gates::Endpoint;
use crate::admission::throttle::Throttle;

/// Version of the row.
const VERSION: u32 = 2;

#[derive(Serialize, Deserialize)]
struct Row {
    version: u32,
    breaker: Snapshot,
    last_error: Option<LastError>,
    /// Missing in the rows of earlier versions.
    #[serde(default)]
    throttle: Throttle,
}

/// The key of a breaker's row: the tool's name, followed by a space and the endpoint if there is one.
pub(crate) fn key(tool: &str, endpoint: &Endpoint) -> String {
    match endpoint {
        Some(endpoint) => format!("{tool} {endpoint}"),
        None => tool.to_owned(),
    }
}

/// The tool and the endpoint of such a name.
pub(crate) fn split(key: &str) -> (&str, Option<&str>) {
    match key.split_once(' ') {
        Some((tool, endpoint)) => (tool, Some(endpoint)),
        None => (key, None),
    }
}

/// The shard in whose table the breakers of a tool are.
pub(crate) fn shard(tool: &str) -> ShardId {
    RunId::from_key(BREAKERS, tool).shard()
}

/// The write that makes a breaker durable; `fence` is that of the tool's shard.
pub(crate) fn write(
    fence: Fence,
    tool: &str,
    endpoint: &Endpoint,
    breaker: Snapshot,
    last_error: Option<LastError>,
    throttle: Throttle,
) -> Write {
    let row = Row {
        version: VERSION,
        breaker,
        last_error,
        throttle,
    };
    let row =
        serde_json::to_value(&row).map_or_else(|_| Json::null(), |row| Json::from_value(&row));
    change(fence, tool, endpoint, Some(row))
}

/// The write that removes the row of an endpoint that is not called any more.
pub(crate) fn remove(fence: Fence, tool: &str, endpoint: &Endpoint) -> Write {
    change(fence, tool, endpoint, None)
}

fn change(fence: Fence, tool: &str, endpoint: &Endpoint, row: Option<Json>) -> Write {
    let rows = BTreeMap::from([(key(tool, endpoint), row)]);
    Write::Rows(RowWrite {
        fence: Some(fence),
        ..RowWrite::new(Table::of(fence.shard, BREAKERS), rows)
    })
}

/// The breaker of a row; `None` when the row was written by something else.
pub(crate) fn read(row: &Json) -> Option<(Snapshot, Option<LastError>, Throttle)> {
    let row: Row = serde_json::from_str(row.as_str()).ok()?;
    (row.version == VERSION).then_some((row.breaker, row.last_error, row.throttle))
}
