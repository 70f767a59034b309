//! Erases *latecomers*: runs that copy data from another run, and were being stored just as that source was erased.
//! Their submission normally erases them, and this is the fallback if it is cut short.

use std::sync::Arc;

use crane_core::{RunId, limits};

use crate::jobs::erasure::erase_latecomer;
use crate::step::services::Services;
use crate::support::background::background;

/// Erases `copy` in the background if `source` was erased. It waits for a failing store as long as the runtime lives.
pub(crate) fn check(services: &Arc<Services>, copy: RunId, source: RunId) {
    let services = Arc::downgrade(services);
    background(async move {
        while let Some(services) = services.upgrade() {
            match services.store.is_erased(source).await {
                Ok(false) => return,
                Ok(true) if erase_latecomer(&services, copy).await.is_ok() => return,
                _ => drop(services),
            }
            tokio::time::sleep(limits::STORE_PAUSE_MAX).await;
        }
    });
}
