//! Leases and fences: never two owners, and no writes while nothing happens.

use std::time::Duration;

use crane_core::{Generation, ShardId};

use super::kit::{Site, THREE, all_shards, eventually, extend, leader, take_over};
use crate::embedded::tests::kit::ModelRun;
use crate::leases::{Death, Leases as _};
use crate::replicated::command::Change;
use crate::replicated::ownership::Ownership;
use crate::{Error, RunStore as _};

#[tokio::test]
#[ignore = "slow"]
async fn an_isolated_leader_stops_before_its_shards_can_be_taken() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let old = stores.remove(leader(&stores).await);
    let (fences, mut run) = (take_over(&old).await, ModelRun::new(1));
    let owner = old.owner().unwrap();
    old.renew().await.unwrap();
    assert_eq!(stores[0].acquire(all_shards()).await.unwrap(), []);
    site.switch.isolate(old.name().as_str(), true);
    let expiring = async {
        let is_dead = async || {
            stores[0]
                .declare_dead(owner.generation, Death::Expired)
                .await
                .ok()
                .filter(|dead| *dead)
        };
        eventually("the end of the lease", is_dead).await;
        assert_eq!(old.lease_left(), Some(Duration::ZERO));
    };
    let renewed = tokio::join!(old.renew(), expiring).0;
    assert!(
        matches!(renewed, Err(Error::LeaseLost { .. })),
        "{renewed:?}"
    );
    assert_eq!(
        stores[0].acquire(all_shards()).await.unwrap().len(),
        fences.len()
    );
    site.switch.isolate(old.name().as_str(), false);
    eventually("a majority", async || old.probe().await.ok()).await;
    let late = extend(&old, &fences, &mut run, 10).await;
    assert!(matches!(late, Err(Error::Fenced { .. })), "{late:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lease_outlives_the_leader_and_renewals_write_nothing() {
    let site = Site::new(|_| {});
    let mut stores = site.start_all(&THREE).await;
    let old = stores.remove(leader(&stores).await);
    let owner = stores[0].join().await.unwrap();
    drop(old);
    stores[0].renew().await.unwrap();
    assert!(
        !stores[1]
            .declare_dead(owner.generation, Death::Expired)
            .await
            .unwrap()
    );
    let settled = async || {
        tokio::time::sleep(Duration::from_millis(300)).await;
        stores[0].status()
    };
    let before = settled().await;
    for _ in 0..20 {
        stores[0].renew().await.unwrap();
        stores[0].probe().await.unwrap();
        stores[1].table().await.unwrap();
    }
    let after = settled().await;
    // Each election writes one entry.
    assert!(
        after.applied - before.applied <= after.term - before.term,
        "{before:?} {after:?}"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn hands_shards_to_a_living_heir_only() {
    let site = Site::new(|_| {});
    let stores = site.start_all(&THREE).await;
    let (fences, heir) = (take_over(&stores[0]).await, stores[1].join().await.unwrap());
    assert_eq!(
        stores[0]
            .transfer(fences.clone(), Generation(99))
            .await
            .unwrap(),
        []
    );
    let given = stores[0]
        .transfer(fences[..2].to_vec(), heir.generation)
        .await
        .unwrap();
    assert_eq!(given[1].epoch, fences[1].epoch.next());
    assert_eq!(
        stores[0]
            .transfer(fences[..2].to_vec(), heir.generation)
            .await
            .unwrap(),
        []
    );
    stores[0].close().await.unwrap();
    let table = stores[2].table().await.unwrap();
    assert_eq!(
        (&table.shards[1].owner, &table.shards[2].owner),
        (&Some(heir), &None)
    );
    assert_eq!(table.leases.len(), 1);
}

#[test]
fn a_lease_that_an_earlier_leader_saw_expire_still_counts() {
    let mut ownership = Ownership::default();
    let join = Change::Join {
        node: "a".to_owned(),
        ttl_ms: 1,
    };
    ownership.apply(&Change::Reset { epoch: 1 }, 0, 1);
    let generation = ownership.apply(&join, 7, 1).joined.unwrap().0;
    ownership.apply(
        &Change::Acquire {
            by: generation,
            shards: vec![0, 0, 9_999],
        },
        7,
        1,
    );
    assert_eq!(ownership.epoch(ShardId(0)).0, 2);
    ownership.apply(
        &Change::DeclareDead {
            generation,
            term: Some(1),
        },
        8,
        2,
    );
    assert!(ownership.is_alive(generation));
    ownership.apply(&join, 7, 2);
    assert!(
        !ownership.is_alive(generation),
        "its member has started again"
    );
}
