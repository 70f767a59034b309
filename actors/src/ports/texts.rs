//! Buffers the text that running attempts stream, such as a model's answer, in the memory of the node that runs them.
//!
//! ```text
//!   TextWriter ── secrets hidden ──> Texts <── each reader takes what is behind its own position
//! ```
//!
//! Nothing is queued for a reader, so a slow one costs no memory and gets larger pieces. The newest texts outlive their
//! attempts, since a reader may not have taken their ends yet.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::delta::Channel;
use crane_core::{Address, Attempt, RunId, Seq, StepIndex, limits};

use crate::ports::secrets::filter::TextFilter;
use crate::support::hub::{Hub, Subscription};

/// A run, a step, and the last event of the run when the attempt began.
pub(crate) type TextId = (RunId, StepIndex, Seq);

/// The place of a text in the table. The order of the fields keeps the texts of a run together, and sorts those of one
/// step and channel by their age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TextKey {
    run: RunId,
    step: StepIndex,
    channel: Channel,
    /// The last event of the run when the attempt began.
    began: Seq,
}

impl TextKey {
    fn new((run, step, began): TextId, channel: Channel) -> Self {
        Self {
            run,
            step,
            channel,
            began,
        }
    }

    /// The lowest key that a text of this run can have.
    fn first_of(run: RunId) -> Self {
        Self::new((run, StepIndex(0), Seq(0)), Channel::Text)
    }
}

/// The approximate overhead of a text in bytes, apart from its characters.
const OVERHEAD: usize = 512;

/// The text or the reasoning of an attempt.
#[derive(Debug)]
pub(crate) struct AttemptText {
    key: TextKey,
    pub(crate) step: Address,
    pub(crate) attempt: Attempt,
    /// The number of the first piece that this node received from the worker. After a takeover it may be above 0,
    /// because the earlier pieces went to the former owner.
    pub(crate) first: u64,
    text: Mutex<String>,
    /// The number of trailing bytes that are withheld because they may be the start of a secret. They are shown only if
    /// the attempt succeeds.
    withheld: AtomicUsize,
    has_ended: AtomicBool,
    /// Whether it takes no more pieces. The lock of `text` orders this flag.
    is_stopped: AtomicBool,
}

impl AttemptText {
    /// What follows the first `bytes`, if anything does.
    pub(crate) fn after(&self, bytes: usize) -> Option<String> {
        let text = lock(&self.text);
        text.get(bytes..text.len() - self.withheld.load(Ordering::Relaxed))
            .filter(|rest| !rest.is_empty())
            .map(str::to_owned)
    }

    /// Ends the text where it is, and returns it unless it is empty. What its filter holds back is never shown.
    pub(crate) fn stop(&self) -> Option<String> {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.after(0)
    }

    fn weight(&self) -> usize {
        lock(&self.text).capacity() + OVERHEAD
    }
}

/// The texts of a node.
pub(crate) struct Texts {
    table: Mutex<TextTable>,
    changes: Arc<Hub<()>>,
    /// Each writer gets a copy.
    filter: TextFilter,
}

#[derive(Default)]
struct TextTable {
    all: BTreeMap<TextKey, Arc<AttemptText>>,
    /// Oldest first.
    ended: VecDeque<Arc<AttemptText>>,
    ended_bytes: usize,
}

impl Texts {
    pub(crate) fn new(filter: TextFilter) -> Arc<Self> {
        Arc::new(Self {
            table: Mutex::default(),
            changes: Arc::default(),
            filter,
        })
    }

    /// Begins the text or the reasoning of an attempt.
    pub(crate) fn writer(
        self: &Arc<Self>,
        id: TextId,
        channel: Channel,
        step: Address,
        attempt: Attempt,
    ) -> TextWriter {
        self.open(TextKey::new(id, channel), step, attempt, 0)
    }

    /// Begins a text that a worker streams, with the piece of this number.
    pub(crate) fn writer_from(
        self: &Arc<Self>,
        id: TextId,
        step: Address,
        attempt: Attempt,
        first: u64,
    ) -> TextWriter {
        self.open(TextKey::new(id, Channel::Text), step, attempt, first)
    }

    fn open(
        self: &Arc<Self>,
        key: TextKey,
        step: Address,
        attempt: Attempt,
        first: u64,
    ) -> TextWriter {
        let text = Arc::new(AttemptText {
            first,
            key,
            step,
            attempt,
            text: Mutex::default(),
            withheld: AtomicUsize::new(0),
            has_ended: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
        });
        lock(&self.table).all.insert(key, text.clone());
        TextWriter(Some(OpenText {
            texts: self.clone(),
            text,
            filter: self.filter.clone(),
            is_full: false,
        }))
    }

    /// The last text on this channel of a step that began at one of these events.
    pub(crate) fn find(
        &self,
        run: RunId,
        step: StepIndex,
        channel: Channel,
        began: RangeInclusive<Seq>,
    ) -> Option<Arc<AttemptText>> {
        let oldest = TextKey::new((run, step, *began.start()), channel);
        let newest = TextKey::new((run, step, *began.end()), channel);
        lock(&self.table)
            .all
            .range(oldest..=newest)
            .next_back()
            .map(|(_, text)| text.clone())
    }

