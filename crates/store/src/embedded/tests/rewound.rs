//! A directory that has lost records never starts without its mark.

use std::path::Path;
use std::sync::Arc;

use crane_core::Timestamp;
use crane_core::run::Extent;

use super::damage::{flip, frames, one_segment};
use super::kit::{copy, memory_dir, open, tight_options};
use crate::embedded::layout::locks_out_older;
use crate::embedded::{EmbeddedStore, Options, mark_rewound, segments};
use crate::faults::{Faults, Order};
use crate::{RunStore, rewinds};

/// Damages the third frame of the journal, and returns options that accept that.
fn damage(dir: &Path) -> Options {
    let journal = dir.join("journal");
    let (segment, offset, _) = frames(&journal)[2];
    flip(&segments::path(&journal, segment), offset + 13);
    Options {
        accept_corruption: true,
        ..tight_options(dir)
    }
}

#[tokio::test]
async fn a_crash_after_the_cut_of_the_journal_keeps_the_mark() {
    for point in ["open.boot", "journal.write", "journal.synced"] {
        let (dir, after) = (memory_dir(), memory_dir());
        one_segment(dir.path(), 5).await;
        let mut options = damage(dir.path());
        options.faults = Faults::new(move |name| match name == point {
            true => Order::Crash,
            false => Order::Continue,
        });
        assert!(EmbeddedStore::open(options).is_err(), "{point}");
        copy(dir.path(), after.path());
        assert!(locks_out_older(after.path()), "{point}");
        let marks = rewinds::read(&open(after.path())).await.unwrap();
        assert!(marks.certain_at().is_some(), "{point}");
    }
}

#[tokio::test]
async fn the_mark_lasts_although_the_snapshots_were_ahead_of_the_cut() {
    let dir = memory_dir();
    one_segment(dir.path(), 5).await;
    let store = open(dir.path());
    store.checkpoint().await.unwrap();
    drop(store);
    drop(EmbeddedStore::open(damage(dir.path())).unwrap());
    let marks = rewinds::read(&open(dir.path())).await.unwrap();
    assert!(marks.certain_at().is_some());
}

#[tokio::test]
async fn a_mark_is_later_than_all_runs_whatever_the_clock_says() {
    let early = Timestamp(0);
    for is_noted in [false, true] {
        let dir = memory_dir();
        let runs = one_segment(dir.path(), 3).await;
        if is_noted {
            mark_rewound(dir.path(), early, "a test").unwrap();
        }
        let mut options = tight_options(dir.path());
        options.now = Arc::new(move || early);
        let store = EmbeddedStore::open(options).unwrap();
        let marks = match is_noted {
            true => rewinds::read(&store).await,
            false => rewinds::mark(&store, early, Extent::Certain, "a test").await,
        };
        let at = marks.unwrap().certain_at().unwrap();
        for run in runs {
            assert!(store.summary(run.run).await.unwrap().unwrap().created_at < at);
        }
    }
}
