//! Members that copy the files of another one.

use crane_core::NodeName;

use super::kit::{Site, THREE, eventually, expect_run, join, leader, open, write_run};
use crate::embedded::copy::files_in;
use crate::replicated::recover;

#[tokio::test]
#[ignore = "slow"]
async fn a_running_member_that_the_log_has_left_behind_copies() {
    let site = Site::small();
    let stores = site.start_all(&THREE).await;
    let copies = site.notices("the copy is complete");
    site.switch.isolate("c", true);
    let mut runs = Vec::new();
    for number in 0..12 {
        runs.push(write_run(&stores[0], number, 100_000).await);
    }
    site.switch.isolate("c", false);
    for run in &runs {
        expect_run(&stores[2], run).await;
    }
    assert!(site.notices("the copy is complete") > copies);
    expect_run(&stores[1], &write_run(&stores[2], 99, 10).await).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_is_removed_during_its_first_copy_stops() {
    let site = Site::small();
    let a = join(&site, "a", &[]).await;
    write_run(&a, 1, 100_000).await;
    let mut slow = site.options("b", &["a"]);
    slow.copy_rate = 100;
    let removing = async {
        eventually("the copy", async || {
            (site.notices("copying") > 0).then_some(())
        })
        .await;
        a.remove_member(&NodeName::new("b")).await.unwrap();
    };
    let error = tokio::join!(open(slow), removing)
        .0
        .unwrap_err()
        .to_string();
    assert!(error.contains("was removed"), "{error}");
    assert_eq!(a.status().members.len(), 1);
    let error = recover(site.local("b")).unwrap_err().to_string();
    assert!(error.contains("recover another node"), "{error}");
}

#[tokio::test]
#[ignore = "slow"]
async fn ends_a_copy_when_a_new_leader_has_the_entries() {
    let site = Site::small();
    let mut long_log = site.options("b", &THREE);
    long_log.log_bytes = 64 << 20;
    let (a, b, c) = tokio::join!(
        join(&site, "a", &THREE),
        open(long_log),
        join(&site, "c", &THREE)
    );
    let mut stores = vec![a, b.unwrap()];
    write_run(&c, 99, 10).await;
    drop(c);
    let mut runs = Vec::new();
    for number in 0..12 {
        runs.push(write_run(&stores[1], number, 100_000).await);
    }
    if leader(&stores).await != 0 {
        // A stall of the machine has caused an election, so nobody needs a copy.
        return;
    }
    // This copy would take hours.
    let mut slow = site.options("c", &THREE);
    slow.copy_rate = 100;
    let electing_b = async {
        // From then on the copy pauses, and does not notice the end of its sender.
        let first_file = async || files_in(&site.dir("c/incoming")).ok()?.pop();
        eventually("the first file", first_file).await;
        drop(stores.remove(0));
    };
    let c = tokio::join!(open(slow), electing_b).0.unwrap();
    for run in &runs {
        expect_run(&c, run).await;
    }
}
