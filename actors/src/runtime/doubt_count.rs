//! Counts all calls in doubt for a scrape that asks for that. The store's index only says which runs *may* have one, so a
//! count reads each of these runs. It goes on in the background, and a long one is repeated less often.

use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use crane_store::{Filter, pages};
use futures_util::TryStreamExt as _;
use tokio::time::Instant;

use super::{ReadError, Runtime};
use crate::node::scrape::SingleFlight;

/// The count of the calls in doubt that scrapes share.
#[derive(Debug, Default)]
pub(super) struct DoubtCount {
    counting: SingleFlight,
    /// The latest count, and until when it is not repeated.
    latest: Mutex<Option<(usize, Instant)>>,
}

impl DoubtCount {
    fn latest(&self) -> MutexGuard<'_, Option<(usize, Instant)>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Runtime {
    /// How many calls are in doubt in the whole store, also in ended runs. If counting fails or takes longer than
    /// [`limits::SCRAPE_WAIT`], this is the previous count, or `None` if there is none yet.
    #[doc(hidden)]
    pub async fn count_doubts(&self) -> Option<usize> {
        let runtime = self.clone();
        let recount = Box::pin(async move { runtime.recount_doubts_if_due().await });
        self.doubt_count.counting.run(recount).await;
        self.doubt_count.latest().map(|(count, _)| count)
    }

    async fn recount_doubts_if_due(&self) {
        let (began, latest) = (Instant::now(), *self.doubt_count.latest());
        if latest.is_some_and(|(_, due)| began < due) {
            return;
        }
        match self.read_doubt_count().await {
            Ok(Some(count)) => {
                let due = Instant::now() + began.elapsed() * limits::DOUBT_COUNT_PAUSE_FACTOR;
                *self.doubt_count.latest() = Some((count, due));
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "the calls in doubt were not counted"),
        }
    }

    /// `None` if the node began to stop meanwhile.
    async fn read_doubt_count(&self) -> Result<Option<usize>, ReadError> {
        let filter = Filter {
            in_doubt: true,
            skips_total: true,
            ..Filter::default()
        };
        let list = |page| self.services.store.list(filter.clone(), page);
        let (mut pages, mut count) = (pin!(pages(None, limits::BULK_PAGE, list)), 0);
        while let Some(listing) = pages.try_next().await? {
            if self.services.is_stopping() {
                return Ok(None);
            }
            let runs = listing.runs.into_iter().map(|(run, _)| run).collect();
            count += self.with_doubts(runs).await?.values().sum::<usize>();
        }
        Ok(Some(count))
    }
}
