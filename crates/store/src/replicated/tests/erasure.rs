//! An erasure reaches all members, and each can be scrubbed while the others work.

use super::kit::{Site, THREE, eventually, expect_run, join, take_over, write_run};
use crate::embedded::tests::scrub::{marked_payload, marked_run, parts_with_marker};
use crate::embedded::{lock, verify};
use crate::replicated::{scrub, verify_log};
use crate::{RunStore as _, Write, commit};

#[tokio::test]
async fn no_member_has_a_byte_of_an_erased_run_after_its_scrub() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let mut kept = vec![write_run(&stores[0], 1, 100).await];
    let (mut run, fences) = (marked_run(2), take_over(&stores[0]).await);
    let epoch = fences[usize::from(run.run.shard().0)].epoch;
    let append = run.next_with(epoch, 100, Some(&marked_payload()), true);
    commit(&stores[0], Write::Append(append)).await.unwrap();
    stores[0].checkpoint().await.unwrap();
    stores[1].erase(vec![run.run]).await.unwrap();

    for (number, node) in (10..).zip(THREE) {
        let store = stores.remove(0);
        expect_run(&store, &kept[0]).await;
        assert_eq!(store.load(run.run).await.unwrap(), None);
        store.close().await.unwrap();
        drop(store);
        let dir = site.dir(node);
        assert!(parts_with_marker(&dir).iter().any(|part| part == "replica"));
        scrub(site.local(node)).unwrap();
        assert_eq!(parts_with_marker(&dir), [""; 0]);
        assert_eq!(verify(&dir).unwrap().findings, []);
        assert_eq!(verify_log(&dir).unwrap(), None);

        stores.push(join(&site, node, &THREE).await);
        kept.push(write_run(&stores[2], number, 100).await);
    }
    for store in &stores {
        for run in &kept {
            expect_run(store, run).await;
        }
        assert_eq!(store.load(run.run).await.unwrap(), None);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn nothing_is_erased_while_a_member_would_stop_at_the_command() {
    let site = Site::small();
    let stores = site.start_all(&["a", "b"]).await;
    let reachable = || {
        stores[0]
            .status()
            .members
            .iter()
            .filter(|m| m.is_reachable)
            .count()
    };
    eventually("both members", async || (reachable() == 2).then_some(())).await;
    lock(&stores[1].shared.hello).erases_runs = false;
    let error = stores[0].erase(vec![marked_run(1).run]).await.unwrap_err();
    assert!(
        error.to_string().contains("node b has a version"),
        "{error}"
    );
}
