//! Tracks a run's payloads, which are large values that are stored apart from its events: which ones the events refer
//! to, and which of them are cached in memory.
//!
//! ```text
//!   decide ── reads a value ──> in memory? ── yes ──> commit: large values are set apart
//!     ^                             │ no
//!     │                             v
//!   Command::Loaded <──────── Effect::Load            the decision is dropped, and made again
//! ```
//!
//! A decision does not declare in advance what it reads. Every read goes through [`Run::payload`], which notes the
//! payloads that are not in memory. A decision that missed one is not committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::event::{Event, Record};
use crate::ids::Seq;
use crate::json::Json;
use crate::limits::{
    CACHED_PAYLOAD_BYTES, INLINE_SLICE_BYTES, Limits, READ_PAYLOAD_BYTES, UNCOUNTED_BYTES,
};
use crate::payload::{Payload, PayloadHash};
use crate::run::machine::fold::EVENT_BYTES;
use crate::run::{Command, Run};
use crate::tool::{ErrorKind, ToolError};

/// The approximate size of a payload reference in an event, in bytes.
const REFERENCE_BYTES: usize = 110;

/// The payloads that the events of a run name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct NamedPayloads {
    /// Each payload with the first event that names it.
    named: BTreeMap<PayloadHash, Seq>,
    /// The total size of these payloads, in bytes.
    bytes: usize,
}

/// The payloads that a run has in memory.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct PayloadCache {
    /// The cached payloads, each with the last event that needed it.
    cached: BTreeMap<PayloadHash, (Payload, Seq)>,
    /// The payloads that were loaded at least once. `reloaded_bytes` counts the bytes of those that had to be loaded
    /// again.
    loaded_once: BTreeSet<PayloadHash>,
    reloaded_bytes: usize,
    reads: Reads,
    /// Whether a decision waits for payloads. No payload is evicted meanwhile, or the decision might never have all of
    /// them.
    is_loading: bool,
}

/// The references that the decision in progress has read. Behind a lock, since a decision only borrows its run.
#[derive(Debug, Default)]
struct Reads(Mutex<BTreeMap<PayloadHash, Json>>);

impl Reads {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PayloadHash, Json>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clone for Reads {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl NamedPayloads {
    /// Folds an event: counts the payload that it refers to, unless an earlier event did.
    pub(in crate::run) fn absorb(&mut self, record: &Record) {
        if let Some(payload) = record.event.value().and_then(Json::reference) {
            self.named.entry(payload.hash).or_insert_with(|| {
                self.bytes += payload.bytes;
                record.seq
            });
        }
    }
}

impl PayloadCache {
    /// Forgets the reads so far, because the decision in progress does not depend on them.
    pub(in crate::run) fn forget_reads(&self) {
        self.reads.lock().clear();
    }

    /// Whether a decision waits for [`Input::Loaded`](crate::run::Input::Loaded).
    pub(in crate::run) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Marks that a decision waits for the store to load something other than a payload. Nothing starts meanwhile.
    pub(in crate::run) fn pause(&mut self) {
        self.is_loading = true;
    }

    /// Caches the payloads that were loaded for the decision whose first event will be `next`.
    pub(in crate::run) fn loaded(&mut self, payloads: Vec<Payload>, next: Seq) {
        self.is_loading = false;
        // A payload that is loaded a second time was evicted too early, so the cache grows by its size, up to a limit.
        for payload in &payloads {
            if !self.loaded_once.insert(payload.hash) {
                self.reloaded_bytes =
                    READ_PAYLOAD_BYTES.min(self.reloaded_bytes + payload.value.size());
            }
        }
        let entry = |payload: Payload| (payload.hash, (payload, next));
        self.cached.extend(payloads.into_iter().map(entry));
    }

    /// Replaces a large value of a new event by its reference.
    pub(in crate::run) fn set_apart(&mut self, record: &mut Record, inline_bytes: usize) {
        if let Some(value) = record.event.value_mut()
            && value.size() > inline_bytes
            && value.reference().is_none()
        {
            let payload = Payload::of(value.clone());
            *value = payload.reference();
            self.cached.insert(payload.hash, (payload, record.seq));
        }
    }

