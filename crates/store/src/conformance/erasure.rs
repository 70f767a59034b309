//! Conformance tests for erasure. An ended run is removed with all its data, and a tombstone (*mark*) blocks its id for
//! as long as retention keeps runs. That data includes its *receipts*, the idempotency keys and results of the row
//! writes made for it. `Session::tell` stores a sample run's new events.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::event::Labels;
use crane_core::{Json, RunId, RunStatus, Timestamp};

use super::sample::SampleRun;
use super::{Open, Retire, Session, file_content, sample_payload, upload_file};
use crate::files;
use crate::lineage::{child_labels, fork_label};
use crate::{Error, Filter, LabelQuery, Page, Receipt, RowWrite, Table, Write, commit};

impl Session {
    async fn erase(&self, runs: &[&SampleRun]) {
        let ids = runs.iter().map(|sample| sample.run).collect();
        self.store.erase(ids).await.expect("the runs are erased");
    }

    /// Tries to create the sample run with this number again.
    async fn create_again(&self, number: u64) -> Result<(), Error> {
        let mut again = SampleRun::plain(number);
        self.write(again.next_batch(self.epoch(again.run))).await
    }

    async fn labeled(&self, query: LabelQuery) -> BTreeMap<RunId, Option<RunId>> {
        let found = self.store.labeled(query).await.expect("runs are found");
        found.iter().map(|run| (run.run, run.parent)).collect()
    }
}

/// Erasing removes an ended run with its receipts and payloads, wherever it is stored. Other runs keep theirs.
pub async fn an_erased_run_is_gone_for_good(open: &Open) {
    let mut session = Session::start(open).await;
    let (own, shared) = (sample_payload(1, 2_000), sample_payload(2, 2_000));
    let [mut old, mut slept, mut fresh, mut kept, mut busy] = [1, 2, 3, 4, 5].map(SampleRun::plain);
    old.start().step_with(&own).step_with(&shared);
    session.tell(old.end(RunStatus::Failed)).await;
    session.tell(slept.start().wait()).await;
    session.tell(busy.start()).await;
    session.store.checkpoint().await.expect("a checkpoint");
    session.tell(slept.end(RunStatus::Cancelled)).await;
    session.tell(fresh.start().end(RunStatus::Completed)).await;
    kept.start().step_with(&shared);
    session.tell(kept.end(RunStatus::Completed)).await;
    let table = Table::shared("todo");
    let receipt = Receipt {
        key: "key".to_owned(),
        run: Some(old.run),
        result: Json::null(),
    };
    let write = RowWrite {
        receipt: Some(receipt),
        ..RowWrite::new(table.clone(), BTreeMap::new())
    };
    let written = commit(&*session.store, Write::Rows(write)).await;
    written.expect("the receipt is durable");

    session.erase(&[&old, &slept, &fresh, &busy]).await;
    for _ in 0..2 {
        for (number, gone) in [(1, &old), (2, &slept), (3, &fresh)] {
            assert_eq!(session.load(gone.run).await, None);
            let again = session.create_again(number).await;
            assert!(matches!(again, Err(Error::Erased(_))), "{again:?}");
            assert!(matches!(session.store.is_erased(gone.run).await, Ok(true)));
        }
        assert!(matches!(session.store.is_erased(busy.run).await, Ok(false)));
        let listing = session.store.list(Filter::default(), Page::new(0, 9)).await;
        assert_eq!(listing.expect("a list").total, 2);
        session.expect(&kept).await;
        session.expect(&busy).await;
        assert!(!session.has(&own).await && session.has(&shared).await);
        let receipt = session.store.receipt(&table, "key").await;
        assert_eq!(receipt.expect("it is read"), None);
        session = session.restart(open).await;
    }
    let epoch = session.epoch(old.run);
    let reopening = old.reopen().next_batch(epoch);
    assert!(session.write(reopening).await.is_err());
}

