//! Negative controls: the suite must turn red for a store that breaks a rule.
//!
//! Each control wraps the memory store in one that breaks one rule and requires that a property
//! panics.

#![allow(clippy::unwrap_used)]

use std::panic::AssertUnwindSafe;
use std::sync::Mutex;

use futures_core::stream::BoxStream;
use futures_util::{FutureExt, future};

use super::*;
use crate::double::Double;
use crate::memory::MemoryStore;
use crate::{Ack, Filter, Listing, Page, Unfinished};

/// The rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    Nothing,
    /// Every write carries the newest epoch.
    Fences,
    /// A conflict is taken for a repeat.
    Conflicts,
    /// Every write of rows is a new one.
    Receipts,
    /// Rows are changed although they are not as expected.
    Expected,
    /// A reopened store is empty.
    Memory,
    /// Lists ignore the offset.
    Paging,
    /// Lists ignore what runs wait for.
    Waits,
    /// The newest unfinished runs come first.
    Restore,
    /// Every write is acknowledged, also after the end.
    Close,
    /// A probe succeeds without a look at the store.
    Probe,
    /// Events are stored without their payloads.
    Payloads,
    /// Erasing succeeds, and removes nothing.
    Erasure,
}

#[derive(Debug)]
struct BrokenStore {
    inner: MemoryStore,
    broken: Broken,
    epochs: Mutex<BTreeMap<ShardId, Epoch>>,
}

impl Double for BrokenStore {
    fn inner(&self) -> &dyn RunStore {
        &self.inner
    }

    fn submit(&self, mut write: Write, ack: Ack) {
        let broken = self.broken;
        match &mut write {
            Write::Append(append) if broken == Broken::Fences => {
                append.fence.epoch = self.epochs.lock().unwrap()[&append.fence.shard];
            }
            Write::Rows(write) if broken == Broken::Fences => {
                if let Some(fence) = &mut write.fence {
                    fence.epoch = self.epochs.lock().unwrap()[&fence.shard];
                }
            }
            Write::Rows(write) if broken == Broken::Receipts => write.receipt = None,
            Write::Rows(write) if broken == Broken::Expected => write.expected.clear(),
            Write::Append(append) if broken == Broken::Payloads => append.payloads.clear(),
            Write::Append(_) | Write::Rows(_) => {}
        }
        let fault = move |result: Result<(), Error>| match result {
            Err(Error::Conflict { .. }) if broken == Broken::Conflicts => Ok(()),
            Err(Error::Fatal(_)) if broken == Broken::Close => Ok(()),
            result => result,
        };
        self.inner
            .submit(write, Box::new(move |result| ack(fault(result))));
    }

    fn list(&self, mut filter: Filter, mut page: Page) -> BoxFuture<'_, Result<Listing, Error>> {
        if self.broken == Broken::Waits {
            filter.waits.clear();
        }
        if self.broken == Broken::Paging {
            page.offset = 0;
        }
        self.inner.list(filter, page)
    }

    fn erase(&self, mut runs: Vec<RunId>) -> BoxFuture<'_, Result<(), Error>> {
        runs.retain(|_| self.broken != Broken::Erasure);
        self.inner.erase(runs)
    }

    fn restore(&self, shards: Vec<Fence>) -> BoxStream<'_, Result<Unfinished, Error>> {
        use futures_util::StreamExt;
        if self.broken != Broken::Restore {
            return self.inner.restore(shards);
        }
        let runs = self.inner.restore(shards).collect::<Vec<_>>();
        let mut runs = runs.now_or_never().unwrap();
        runs.reverse();
        futures_util::stream::iter(runs).boxed()
    }

    fn acquire(&self, shards: Vec<ShardId>) -> BoxFuture<'_, Result<Vec<Fence>, Error>> {
        let fences = self.inner.acquire(shards).now_or_never().unwrap().unwrap();
        let epochs = fences.iter().map(|fence| (fence.shard, fence.epoch));
        self.epochs.lock().unwrap().extend(epochs);
        future::ready(Ok(fences)).boxed()
    }

    fn probe(&self) -> BoxFuture<'static, Result<(), Error>> {
        let probe = self.inner.probe();
        match self.broken {
            Broken::Probe => future::ready(Ok(())).boxed(),
            _ => probe,
        }
    }
}