    /// Evicts payloads that are durable with the events up to `saved`, least recently used first. The cache has extra
    /// room for twice its largest payload, and for payloads that had to be reloaded, so that a loop does not read its
    /// values again for each item.
    pub(in crate::run) fn trim(&mut self, saved: Seq) {
        if self.is_loading || self.cached.is_empty() {
            return;
        }
        let entry =
            |(payload, needed): &(Payload, Seq)| (*needed, payload.hash, payload.value.size());
        let mut entries: Vec<_> = self.cached.values().map(entry).collect();
        entries.sort_unstable();
        let sizes = entries.iter().map(|(_, _, size)| *size);
        let room =
            CACHED_PAYLOAD_BYTES + self.reloaded_bytes + 2 * sizes.clone().max().unwrap_or(0);
        let mut bytes: usize = sizes.sum();
        for (needed, hash, size) in entries {
            // A payload that an unsaved event needs may exist nowhere but here. The entries are sorted by that event,
            // so the rest must stay too.
            if bytes <= room || needed > saved {
                return;
            }
            self.cached.remove(&hash);
            bytes -= size;
        }
    }

    /// Drops all payloads from memory, as if there were no room for any.
    #[cfg(test)]
    pub(in crate::run) fn clear(&mut self) {
        self.cached.clear();
    }
}

impl Run {
    /// Returns `value`, or the payload that it refers to. Returns `None` if that payload is not in memory. The caller
    /// may then continue with any value, since its decision will be dropped.
    pub(in crate::run) fn payload<'a>(&'a self, value: &'a Json) -> Option<&'a Json> {
        let Some(payload) = value.reference() else {
            return Some(value);
        };
        let cache = &self.live.payloads;
        cache.reads.lock().insert(payload.hash, value.clone());
        cache
            .cached
            .get(&payload.hash)
            .map(|(payload, _)| &payload.value)
    }

    /// Bytes of the payloads that the decision in progress has read, or tried to.
    pub(super) fn bytes_read(&self) -> usize {
        match self.facts.payloads.named.is_empty() {
            true => 0,
            false => self
                .live
                .payloads
                .reads
                .lock()
                .values()
                .map(Json::size)
                .sum(),
        }
    }

    /// Ends the reads of a decision. It returns the references whose payloads were not in memory, and marks the other
    /// payloads as recently used. If any is missing, the run counts as loading from now on.
    pub(in crate::run) fn take_missing(&mut self) -> Vec<Json> {
        let mut missing = Vec::new();
        if self.facts.payloads.named.is_empty() {
            return missing;
        }
        let cache = &mut self.live.payloads;
        let reads = std::mem::take(&mut *cache.reads.lock());
        for (hash, reference) in reads {
            match cache.cached.get_mut(&hash) {
                Some((_, needed)) => *needed = self.seq.next(),
                None => missing.push(reference),
            }
        }
        cache.is_loading |= !missing.is_empty();
        missing
    }

    /// Returns `read`, which a reader computed from a copy of the run, or else the references of the payloads it
    /// lacked.
    pub(in crate::run) fn unless_missing<T>(&mut self, read: T) -> Result<T, Vec<Json>> {
        let missing = self.take_missing();
        missing.is_empty().then_some(read).ok_or(missing)
    }

    /// The size in bytes up to which the value of this event stays in the event. A larger value becomes a payload.
    pub(in crate::run) fn inline_bytes(&self, record: &Record, limits: &Limits) -> usize {
        match (&record.event, record.step) {
            // This step hands a slice of a loop's items to a child run. Each slice has its own copy of what the items
            // read, so a lower threshold keeps those copies out of the journal.
            (Event::StepStarted { input }, Some((step, _)))
                if input.size() > INLINE_SLICE_BYTES
                    && self
                        .definition(step)
                        .is_some_and(|step| step.slices().is_some()) =>
            {
                INLINE_SLICE_BYTES
            }
            // The fold cannot read payloads, so a value that it needs must stay in the event.
            (event, _) if event.is_value_folded() => usize::MAX,
            _ => limits.inline_bytes,
        }
    }

    /// Bytes of the run's payloads that are stored apart.
    pub fn payload_bytes(&self) -> usize {
        self.facts.payloads.bytes
    }

    /// The large payloads that the run has in memory.
    pub fn large_payloads(&self) -> impl Iterator<Item = &Json> {
        let values = self
            .live
            .payloads
            .cached
            .values()
            .map(|(payload, _)| &payload.value);
        values.filter(|value| value.size() > UNCOUNTED_BYTES)
    }

    /// Whether a decision waits for [`Input::Loaded`](crate::run::Input::Loaded).
    pub fn is_loading(&self) -> bool {
        self.live.payloads.is_loading
    }

    /// Drops the run's large payloads from memory; it loads them again when it needs them. All its events must be
    /// durable, and it must not be [loading](Run::is_loading).
    pub fn drop_large_payloads(&mut self) {
        let payloads = &mut self.live.payloads;
        payloads
            .cached
            .retain(|_, (payload, _)| payload.value.size() <= UNCOUNTED_BYTES);
        // Reloading them later must not be taken as a sign that the run's cache is too small.
        payloads.loaded_once.clear();
    }

