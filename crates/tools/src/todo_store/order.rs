//! Keeps todos in order of creation, even if the clock steps back or two share a microsecond.
//!
//! Each todo gets a sort key, its *place*: the time in microseconds, or the last place plus one if that is greater (a
//! hybrid logical clock: Kulkarni et al., "Logical Physical Clocks", 2014). So places only grow on one node, even
//! across restarts, and can be compared between nodes.

use std::collections::HashMap;

use crane_actors::tool::CallContext;
use crane_core::Timestamp;
use crane_core::tool::ToolError;
use tokio::sync::Mutex;

/// How far a place may be ahead of the clock and still serve as the time of creation, so that times
/// follow the order. A larger difference means that the clock was set back; then the clock counts.
const DRIFT_US: i64 = 1_000_000;

/// Assigns places.
#[derive(Debug, Default)]
pub(super) struct Order {
    /// The last place in each table whose stored todos were read.
    last: Mutex<HashMap<crane_store::Table, i64>>,
}

impl Order {
    /// The next place, and the time of creation that goes with it.
    pub(super) async fn next(&self, context: &CallContext) -> Result<(i64, Timestamp), ToolError> {
        let mut last = self.last.lock().await;
        let (table, now) = (super::table(context), context.now);
        let before = match last.get(&table) {
            Some(place) => *place,
            None => {
                let todos = super::all(context).await?;
                todos.iter().map(|todo| todo.order).max().unwrap_or(0)
            }
        };
        let place = now.0.max(before.saturating_add(1));
        last.insert(table, place);
        let drift = place.saturating_sub(now.0);
        let created_at = if drift <= DRIFT_US {
            Timestamp(place)
        } else {
            now
        };
        Ok((place, created_at))
    }
}
