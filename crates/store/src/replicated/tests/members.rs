//! Members that fail, fall behind, come and go.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use crane_core::NodeName;

use super::kit::{
    Site, THREE, eventually, expect_run, extend, join, leader, open, take_over, voters, write_run,
};
use crate::embedded::tests::kit::{ModelRun, assert_holds};
use crate::faults::{Faults, Order};
use crate::replicated::{inspect, recover};
use crate::{Error, Filter, Page, RunStore as _};

#[tokio::test]
#[ignore = "slow"]
async fn writes_in_progress_survive_the_death_of_the_leader() {
    let site = Site::new(|_| {});
    let mut stores = site.start_all(&THREE).await;
    let old = stores.remove(leader(&stores).await);
    let (fences, mut run) = (take_over(&stores[0]).await, ModelRun::new(1));
    let mut old = Some(old);
    for number in 0..20 {
        let killing = async { drop(old.take_if(|_| number == 10)) };
        tokio::join!(extend(&stores[0], &fences, &mut run, 10), killing)
            .0
            .unwrap();
    }
    expect_run(&stores[1], &run).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_read_sees_what_another_node_has_just_written() {
    let site = Site::new(|_| {});
    let stores = site.start_all(&THREE).await;
    let (fences, mut run) = (take_over(&stores[0]).await, ModelRun::new(1));
    for number in 0..200 {
        extend(&stores[0], &fences, &mut run, 10).await.unwrap();
        assert_holds(stores[1 + number % 2].load(run.run).await.unwrap(), &run);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn does_not_start_in_the_middle_of_a_recovery() {
    let site = Site::small();
    let stores = site.start_all(&THREE).await;
    let run = write_run(&stores[0], 1, 10).await;
    drop(stores);
    // The start has the first sync, and the recovery the second.
    let (mut failing, syncs) = (site.local("a"), AtomicU32::new(0));
    failing.faults = Faults::new(move |point| match point {
        "journal.synced" if syncs.fetch_add(1, Ordering::SeqCst) == 1 => Order::Error,
        _ => Order::Continue,
    });
    recover(failing).unwrap_err();
    let error = open(site.options("a", &THREE))
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("was interrupted"), "{error}");
    recover(site.local("a")).unwrap();
    expect_run(&join(&site, "a", &THREE).await, &run).await;
}

#[tokio::test]
async fn refuses_a_log_without_its_count_of_starts() {
    let site = Site::small();
    drop(site.start_all(&THREE).await);
    std::fs::remove_file(site.dir("a/replica/node")).unwrap();
    let error = open(site.options("a", &THREE))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("replica/node is missing or damaged"),
        "{error}"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn refuses_a_log_that_has_lost_its_end() {
    let site = Site::small();
    let stores = site.start_all(&THREE).await;
    // This node has copied its store, and has caught up since.
    let run = write_run(&stores[1], 1, 10).await;
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let files = fs::read_dir(site.dir("b/replica"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let earlier = Vec::from_iter(
        files
            .filter(is_log)
            .map(|path| (fs::read(&path).unwrap(), path)),
    );
    let last = write_run(&stores[1], 2, 10).await;
    stores[1].close().await.unwrap();
    drop(stores);
    for (bytes, path) in earlier {
        fs::write(path, bytes).unwrap();
    }

    let error = open(site.options("b", &THREE))
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains(": it ends at entry"), "{error}");
    recover(site.local("b")).unwrap();
    let b = join(&site, "b", &THREE).await;
    expect_run(&b, &run).await;
    expect_run(&b, &last).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_empty_disk_replaces_its_member_unless_that_lives() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let run = write_run(&stores[0], 1, 10).await;
    let mut namesake = site.options("d", &THREE);
    namesake.node = NodeName::new("c");
    let error = open(namesake).await.unwrap_err().to_string();
    assert!(error.contains("a node called c is a member"), "{error}");
    drop(stores.pop());
    site.wipe("c");
    let c = join(&site, "c", &THREE).await;
    assert_eq!(
        (voters(&c), c.status().members.len()),
        (THREE.map(String::from).to_vec(), 3)
    );
    expect_run(&c, &run).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn removes_the_leader_which_then_stops() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let old = stores.remove(leader(&stores).await);
    stores[0].remove_member(old.name()).await.unwrap();
    assert!(old.failed().await.contains("was removed"));
    eventually("two voters", async || {
        (voters(&stores[0]).len() == 2).then_some(())
    })
    .await;
    let error = stores[0]
        .remove_member(old.name())
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("unknown member"), "{error}");
    write_run(&stores[1], 1, 10).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn refuses_a_removal_that_would_cost_the_majority() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    drop(stores.pop());
    let error = stores[0]
        .remove_member(stores[1].name())
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("not a majority"), "{error}");
    stores[0].remove_member(&NodeName::new("c")).await.unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn invites_a_node_whose_seeds_do_not_respond() {
    let site = Site::small();
    let a = join(&site, "a", &[]).await;
    assert!(
        a.add_member("b")
            .await
            .unwrap_err()
            .to_string()
            .contains("cannot reach")
    );
    let options = site.options("b", &["nobody"]);
    let (b, added) = tokio::join!(open(options), a.add_member("b"));
    assert_eq!(added.unwrap(), *b.unwrap().name());
}

#[tokio::test]
#[ignore = "slow"]
async fn without_a_majority_reads_continue_and_recovery_leads_out() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let (fences, mut run) = (take_over(&stores[0]).await, ModelRun::new(1));
    extend(&stores[0], &fences, &mut run, 10).await.unwrap();
    stores.truncate(1);
    let refused = extend(&stores[0], &fences, &mut ModelRun::new(2), 10).await;
    assert!(
        matches!(refused, Err(Error::LeaseLost { .. })),
        "{refused:?}"
    );
    assert!(matches!(stores[0].refusing(), Some(Error::Unavailable(_))));
    assert_holds(stores[0].load(run.run).await.unwrap(), &run);
    assert_eq!(
        stores[0]
            .list(Filter::default(), Page::new(0, 9))
            .await
            .unwrap()
            .total,
        1
    );
    assert!(matches!(inspect(site.local("a")), Err(Error::InUse { .. })));
    drop(stores);

    assert_eq!(recover(site.local("a")).unwrap().members.len(), 3);
    site.wipe("b");
    let (a, b) = tokio::join!(join(&site, "a", &THREE), join(&site, "b", &THREE));
    expect_run(&b, &run).await;
    assert!(take_over(&a).await[0].epoch.0 > fences[0].epoch.0 + (1 << 32));
    tokio::select! {
        _ = join(&site, "c", &THREE) => panic!("a member of the old cluster has joined"),
        () = eventually("advice", async || (site.notices("another cluster") > 0).then_some(())) => {}
    }
}