    /// Whether any step of a run has a text.
    pub(crate) fn has_any(&self, run: RunId) -> bool {
        let table = lock(&self.table);
        let first = table.all.range(TextKey::first_of(run)..).next();
        first.is_some_and(|(key, _)| key.run == run)
    }

    /// Forgets the ended texts of attempts that began after the run's `last` event. They belong to an earlier run with
    /// the same id, or to events that the store lost.
    pub(crate) fn forget_after(&self, run: RunId, last: Seq) {
        let mut table = lock(&self.table);
        let all = table.all.range(TextKey::first_of(run)..);
        let own = all.take_while(|(key, _)| key.run == run);
        let stale =
            own.filter(|(key, text)| key.began > last && text.has_ended.load(Ordering::Relaxed));
        for key in Vec::from_iter(stale.map(|(key, _)| *key)) {
            table.all.remove(&key);
        }
    }

    /// Gets a message whenever a text of the run has grown.
    pub(crate) fn subscribe(&self, run: RunId) -> Subscription<()> {
        self.changes.subscribe(run)
    }

    /// Shows the end of a text whose writer is gone, and whose attempt has succeeded.
    pub(crate) fn complete(&self, text: &AttemptText) {
        let guard = lock(&text.text);
        let grows = !text.is_stopped.load(Ordering::Relaxed)
            && text.withheld.swap(0, Ordering::Relaxed) > 0;
        drop(guard);
        if grows {
            self.changes.send(text.key.run, || ());
        }
    }

    fn end(&self, text: Arc<AttemptText>) {
        let mut table = lock(&self.table);
        text.has_ended.store(true, Ordering::Relaxed);
        table.ended_bytes += text.weight();
        table.ended.push_back(text);
        while table.ended_bytes > limits::ENDED_TEXT_BYTES
            && let Some(oldest) = table.ended.pop_front()
        {
            table.ended_bytes -= oldest.weight();
            // A run that was loaded again may have begun another attempt at the same event.
            if table
                .all
                .get(&oldest.key)
                .is_some_and(|text| Arc::ptr_eq(text, &oldest))
            {
                table.all.remove(&oldest.key);
            }
        }
    }
}

/// Streams the text of one attempt to the followers of its run. Drop it before the attempt ends. An end that may be
/// the beginning of a secret is shown only if the attempt succeeds.
#[derive(Default)]
pub struct TextWriter(Option<OpenText>);

struct OpenText {
    texts: Arc<Texts>,
    text: Arc<AttemptText>,
    filter: TextFilter,
    is_full: bool,
}

impl TextWriter {
    /// Adds a piece, and never waits for a reader. Secrets are hidden, also across pieces. Only the first
    /// [`limits::TEXT_BYTES`] are streamed.
    pub fn push(&mut self, piece: &str) {
        if let Some(open) = self.0.as_mut().filter(|open| !open.is_full) {
            let piece = open.filter.push(piece);
            open.append(&piece, false);
        }
    }

    /// Ends the text of an attempt whose outcome is known.
    pub(crate) fn end(self, has_succeeded: bool) {
        if let Some(open) = self.0.filter(|_| has_succeeded) {
            let (texts, text) = (open.texts.clone(), open.text.clone());
            drop(open);
            texts.complete(&text);
        }
    }
}

impl OpenText {
    fn append(&mut self, piece: &str, is_withheld: bool) {
        if self.is_full || piece.is_empty() {
            return;
        }
        let mut text = lock(&self.text.text);
        if self.text.is_stopped.load(Ordering::Relaxed) {
            return;
        }
        let fits = piece.floor_char_boundary(limits::TEXT_BYTES - text.len());
        text.push_str(&piece[..fits]);
        text.shrink_to(limits::TEXT_BYTES);
        if is_withheld {
            self.text.withheld.store(fits, Ordering::Relaxed);
        }
        drop(text);
        self.is_full = fits < piece.len();
        if self.texts.changes.is_watched() {
            self.texts.changes.send(self.text.key.run, || ());
        }
    }
}

impl Drop for OpenText {
    fn drop(&mut self) {
        let rest = self.filter.rest().to_owned();
        self.append(&rest, true);
        self.texts.end(self.text.clone());
    }
}

impl fmt::Debug for TextWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TextWriter")
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::secrets::Secrets;

    #[test]
    fn bounds_each_text_and_all_that_have_ended() {
        let texts = Texts::new(Secrets::default().text_filter());
        let run = RunId::from_bytes([1; 16]);
        let writer = |step| {
            texts.writer(
                (run, StepIndex(step), Seq(1)),
                Channel::Text,
                Address::new("a"),
                Attempt(1),
            )
        };
        let find = |step| texts.find(run, StepIndex(step), Channel::Text, Seq(1)..=Seq(1));
        let _running = writer(0);
        for step in 1..=40 {
            let mut writer = writer(step);
            writer.push(&"€".repeat(100_000));
            writer.push("x");
        }
        assert_eq!(
            find(40).unwrap().after(0),
            Some("€".repeat(limits::TEXT_BYTES / 3))
        );
        assert!(find(0).is_some() && find(1).is_none());
    }
}