    /// The payloads to store together with `records`, which are not [saved](Run::saved) yet. Payloads that an earlier
    /// event of the run refers to are left out.
    pub fn new_payloads(&self, records: &[Record]) -> Vec<Payload> {
        let new = |record: &Record| {
            let hash = &record.event.value()?.reference()?.hash;
            let (payload, _) = self.live.payloads.cached.get(hash)?;
            (self.facts.payloads.named.get(hash) == Some(&record.seq)).then(|| payload.clone())
        };
        records.iter().filter_map(new).collect()
    }

    /// Whether this command may be refused as [`NotLoaded`](crate::run::Rejected::NotLoaded), so that the caller must
    /// keep a copy. Deciding on a poll's report evaluates an expression, deciding on a model's report reads its task,
    /// and a validated input is compared with the one that was sent.
    #[doc(hidden)]
    pub fn may_read_payload(&self, command: &Command) -> bool {
        let reads = |step| {
            self.definition(step)
                .is_some_and(|step| step.repeat.is_some() || step.is_model_call())
        };
        match command {
            Command::StepReported { step, .. } => reads(*step),
            Command::JudgeValidated(_) => true,
            // With `from`, the run may be restarted with its own input.
            Command::Retry(retry) => !retry.names.is_empty(),
            Command::Order(_, reopening) => reopening.as_ref().is_some_and(|it| it.names.is_some()),
            Command::SettleLate(late) => self.doubted_call(late).is_some_and(reads),
            Command::Signal(signal) if self.facts.calls.doubts.is_used() => {
                self.doubted_by(signal).is_some_and(reads)
            }
            _ => false,
        }
    }

    /// Whether a value is within the limits, on its own and with the rest of the run; `what` names it in an error.
    pub(in crate::run) fn check_value(
        &self,
        what: &str,
        value: &Json,
        limits: &Limits,
    ) -> Result<(), ToolError> {
        let over = over_payload(what, value, limits).or_else(|| self.over_run(value, limits));
        over.map_or(Ok(()), Err)
    }

    /// Whether the run has room for an event without a value.
    pub(in crate::run) fn check_room(
        &self,
        event: &Event,
        limits: &Limits,
    ) -> Result<(), ToolError> {
        self.over_events(event.content_bytes(), limits)
            .map_or(Ok(()), Err)
    }

    /// The error of a step whose input or output would take the run over one of its limits.
    pub(in crate::run) fn over_run(&self, value: &Json, limits: &Limits) -> Option<ToolError> {
        // Undos are exempt. Otherwise a run that has failed at one of these limits would have no room to undo its
        // steps.
        if self.is_undoing() {
            return None;
        }
        // A small value is stored in its event, so it counts only toward the size of the events.
        if value.size() <= limits.inline_bytes {
            return self.over_events(value.size(), limits);
        }
        let (total, limit) = (
            self.facts.payloads.bytes + value.size(),
            limits.run_payload_bytes,
        );
        // A large value adds a reference to the events, and its own size to the payloads. A payload that the run
        // already has is not stored again, so it fits even at the limit.
        let hash = || PayloadHash::of(value.as_str().as_bytes());
        if total <= limit || self.facts.payloads.named.contains_key(&hash()) {
            return self.over_events(REFERENCE_BYTES, limits);
        }
        let problem = format!(
            "the payloads of the run would take {total} bytes, more than the limit of {limit} bytes; \
             raise limits.run_payload_bytes, or split the work"
        );
        Some(ToolError::new(ErrorKind::Limit, problem))
    }

    /// The error of a run that has no room for one more event with `size` bytes of content.
    fn over_events(&self, size: usize, limits: &Limits) -> Option<ToolError> {
        let (total, limit) = (self.facts.bytes + EVENT_BYTES + size, limits.run_bytes);
        (total > limit).then(|| {
            let problem = format!(
                "run would take {total} bytes, more than the limit of {limit} bytes a run; raise \
                 limits.run_bytes, or split the work"
            );
            ToolError::new(ErrorKind::Limit, problem)
        })
    }

    /// Gives a reader's copy of the run the payloads that it asked for.
    pub fn lend(&mut self, payloads: Vec<Payload>) {
        self.live.payloads.loaded(payloads, self.seq.next());
    }
}

/// The error of a step whose input or output is too long.
pub(in crate::run) fn over_payload(what: &str, value: &Json, limits: &Limits) -> Option<ToolError> {
    let (size, limit) = (value.size(), limits.payload_bytes);
    (size > limit).then(|| {
        let problem = format!(
            "{what} has {size} bytes, more than the limit of {limit} bytes (limits.payload_bytes); make it smaller, \
             or raise that limit"
        );
        ToolError::new(ErrorKind::Limit, problem)
    })
}
