//! Appends a batch of events (a *turn*) that causes notifications, with the outbox pattern. It writes an outbox row
//! (`Mark`), appends the batch, creates the runs that deliver the notifications, and deletes the row. If something
//! fails once the row is written, the sweeper finds the row later.

use std::sync::Arc;

use crane_core::notify::{EVENT_LABEL, SUBSCRIPTION_LABEL};
use crane_core::run::view::{OpenQuestions, notices};
use crane_core::{Epoch, Record, Run, limits};
use crane_store::{Append, Error};
use futures_util::{StreamExt as _, stream};
use tokio::sync::oneshot;

use super::delivery::NewDelivery;
use super::mark::Mark;
use crate::support::background::background;
use crate::support::term::ShardTerm;
use crate::triggers::services::Services;

/// The deliveries that follow from one turn of a run.
#[derive(Debug)]
pub(crate) struct Outbox {
    mark: Mark,
    deliveries: Vec<NewDelivery>,
}

impl Outbox {
    /// The deliveries for the turn that added `records` to `run`; `None` if no subscription wants any.
    pub(crate) fn of(
        services: &Services,
        before: OpenQuestions,
        (run, records): (&Run, &[Record]),
        epoch: Epoch,
    ) -> Option<Box<Self>> {
        let notices = notices(before, run, records);
        if notices.is_empty() {
            return None;
        }
        let mark = Mark::of(run.id, records, epoch)?;
        let mut deliveries = Vec::new();
        let labels = &run.accepted.as_ref()?.labels;
        // A run inherits the labels of the run that started it. If that was a delivery, notifying the same subscription
        // could start runs without end.
        let cause = labels.get(EVENT_LABEL).and(labels.get(SUBSCRIPTION_LABEL));
        let covering = services.notifier.covering(labels).into_iter();
        for subscription in covering.filter(|one| Some(&one.name) != cause) {
            // The outbox row may be old, and a subscription gets no events from before it was created.
            if subscription.created_at > mark.at.after(limits::MARK_SKEW) {
                continue;
            }
            let wanted = notices.iter();
            let wanted =
                wanted.filter(|notice| subscription.types().any(|name| name == notice.type_name()));
            deliveries.extend(wanted.map(|notice| NewDelivery {
                id: notice.delivery_id(&subscription.name),
                message: notice.message(subscription.links),
                lineage: notice.lineage(&subscription.name),
                subscription: subscription.clone(),
            }));
        }
        (!deliveries.is_empty()).then(|| Box::new(Self { mark, deliveries }))
    }

    /// Creates the deliveries of a durable turn. Returns whether all of them exist.
    pub(super) async fn hand_over(self, services: &Services) -> bool {
        let run = self.mark.run;
        let created = stream::iter(self.deliveries).map(|delivery| async move {
            let error = match delivery.ensure(services).await {
                // A delivery that is gone was erased, and must not be created again.
                Err(error) if !error.is_gone => error,
                Ok(()) | Err(_) => return true,
            };
            let subscription = &delivery.subscription.name;
            match error.is_retryable {
                true => {
                    tracing::debug!(run_id = %run, subscription, %error, "a delivery cannot be created yet");
                }
                false => {
                    tracing::warn!(run_id = %run, subscription, %error, "a delivery was refused, will be tried again");
                }
            }
            false
        });
        let created = created.buffer_unordered(limits::PARALLEL_HANDOVERS);
        !created.collect::<Vec<bool>>().await.contains(&false)
    }
}

/// Keeps the sweeper away from an outbox row while a task handles it. When dropped, it wakes the sweeper unless the row
/// was deleted.
struct Claim {
    services: Arc<Services>,
    key: String,
    is_done: bool,
}

impl Drop for Claim {
    fn drop(&mut self) {
        let notifier = &self.services.notifier;
        notifier.handed().remove(&self.key);
        if !self.is_done {
            notifier.leftovers.notify_one();
        }
    }
}

/// Appends a batch of events, as [`Services::append`] does. If the batch's last turn has an outbox, the outbox row is
/// written first, and the append waits for that. The caller must then not append anything further before `then` is
/// called.
pub(crate) fn append(
    services: &Arc<Services>,
    term: &Arc<ShardTerm>,
    (append, outbox): (Append, Option<Box<Outbox>>),
    then: impl FnOnce(Result<(), Error>) + Send + 'static,
) {
    match outbox {
        None => services.append(term, append, then),
        Some(outbox) => {
            let (services, term) = (services.clone(), term.clone());
            background(append_marked(services, term, append, outbox, then));
        }
    }
}

/// Appends a batch whose last turn may have an outbox, as `append` does, and waits for the outcome.
pub(crate) async fn commit(
    services: &Arc<Services>,
    term: &Arc<ShardTerm>,
    batch: (Append, Option<Box<Outbox>>),
) -> Result<(), Error> {
    let (sender, written) = oneshot::channel();
    append(services, term, batch, move |result| {
        drop(sender.send(result))
    });
    let dropped = |_| Err(Error::Fatal("the write was dropped".into()));
    written.await.unwrap_or_else(dropped)
}

async fn append_marked(
    services: Arc<Services>,
    term: Arc<ShardTerm>,
    append: Append,
    outbox: Box<Outbox>,
    then: impl FnOnce(Result<(), Error>) + Send + 'static,
) {
    let (mark, store) = (outbox.mark, services.store.as_ref());
    services.notifier.handed().insert(mark.key());
    let mut claim = Claim {
        services: services.clone(),
        key: mark.key(),
        is_done: false,
    };
    if let Err(error) = mark.write(store, &term).await {
        return then(Err(error));
    }
    let (sender, appended) = oneshot::channel();
    services.append(&term, append, move |result| {
        let is_durable = result.is_ok();
        then(result);
        let _ = sender.send(is_durable);
    });
    let is_durable = appended.await.unwrap_or(false);
    let has_room = services.notifier.handed().len() <= limits::HANDED_TURNS;
    claim.is_done = is_durable
        && has_room
        && outbox.hand_over(&services).await
        && mark.delete(store, &term).await.is_ok();
}
