//! Budgets of labels: $50 a day, and a call reserves $10 and costs $4.

use crane_core::{Attempt, Round, StepIndex};
use crane_store::RowQuery;

use super::*;
use crate::models::ledger::TABLE;
use crate::tool::Origin;

const ACME: &[(&str, &str)] = &[("customer", "acme")];

impl Rig {
    /// A node whose clock stands still, since paused time runs ahead while the store's thread works.
    async fn on_day(store: &Arc<MemoryStore>, day: u32) -> Self {
        Self::on(
            store.clone(),
            Clock::new(move || START.after(day * 86_400 * SECOND)),
            |_| {},
        )
        .await
    }

    /// How many calls in a row are answered, up to 20.
    async fn answered(&self, labels: &[(&str, &str)]) -> usize {
        for answered in 0..20 {
            if let Err(failure) = self.call(asking("quick", false), labels).await.result {
                assert_eq!(
                    (failure.error.kind, failure.is_billed),
                    (ErrorKind::Budget, false)
                );
                return answered;
            }
        }
        20
    }
}

#[tokio::test]
async fn parallel_calls_of_two_nodes_spend_one_budget_and_no_more() {
    let store = Arc::new(MemoryStore::new());
    let (one, other) = (Rig::on_day(&store, 0).await, Rig::on_day(&store, 0).await);
    let parallel = async |rig: &Rig| -> usize {
        join_all((0..20).map(|_| rig.answered(ACME)))
            .await
            .iter()
            .sum()
    };
    let (here, there) = tokio::join!(parallel(&one), parallel(&other));
    assert_eq!(here + there, 11);
    assert_eq!(one.model.0.load(Ordering::SeqCst), here);
    assert_eq!(one.answered(&[("customer", "other")]).await, 11);
    assert_eq!(one.answered(&[]).await, 20);
}

#[tokio::test(start_paused = true)]
async fn a_call_takes_from_all_of_its_budgets_or_from_none() {
    let store = Arc::new(MemoryStore::new());
    let rig = Rig::on_day(&store, 0).await;
    assert_eq!(
        rig.answered(&[("customer", "other"), ("team", "red")])
            .await,
        11
    );
    assert_eq!(rig.answered(&[ACME[0], ("team", "red")]).await, 0);
    assert_eq!(rig.answered(ACME).await, 11);
}

#[tokio::test(start_paused = true)]
async fn broken_and_cancelled_calls_cost_and_refused_ones_do_not() {
    let store = Arc::new(MemoryStore::new());
    let rig = Rig::on_day(&store, 0).await;
    let sent = async {
        while rig.model.0.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        called = rig.call(asking("", false), ACME) => panic!("{called:?}"),
        () = sent => {}
    }
    // The last one meets the pause.
    for failure in ["disconnected", "permanent", "rate_limited", ""] {
        rig.call(asking(failure, true), ACME)
            .await
            .result
            .unwrap_err();
    }
    assert_eq!(Rig::on_day(&store, 0).await.answered(ACME).await, 6);
}

#[tokio::test(start_paused = true)]
async fn a_lost_reservation_counts_once_and_only_on_its_day() {
    let store = Arc::new(MemoryStore::new());
    let rig = Rig::on_day(&store, 0).await;
    let origin = Origin {
        run: rig.runtime.random_id(),
        step: crane_core::Address::new("a"),
        turn: None,
        index: StepIndex(0),
        round: Round(1),
        attempt: Attempt(1),
    };
    let labels = [("customer".to_owned(), "acme".to_owned())].into();
    for _ in 0..2 {
        let ledger = &rig.runtime.services().ledger;
        std::mem::forget(
            ledger
                .reserve(&asking("", false), Some(PRICE), &labels, Some(&origin))
                .await
                .unwrap(),
        );
    }
    let store = Arc::new(store.reopen());
    for (day, answered, rows) in [(0, 8, 2), (1, 11, 3), (3, 11, 1)] {
        let rig = Rig::on_day(&store, day).await;
        assert_eq!(rig.answered(ACME).await, answered);
        // Old days are removed in the background. The next write is durable behind that one.
        tokio::task::yield_now().await;
        rig.call(asking("quick", false), &[("team", "red")]).await;
        let stored = store.rows(RowQuery::shared(TABLE)).await.unwrap();
        assert_eq!(
            stored
                .iter()
                .filter(|row| !row.key.contains("/team="))
                .count(),
            rows
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_model_without_a_price_is_not_called_under_a_budget() {
    assert_eq!(
        Rig::with(|model| model.spec.price = None)
            .await
            .answered(ACME)
            .await,
        0
    );
}
