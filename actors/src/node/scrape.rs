//! Updates the metrics that have to be read from the store. A scrape waits only briefly for them, since metrics matter
//! most when the store hangs. A *probe* is a request that tests whether the store responds.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use crane_store::Error;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::step::services::Services;
use crate::support::background::background;

/// The requests to the store that scrapes have started.
#[derive(Debug, Default)]
pub(crate) struct StoreScraper {
    probing: SingleFlight,
    counting: SingleFlight,
    /// When the first scrape after the last successful probe began.
    unanswered_since: Mutex<Option<Instant>>,
}

impl StoreScraper {
    /// Brings the gauges up to date, as far as the store responds in time. The others keep their values.
    pub(crate) async fn show(self: &Arc<Self>, services: &Arc<Services>) -> Result<(), Error> {
        self.unanswered_since().get_or_insert_with(Instant::now);
        let probe = self.probing.run(self.clone().probe(services.clone()));
        let (_, counted) = tokio::join!(probe, self.counting.run(count(services.clone())));
        let unavailable = self.unanswered_since().map(|since| since.elapsed());
        metrics::gauge!("crane_store_unavailable_seconds").set(unavailable.unwrap_or_default());
        counted.unwrap_or(Ok(()))
    }

    async fn probe(self: Arc<Self>, services: Arc<Services>) {
        if services.store.probe().await.is_ok() {
            self.note_answer();
        }
    }

    /// Notes that a probe has succeeded, which may also be that of a health check.
    pub(crate) fn note_answer(&self) {
        *self.unanswered_since() = None;
    }

    fn unanswered_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.unanswered_since
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

async fn count(services: Arc<Services>) -> Result<(), Error> {
    let (counts, metrics) = (services.store.counts().await?, &services.metrics);
    metrics.show_runs(|status| counts.get(&status).copied().unwrap_or(0));
    let waits = services.store.waits().await?;
    metrics.show_waits(&waits, services.clock.now());
    Ok(())
}

/// Allows one request at a time, so that requests do not pile up at a store that hangs.
#[derive(Debug, Default)]
pub(crate) struct SingleFlight(Arc<tokio::sync::Mutex<()>>);

impl SingleFlight {
    /// Returns `None` after [`limits::SCRAPE_WAIT`]. A request that has begun goes on, and serves the next scrape.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let answer = async {
            let guard = self.0.clone().lock_owned().await;
            let (sender, answer) = oneshot::channel();
            background(async move {
                let _ = sender.send(request.await);
                drop(guard);
            });
            answer.await.ok()
        };
        timeout(limits::SCRAPE_WAIT, answer).await.ok()?
    }
}
