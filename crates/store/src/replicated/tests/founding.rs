//! How clusters come about, and that there are never two.

use std::sync::Arc;

use super::kit::{Site, THREE, eventually, expect_run, join, open, voters, write_run};
use crate::embedded::tests::kit::{ModelRun, assert_holds, epoch, row_write, write, write_rows};
use crate::embedded::{self, EmbeddedStore, verify};
use crate::replicated::discovery::{Decision, decide};
use crate::replicated::links::Survey;
use crate::replicated::protocol::Hello;
use crate::{RunStore as _, Table};

/// Writes a run into the directory of a node that has no cluster.
async fn plain_run(site: &Site, node: &str, number: u64) -> ModelRun {
    let (store, mut run) = (
        EmbeddedStore::open(site.local(node)).unwrap(),
        ModelRun::new(number),
    );
    write(&store, run.next(epoch(&store).await, 10, false))
        .await
        .unwrap();
    run
}

#[tokio::test]
#[ignore = "slow"]
async fn the_node_with_runs_founds_and_the_others_copy_them() {
    let site = Site::small();
    let run = plain_run(&site, "c", 1).await;
    for store in &site.start_all(&THREE).await {
        expect_run(store, &run).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn one_node_grows_to_three_and_is_then_dispensable() {
    let site = Site::small();
    let old = plain_run(&site, "a", 1).await;
    let a = join(&site, "a", &[]).await;
    let new = write_run(&a, 2, 10).await;
    let (b, c) = tokio::join!(join(&site, "b", &["a"]), join(&site, "c", &["a"]));
    drop(a);
    let later = write_run(&b, 3, 10).await;
    for run in [old, new, later] {
        expect_run(&c, &run).await;
    }
    let error = EmbeddedStore::open(site.local("a"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("belongs to a node of a cluster"), "{error}");
}

#[tokio::test]
#[ignore = "slow"]
async fn refuses_a_node_with_runs_and_leaves_them_as_they_are() {
    let site = Site::small();
    let (_a, run) = (join(&site, "a", &[]).await, plain_run(&site, "b", 1).await);
    let error = open(site.options("b", &["a"]))
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("has runs of its own"), "{error}");
    let store = EmbeddedStore::open(site.local("b")).unwrap();
    assert_holds(store.load(run.run).await.unwrap(), &run);
}

#[tokio::test]
#[ignore = "slow"]
async fn keeps_the_rows_of_a_node_that_joins_in_a_backup() {
    let site = Site::small();
    let _a = join(&site, "a", &[]).await;
    write_rows(
        &EmbeddedStore::open(site.local("b")).unwrap(),
        row_write(1, None),
    )
    .await
    .unwrap();
    let (b, table) = (join(&site, "b", &["a"]).await, Table::shared("todo"));
    assert_eq!(b.row(&table, "row-1").await.unwrap(), None);
    let kept = EmbeddedStore::open(site.local("b/before-join")).unwrap();
    assert!(kept.row(&table, "row-1").await.unwrap().is_some());
}

#[tokio::test]
#[ignore = "slow"]
async fn an_empty_node_founds_nothing_while_a_seed_is_silent() {
    let site = Site::small();
    let reason = eventually("the reason", async || {
        (site.notices("waiting for c (") == 2).then_some(())
    });
    tokio::select! {
        _ = join(&site, "a", &THREE) => panic!("a has founded a cluster"),
        _ = join(&site, "b", &THREE) => panic!("b has founded a cluster"),
        () = reason => {}
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_wiped_first_seed_rejoins_the_cluster_that_calls_it() {
    let site = Site::small();
    let a = join(&site, "a", &["a"]).await;
    let (b, _c) = tokio::join!(join(&site, "b", &["a"]), join(&site, "c", &["a"]));
    drop(a);
    site.wipe("a");
    let run = write_run(&b, 1, 10).await;
    expect_run(&join(&site, "a", &["a"]).await, &run).await;
}

#[test]
fn nodes_with_different_seeds_do_not_both_found() {
    let hello = |node: &str, member, founders: &[u64]| Hello {
        node: node.to_owned(),
        member,
        founders: founders.to_vec(),
        ..Hello::default()
    };
    let survey = |other| Survey {
        hellos: vec![Arc::new(other)],
        silent: Vec::new(),
    };
    // b and c have each other as seeds, and a has b.
    assert_eq!(
        decide(&mut hello("b", 2, &[]), &survey(hello("c", 3, &[2, 3]))),
        Decision::Found(2)
    );
    let decision = decide(&mut hello("a", 1, &[]), &survey(hello("b", 2, &[2, 3])));
    assert!(matches!(decision, Decision::Wait(_)), "{decision:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_backup_founds_a_new_cluster() {
    let site = Site::small();
    let stores = site.start_all(&THREE).await;
    let run = write_run(&stores[0], 1, 10).await;
    stores[1].backup(site.dir("backup")).await.unwrap();
    assert!(stores[1].backup(site.dir("backup")).await.is_err());
    drop(stores);
    assert_eq!(verify(&site.dir("backup")).unwrap().findings, []);
    THREE.iter().for_each(|node| site.wipe(node));
    embedded::restore(&site.dir("backup"), &site.dir("b")).unwrap();
    let stores = site.start_all(&THREE).await;
    assert_eq!(voters(&stores[1]), THREE);
    let later = write_run(&stores[2], 2, 10).await;
    expect_run(&stores[0], &run).await;
    expect_run(&stores[0], &later).await;
}