/// When an erasure races with an append that reopens the run, exactly one of them takes effect.
pub async fn a_run_is_either_reopened_or_erased(open: &Open) {
    let session = Session::start(open).await;
    let mut runs = Vec::from_iter((1..=12).map(SampleRun::plain));
    for run in &mut runs {
        session.tell(run.start().end(RunStatus::Failed)).await;
    }
    session.store.checkpoint().await.expect("a checkpoint");
    for run in &mut runs {
        let epoch = session.epoch(run.run);
        let reopening = run.reopen().next_batch(epoch);
        let erased = [&*run];
        match tokio::join!(session.write(reopening), session.erase(&erased)).0 {
            Ok(()) => session.expect(run).await,
            Err(_) => assert_eq!(session.load(run.run).await, None),
        }
    }
}

/// The id of an erased run is free again after retention.
pub async fn the_mark_of_an_erased_run_is_retired(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    let mut run = SampleRun::plain(1);
    session.tell(run.start().end(RunStatus::Completed)).await;
    session.store.checkpoint().await.expect("a checkpoint");
    session.erase(&[&run]).await;
    session.store.checkpoint().await.expect("a checkpoint");
    assert!(session.create_again(1).await.is_err());
    retire(session.store.clone()).await;
    let mut again = SampleRun::plain(1);
    session.tell(&mut again).await;
    session = session.restart(open).await;
    session.expect(&again).await;
}

/// Children and forks are found from their runs, and any runs by a label.
pub async fn runs_are_found_by_any_of_their_labels(open: &Open) {
    let session = Session::start(open).await;
    // The current time on the test clock. Retention would remove an older run as soon as it ended.
    let now = Timestamp(1_700_000_000_000_000);
    let with = |number, labels: Labels| SampleRun::new(number, now, labels);
    let acme = ("customer".to_owned(), "acme".to_owned());
    let mut root = with(1, Labels::from([acme.clone()]));
    let mut child = with(2, child_labels(root.run).into());
    let mut fork = with(3, Labels::from([fork_label(root.run), acme.clone()]));
    session.tell(root.start().end(RunStatus::Failed)).await;
    session.tell(&mut child).await;
    session.tell(&mut fork).await;
    session.store.checkpoint().await.expect("a checkpoint");

    let derived = session.labeled(LabelQuery::derived_from(&[child.run, root.run]));
    let expected = [(child.run, Some(root.run)), (fork.run, None)];
    assert_eq!(derived.await, expected.into());
    let query = |is_unfinished, limit| LabelQuery {
        labels: vec![acme.clone()],
        is_unfinished,
        limit,
    };
    assert_eq!(session.labeled(query(false, 9)).await.len(), 2);
    assert_eq!(session.labeled(query(false, 1)).await.len(), 1);
    let unfinished = session.labeled(query(true, 9)).await;
    assert_eq!(unfinished, [(fork.run, None)].into());
}

/// The files of an erased run go at once, unless another run names them.
pub async fn a_file_is_erased_with_its_last_run(open: &Open) {
    let session = Session::start(open).await;
    let store = &*session.store;
    let own = upload_file(&session.store, b"own").await;
    let shared = upload_file(&session.store, b"shared").await;
    let [mut run, mut other] = [1, 2].map(SampleRun::plain);
    let value = |file: &files::FileRecord| file.reference().to_value().to_string();
    run.start().step(&value(&own)).step(&value(&shared));
    session.tell_naming(run.end(RunStatus::Completed)).await;
    session
        .tell_naming(other.start().step(&value(&shared)))
        .await;

    let named = store.files().named_by(vec![run.run]).await;
    files::condemn(store, &named.expect("files are found"))
        .await
        .expect("they are marked");
    session.erase(&[&run]).await;
    let condemned = files::condemned(store).await.expect("they are found again");
    assert_eq!(condemned.len(), 2);
    let removed = files::remove_unnamed(store, &condemned, &BTreeSet::new()).await;
    assert_eq!(removed.expect("files are removed"), 1);
    assert!(!session.has_file(&own).await);
    assert_eq!(
        file_content(store, shared.id).await,
        Some(b"shared".to_vec())
    );
    assert_eq!(files::condemned(store).await.expect("a look"), []);
}
