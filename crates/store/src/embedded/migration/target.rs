//! Writes the runs and rows that a migration from format 1 has read into a new embedded store.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use crane_core::{Json, Plan, Record, Run, RunId, RunStatus, Seq};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::embedded::layout::At;
use crate::embedded::{EmbeddedStore, Options};
use crate::format1::Converter;
use crate::{Append, Error, RowWrite, RunStore, Summary, Write, codec};

/// Bytes of events after which a run continues in another append.
const APPEND_BYTES: usize = 1 << 20;
/// Writes that are queued before their acknowledgements are awaited.
const QUEUED_WRITES: usize = 4_096;
/// Bytes of events after which the runs are moved out of memory.
const HELD_BYTES: usize = 32 << 20;
/// The cache of compiled plans starts over once their texts add up to this many bytes.
const PLAN_BYTES: usize = 1 << 20;

/// The new store.
pub(super) struct Target {
    store: EmbeddedStore,
    runtime: Runtime,
    converter: Converter,
    plans: Plans,
    queued: Vec<oneshot::Receiver<Result<(), Error>>>,
    /// The unfinished runs among the queued writes.
    unfinished: Vec<RunId>,
    held_bytes: usize,
}

impl Target {
    /// Creates a store in `dir`, with the settings of `options`.
    pub(super) fn create(options: &Options, dir: &Path) -> Result<Self, Error> {
        let runtime = Builder::new_current_thread().build();
        Ok(Self {
            runtime: runtime.at("cannot migrate", dir)?,
            store: EmbeddedStore::open(Options {
                dir: dir.to_owned(),
                ..options.clone()
            })?,
            converter: Converter::default(),
            plans: Plans::default(),
            queued: Vec::new(),
            unfinished: Vec::new(),
            held_bytes: 0,
        })
    }

    pub(super) fn put_rows(&mut self, write: RowWrite) -> Result<(), Error> {
        self.submit(Write::Rows(write))
    }

    /// Writes a run, of which format 1 has this summary and these events.
    pub(super) fn put_run(&mut self, id: RunId, old: Summary, events: &[u8]) -> Result<(), Error> {
        let records = self.converter.records(events)?;
        let mut run = Run::empty(id);
        let mut folding = records.iter();
        let folded =
            folding.try_for_each(|record| run.apply_with(record, |text| self.plans.get(text)));
        // Derive the labels and the summary as the current version does.
        let mut head = Append::new(
            self.store.shared.epoch,
            &run,
            &records[..1.min(records.len())],
        );
        if let Err(error) = folded {
            tracing::warn!(run = %id, %error, "the events of a run are migrated, but cannot be read");
            head.summary = old;
        }
        let mut rest = &records[..];
        while !rest.is_empty() {
            let mut bytes = 0;
            let is_full = |record: &Record| {
                bytes += record.event.content_bytes();
                bytes >= APPEND_BYTES
            };
            let count = rest
                .iter()
                .position(is_full)
                .map_or(rest.len(), |at| at + 1);
            let (batch, behind) = rest.split_at(count);
            let mut append = Append {
                expected: Seq(batch[0].seq.0.saturating_sub(1)),
                labels: head.labels.take(),
                events: codec::encode(batch),
                ..head.clone()
            };
            if !behind.is_empty() {
                append.summary.seq = batch[count - 1].seq;
                append.summary.status = RunStatus::Running;
                append.summary.completed_at = None;
            }
            self.held_bytes += append.events.bytes.len();
            self.submit(Write::Append(append))?;
            rest = behind;
        }
        if !head.summary.status.is_ended() {
            self.unfinished.push(id);
        }
        Ok(())
    }

    /// Makes everything durable.
    pub(super) fn close(mut self) -> Result<(), Error> {
        self.settle()?;
        self.runtime.block_on(self.store.close())
    }

    fn submit(&mut self, write: Write) -> Result<(), Error> {
        let (ack, outcome) = oneshot::channel();
        // If an earlier write failed, the receiver is gone.
        self.store
            .submit(write, Box::new(|result| drop(ack.send(result))));
        self.queued.push(outcome);
        if self.held_bytes >= HELD_BYTES {
            self.held_bytes = 0;
            self.settle()?;
            return self.runtime.block_on(self.store.checkpoint());
        }
        match self.queued.len() >= QUEUED_WRITES {
            true => self.settle(),
            false => Ok(()),
        }
    }

    /// Waits for the queued writes.
    fn settle(&mut self) -> Result<(), Error> {
        for outcome in self.queued.drain(..) {
            let dropped = |_| Err(Error::Fatal("a write of the migration was dropped".into()));
            self.runtime.block_on(outcome).unwrap_or_else(dropped)?;
        }
        for run in self.unfinished.drain(..) {
            self.store.passivate(run);
        }
        Ok(())
    }
}

/// Compiled plans by their text.
#[derive(Default)]
struct Plans {
    compiled: HashMap<Json, Arc<Plan>>,
    bytes: usize,
}

impl Plans {
    fn get(&mut self, text: &Json) -> Option<Arc<Plan>> {
        if let Some(plan) = self.compiled.get(text) {
            return Some(Arc::clone(plan));
        }
        if self.bytes >= PLAN_BYTES {
            *self = Self::default();
        }
        let plan = Arc::new(Plan::load(text).ok()?);
        self.bytes += text.size();
        self.compiled.insert(text.clone(), Arc::clone(&plan));
        Some(plan)
    }
}