fn open(broken: Broken) -> Open {
    let data = MemoryStore::new();
    Box::new(move || {
        let inner = match broken {
            Broken::Memory => MemoryStore::new(),
            _ => data.reopen(),
        };
        let store: Arc<dyn RunStore> = Arc::new(BrokenStore {
            inner,
            broken,
            epochs: Mutex::default(),
        });
        future::ready(store).boxed()
    })
}

/// Requires that `property` holds for the sound store and not for the broken one.
macro_rules! control {
    ($test:ident, $broken:ident, $property:ident) => {
        #[tokio::test]
        async fn $test() {
            $property(&open(Broken::Nothing)).await;
            let open = open(Broken::$broken);
            let result = AssertUnwindSafe($property(&open)).catch_unwind().await;
            assert!(result.is_err(), "the property holds for a broken store");
        }
    };
}

control!(
    a_store_without_fences_turns_the_suite_red,
    Fences,
    an_older_epoch_is_refused
);
control!(
    a_store_without_conflicts_turns_the_suite_red,
    Conflicts,
    an_unexpected_seq_is_a_conflict
);
control!(
    a_store_that_swallows_other_bytes_turns_the_suite_red,
    Conflicts,
    a_repeat_with_other_bytes_is_a_conflict
);
control!(
    a_store_that_fences_no_rows_turns_the_suite_red,
    Fences,
    rows_of_a_shard_are_written_by_its_owner_alone
);
control!(
    a_store_that_repeats_writes_of_rows_turns_the_suite_red,
    Receipts,
    a_write_of_rows_with_a_receipt_counts_once
);
control!(
    a_store_that_expects_nothing_turns_the_suite_red,
    Expected,
    rows_are_changed_only_when_they_are_as_expected
);
control!(
    a_store_that_forgets_runs_turns_the_suite_red,
    Memory,
    everything_survives_a_reopen
);
control!(
    a_store_that_forgets_rows_turns_the_suite_red,
    Memory,
    rows_survive_a_reopen
);
control!(
    a_store_that_pages_wrongly_turns_the_suite_red,
    Paging,
    lists_agree_with_a_naive_model
);
control!(
    a_store_that_lists_runs_without_waits_turns_the_suite_red,
    Waits,
    runs_are_found_by_what_they_wait_for
);
control!(
    a_store_that_restores_out_of_order_turns_the_suite_red,
    Restore,
    restore_gives_the_unfinished_runs_oldest_first
);
control!(
    a_store_that_writes_after_close_turns_the_suite_red,
    Close,
    writes_after_close_are_refused
);
control!(
    a_store_that_answers_probes_by_itself_turns_the_suite_red,
    Probe,
    a_probe_goes_the_way_of_a_write_and_leaves_no_trace
);
control!(
    a_store_that_drops_payloads_turns_the_suite_red,
    Payloads,
    payloads_are_read_as_they_were_appended
);
control!(
    a_store_that_forgets_files_turns_the_suite_red,
    Memory,
    files_are_read_as_they_were_uploaded
);
control!(
    a_store_that_notes_no_run_for_a_file_turns_the_suite_red,
    Receipts,
    a_file_stays_only_if_a_run_names_it
);
control!(
    a_store_that_removes_files_blindly_turns_the_suite_red,
    Expected,
    a_file_stays_when_it_is_named_during_its_removal
);
control!(
    a_store_that_revives_removed_uploads_turns_the_suite_red,
    Expected,
    an_unfinished_upload_is_removed
);
control!(
    a_store_that_erases_nothing_turns_the_suite_red,
    Erasure,
    an_erased_run_is_gone_for_good
);
