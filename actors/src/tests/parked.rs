//! A parked run is handed out only while it must equal the stored one.

use crane_core::run::Command;
use crane_core::{Epoch, limits};
use crane_store::Fence;

use super::keys::with_key;
use super::threads::rig::until;
use super::*;
use crate::mail::parked::ParkedRuns;
use crate::support::term::ShardTerm;

/// An open run and an ended one.
async fn runs() -> (Run, Run) {
    let node = Node::start().await;
    let open = node.runtime.submit(request(one("block")), false).await;
    let ended = node.submit(one("echo")).await;
    (open.unwrap().run, node.ended(ended).await)
}

fn park(run: &Run, is_last: bool) -> (ParkedRuns, Arc<ShardTerm>) {
    let fence = Fence {
        shard: run.id.shard(),
        epoch: Epoch(1),
    };
    let term = Arc::new(ShardTerm::new(fence, None, Vec::new(), START));
    let parked = ParkedRuns::default();
    parked.park(run, &term, || is_last);
    (parked, term)
}

#[tokio::test]
async fn a_run_is_taken_once_and_only_from_its_last_actor_in_the_same_term() {
    let (open, ended) = runs().await;
    for run in [open, ended] {
        let take = |parked: &ParkedRuns| {
            parked
                .take_ended(run.id)
                .or_else(|| parked.take_open(run.id))
        };
        let (parked, _) = park(&run, true);
        assert!(take(&parked).is_some());
        assert!(take(&parked).is_none());
        assert!(take(&park(&run, false).0).is_none());
        let (parked, term) = park(&run, true);
        term.end();
        assert!(take(&parked).is_none());
    }
}

#[tokio::test]
async fn an_ended_run_is_kept_only_for_its_parent_and_not_for_long() {
    let (open, ended) = runs().await;
    assert!(park(&open, true).0.take_ended(open.id).is_none());
    let (parked, _) = park(&ended, true);
    assert!(parked.take_open(ended.id).is_none());
    // That next actor may reopen it.
    assert!(parked.take_ended(ended.id).is_none());

    let (parked, _) = park(&ended, true);
    tokio::time::pause();
    tokio::time::advance(limits::PASSIVATE_AFTER).await;
    assert!(parked.take_ended(ended.id).is_none());
}

#[tokio::test]
async fn a_queued_run_is_parked_only_if_it_is_new_and_its_actor_has_written() {
    let node = Node::start().await;
    let parts = node.runtime.task_service().0;
    node.submit(with_key("block", "k")).await;
    node.world.wait_begun().await;
    let id = node.submit(with_key("echo", "k")).await;
    let is_parked = async || {
        until(async || parts.services.terms.loads().values().sum::<u32>() == 1).await;
        parts.shards.parked.take_open(id).is_some()
    };
    assert!(is_parked().await);

    parts
        .shards
        .ask(id, Command::TimerFired)
        .await
        .unwrap()
        .unwrap();
    assert!(!is_parked().await, "this actor has only read it");

    node.runtime.cancel(id).await.unwrap();
    node.ended(id).await;
    let retried = node.runtime.retry(id, Box::default()).await.unwrap();
    assert!(retried.is_queued());
    assert!(!is_parked().await, "a later round may owe orders");
}
