//! Lists and clears the *marks* of a rewound store, and lists the runs that they affect. A store is *rewound* if it
//! lost writes that it had acknowledged, as after the restore of a backup, and each rewind is recorded as a mark.

use std::sync::Arc;

use crane_core::run::Rewinds;
use crane_core::{RunId, limits};
use crane_store::Position;
use futures_util::{StreamExt as _, stream};
use tokio::time::Instant;

use super::{ReadError, Runtime};
use crate::jobs::rewinds::open_runs;

impl Runtime {
    /// The marks of the store. What another node has written appears within seconds.
    pub fn rewinds(&self) -> Arc<Rewinds> {
        self.services.rewinds.stored()
    }

    /// The open runs of all nodes that are rewound and not cleared, newest first, and where the next page begins. The
    /// search has a time limit, so any page may be short.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn rewound_runs(
        &self,
        before: Option<Position>,
        limit: usize,
    ) -> Result<(Vec<RunId>, Option<Position>), ReadError> {
        self.services.refresh_rewinds().await?;
        let marks = self.rewinds();
        let (marks, mut found, mut last) = (marks.as_ref(), Vec::new(), None);
        if marks.shown().is_none() {
            return Ok((found, None));
        }
        let (store, until) = (
            self.services.store.as_ref(),
            Instant::now() + limits::SEARCH_TIME,
        );
        let mut pages = crane_store::pages(before, limits::SEARCH_BATCH, |page| {
            store.list(open_runs(), page)
        });
        while let Some(page) = pages.next().await {
            let places =
                Vec::from_iter(page?.runs.into_iter().map(|(id, run)| (run.created_at, id)));
            let reads = stream::iter(places)
                .map(|place| async move { (place, self.is_rewound(place.1, marks).await) });
            let mut reads = reads.buffered(limits::PARALLEL_READS);
            while let Some((place, is_rewound)) = reads.next().await {
                let is_rewound = is_rewound?;
                if is_rewound && found.len() >= limit || last.is_some() && Instant::now() >= until {
                    return Ok((found, last));
                }
                found.extend(is_rewound.then_some(place.1));
                last = Some(place);
                // Reading a run from memory never yields, so let other tasks run.
                tokio::task::yield_now().await;
            }
        }
        Ok((found, None))
    }

    /// Whether a run is listed while a mark is shown. It may not have been woken for that mark yet.
    async fn is_rewound(&self, id: RunId, marks: &Rewinds) -> Result<bool, ReadError> {
        let run = match self.services.load(id).await.map_err(ReadError::from) {
            Err(error) if error.is_damage() => None,
            run => run?,
        };
        Ok(run.is_some_and(|run| {
            run.lags_rewinds(marks) || run.rewound().is_some_and(|it| !it.is_cleared)
        }))
    }

    /// Clears all marks. That is durable when this returns, and the runs of all nodes follow within seconds.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn clear_rewinds(&self) -> Result<(), ReadError> {
        let services = &self.services;
        crane_store::rewinds::clear(services.store.as_ref(), services.clock.now()).await?;
        Ok(services.refresh_rewinds().await?)
    }
}
