//! A holder keeps its place if a rewind has taken back the end that its actor has reported.

use crane_core::{RunId, ShardId, Timestamp};

use super::*;
use crate::tests::keys::open_runs;

/// Reports the ends of two holders that are open in the store, and returns how many holders are left. `choose` gets a
/// term that the store has fenced and the current one, and returns those of the two reports.
async fn holders_left(choose: impl FnOnce([Arc<ShardTerm>; 2]) -> [Arc<ShardTerm>; 2]) -> usize {
    let (runtime, runs) = open_runs().await;
    let parts = runtime.task_service().0;
    let (services, name) = (
        &parts.services,
        LineName::shared(RunId::from_key("line", "k")),
    );
    let next_term = async || {
        let fences = services.store.acquire(vec![ShardId(0)]).await.unwrap();
        Arc::new(ShardTerm::new(fences[0], None, Vec::new(), Timestamp(0)))
    };
    let terms = choose([next_term().await, next_term().await]);
    let mut keeper = LineKeeper::new(services, &parts.shards, &name);
    for (run, term) in runs.into_iter().zip(terms) {
        let mut line = Line::read(services, &name).await.unwrap();
        line.grant(run).await.unwrap();
        let is_open = false;
        keeper.local(|queue| {
            queue
                .unchecked
                .insert(run, Some(Reported { is_open, term }))
        });
    }
    let advanced = keeper.advance(false, true).await;
    assert!(matches!(advanced, Ok(false) | Err(Error::Fenced { .. })));
    Line::read(services, &name).await.unwrap().len()
}

#[tokio::test]
async fn an_end_frees_a_place_only_in_the_epoch_of_its_report() {
    assert_eq!(holders_left(|[_, new]| [new.clone(), new]).await, 0);
    assert_eq!(holders_left(|[old, _]| [old.clone(), old]).await, 2);
    assert_eq!(holders_left(|[old, new]| [old, new]).await, 2);
}

#[tokio::test]
async fn the_store_decides_once_the_term_of_a_report_is_over() {
    let left = holders_left(|[_, new]| {
        new.end();
        [new.clone(), new]
    });
    assert_eq!(left.await, 2);
}
