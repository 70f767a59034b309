//! A breaker keeps the last error of its tool, which may quote a run's data and does not name the run. So after an
//! erasure, every node replaces the messages of all earlier errors.

use crane_store::tables::BREAKERS;
use crane_store::{Error, RowQuery, Write, commit};

use crate::jobs::services::Services;
use crate::support::lease::is_loss;
use crate::tools::rows;

const REPLACEMENT: &str = "the message was removed when runs were erased";

/// Replaces the error messages from before the latest erasure that this node knows of, in memory and in the rows of its
/// shards. Each erasure is handled once.
pub(crate) async fn clear_last_errors(services: &Services) -> Result<(), Error> {
    let Some(until) = services.erasures.unhandled() else {
        return Ok(());
    };
    for tool in services.tools.current().guarded() {
        tool.gates.replace_errors(until, REPLACEMENT);
    }
    let shards = services.fences().into_iter().map(|fence| fence.shard);
    let query = RowQuery::of(shards.collect(), BREAKERS);
    for row in services.store.rows(query).await? {
        let fence = row.shard.and_then(|shard| services.terms.fence(shard));
        let (Some(fence), Some((breaker, Some(mut error), throttle))) =
            (fence, rows::read(&row.value))
        else {
            continue;
        };
        if error.at > until || &*error.message == REPLACEMENT {
            continue;
        }
        error.message = REPLACEMENT.into();
        let (tool, endpoint) = rows::split(&row.key);
        let mut write = rows::write(
            fence,
            tool,
            &endpoint.map(Into::into),
            breaker,
            Some(error),
            throttle,
        );
        if let Write::Rows(write) = &mut write {
            write.expected.insert(row.key, Some(row.value));
        }
        match commit(services.store.as_ref(), write).await {
            Err(error) if is_loss(&error) || matches!(error, Error::RowChanged { .. }) => {}
            written => written?,
        }
    }
    services.erasures.note_handled(until);
    Ok(())
}
