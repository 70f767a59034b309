//! The large table on all members, and beside members of an older version.

use super::kit::{Site, THREE, eventually, expect_run, join, open, write_run};
use crate::conformance::{large_row, put_large};
use crate::embedded::{is_replicated, layout, lock};
use crate::replicated::ReplicatedStore;
use crate::replicated::protocol::Hello;
use crate::{Error, RunStore as _};

#[tokio::test]
#[ignore = "slow"]
async fn every_member_gets_it_by_the_log_or_by_a_copy() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    site.switch.isolate("c", true);
    let has_written = async || put_large(&stores[0], "early", Some("1")).await.ok();
    eventually("a write without c", has_written).await;
    let mut runs = Vec::new();
    for number in 0..8 {
        runs.push(write_run(&stores[0], number, 100_000).await);
    }
    site.switch.isolate("c", false);
    expect_run(&stores[2], &runs[7]).await;
    put_large(&stores[2], "late", Some("2")).await.unwrap();
    // As after a crash, with a journal that may lag behind the log.
    drop(stores.remove(1));
    stores.push(open(site.options("b", &THREE)).await.unwrap());
    stores.push(join(&site, "d", &THREE).await);
    for store in &stores {
        eventually("a majority", async || store.probe().await.ok()).await;
        assert_eq!(large_row(store, "early").await.as_deref(), Some("1"));
        assert_eq!(large_row(store, "late").await.as_deref(), Some("2"));
        let dir = site.dir(store.name().as_str());
        assert!(is_replicated(&dir) && layout::has_large_format(&dir));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn nothing_of_it_enters_the_log_while_a_member_would_stop_at_that() {
    let site = Site::small();
    let stores = site.start_all(&["a", "b"]).await;
    let a = &stores[0];
    for keeps in [false, true] {
        lock(&stores[1].shared.hello).keeps_additions = keeps;
        assert_eq!(a.keeps_additions().await.unwrap(), keeps);
        lock(&stores[1].shared.hello).feature_level = u16::from(keeps);
        let takes_causes = a.supports(crate::ClusterFeature::StatedCauses);
        assert_eq!(takes_causes.await.unwrap(), keeps);
    }
    lock(&stores[1].shared.hello).keeps_large_tables = false;
    assert!(!a.keeps_large_tables().await.unwrap());
    let refused = put_large(a, "a", Some("1")).await;
    assert!(matches!(refused, Err(Error::Unsuitable(why)) if why.contains("finish the upgrade")));
    assert!(!layout::has_large_format(&site.dir("a")));
    assert_eq!(a.shared.too_old(&Hello::default()), None);

    lock(&stores[1].shared.hello).keeps_large_tables = true;
    assert!(a.keeps_large_tables().await.unwrap());
    put_large(a, "a", Some("1")).await.unwrap();
    assert!(a.shared.too_old(&Hello::default()).is_some());
}

#[tokio::test]
#[ignore = "slow"]
async fn chunks_begin_when_every_member_is_known_to_read_them() {
    let site = Site::small();
    let stores = site.start_all(&THREE).await;
    lock(&stores[2].shared.hello).keeps_additions = false;
    assert!(!stores[0].begin_chunks().await.unwrap());
    site.switch.isolate("c", true);
    assert!(!stores[1].begin_chunks().await.unwrap());
    let has_drops = async |store: &ReplicatedStore| {
        let answer = store.supports(crate::ClusterFeature::Drops);
        answer.await.unwrap()
    };
    lock(&stores[1].shared.heard_levels).remove("c");
    assert!(!has_drops(&stores[1]).await, "it has never heard c");
    assert!(has_drops(&stores[0]).await, "it has heard c before");
    assert!(has_drops(&stores[1]).await, "a has heard all the others");
    assert_eq!(stores[0].shared.too_old(&Hello::default()), None);

    lock(&stores[2].shared.hello).keeps_additions = true;
    site.switch.isolate("c", false);
    let have_begun = async || stores[0].begin_chunks().await.unwrap().then_some(());
    eventually("chunks", have_begun).await;
    for store in &stores {
        eventually("a refusal", async || {
            store.shared.too_old(&Hello::default())
        })
        .await;
    }
}
