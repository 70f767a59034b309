//! Budgets of labels: $50 a day, and a call reserves $10 and costs $4.

use crane_core::model::TieredPrice;
use crane_core::{Attempt, Round, RunStatus, StepIndex};
use crane_store::RowQuery;
use crane_store::tables::BUDGETS;

use super::*;
use crate::models::ledger::Ledger;
use crate::ports::tool::Origin;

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

    /// Such a node with so many requests a minute, whose steps reserve 10 tokens.
    async fn with_rate(store: &Arc<MemoryStore>, requests: u64) -> Self {
        let start = Instant::now();
        let clock = Clock::new(move || START.after(start.elapsed()));
        Self::on(store.clone(), clock, |model| {
            model.requests_per_minute = Some(requests);
            model.spec.max_output = Some(10);
        })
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
    let restarted = Rig::on_day(&store, 0).await;
    restarted.runtime.reset_model("m").unwrap();
    assert_eq!(restarted.answered(ACME).await, 6);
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
                .reserve(
                    &asking("", false),
                    Some(&TieredPrice::new(PRICE, &[])),
                    &labels,
                    Some(&origin),
                    crane_core::limits::MODEL_REQUEST_TIME,
                )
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
        let stored = store.rows(RowQuery::shared(BUDGETS)).await.unwrap();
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

#[tokio::test]
async fn a_call_uses_no_rate_while_it_waits_for_its_budget() {
    let rig = Rig::with_rate(&Arc::new(MemoryStore::new()), 6).await;
    let calls = join_all((0..6).map(|_| rig.call(asking("quick", false), ACME)));
    for called in tokio::time::timeout(55 * SECOND, calls).await.unwrap() {
        called.result.unwrap();
    }
}

#[tokio::test]
async fn a_queued_call_costs_nothing_when_its_node_ends() {
    for is_orderly in [false, true] {
        let store = Arc::new(MemoryStore::new());
        let rig = Rig::with_rate(&store, 1).await;
        rig.call(asking("quick", false), &[]).await.result.unwrap();
        let node = Node {
            runtime: rig.runtime,
            store,
            world: Arc::new(World::new()),
            limits: Limits::default(),
        };
        let input = json!({"model": "m", "instructions": "quick", "prompt": "?"});
        let step = json!({"id": "a", "tool": "llm", "input": input});
        let mut run = request(json!({"budget": {"model_calls": 1}, "steps": [step]}));
        run.labels.insert("customer".into(), "acme".into());
        let id = node.runtime.submit(run, false).await.unwrap().run.id;
        node.wait_for(id, |event| event.name() == "step_waiting")
            .await;
        if is_orderly {
            node.runtime.shutdown(30 * SECOND).await.unwrap();
        }
        let rig = Rig::with_rate(&Arc::new(node.store.reopen()), 100).await;
        let run = tokio::time::timeout(60 * SECOND, rig.runtime.ended(id)).await;
        let run = run.unwrap().unwrap().unwrap();
        assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
        assert_eq!(run.steps[0].attempt, Attempt(1));
        assert_eq!(rig.answered(ACME).await, 10);
    }
}

#[tokio::test]
async fn the_accounts_of_tenants_are_spread_from_a_new_day_on() {
    let store = Arc::new(MemoryStore::new());
    // How many reservations of $10 a new node makes on this day, up to three.
    let reserved = async |day: u32, tenant: Option<&str>, budgeted: &[&str]| {
        let budget = LabelBudget {
            usd_per_day: Usd::from_dollars(50.0),
            required: false,
        };
        let budgets = budgeted.iter().map(|label| ((*label).to_owned(), budget));
        let clock = Clock::new(move || START.after(day * 86_400 * SECOND));
        let ledger = Ledger::new(
            budgets.collect(),
            tenant.map(Into::into),
            store.clone(),
            clock,
        );
        let labels = [("customer", "acme"), ("team", "red")].map(|(k, v)| (k.into(), v.into()));
        let (call, labels, mut count) = (asking("", false), labels.into(), 0);
        for _ in 0..3 {
            let price = TieredPrice::new(PRICE, &[]);
            let made = ledger.reserve(&call, Some(&price), &labels, None, SECOND);
            count += made.await.unwrap().map_or(0, |made| {
                std::mem::forget(made);
                1
            });
        }
        count
    };
    let in_main_table = async |day: i64| {
        let day = START.0 / 86_400_000_000 + day;
        let accounts = RowQuery::page(BUDGETS, &format!("{day:06}/customer="), None, 10);
        store.rows(accounts).await.unwrap().len()
    };
    let tenants = Some("customer");
    assert_eq!(reserved(0, None, &["customer"]).await, 3);
    assert_eq!(reserved(0, tenants, &["customer"]).await, 2);
    assert_eq!(in_main_table(0).await, 1);

    assert_eq!(reserved(1, tenants, &["customer"]).await, 3);
    assert_eq!(reserved(1, tenants, &["customer", "team"]).await, 2);
    assert_eq!(in_main_table(1).await, 0);
    // The call that did not fit its tenant's budget has left the team's alone.
    assert_eq!(reserved(1, tenants, &["team"]).await, 3);
}
