//! Conformance tests for *payloads*, the large values that are stored apart from events. A payload is written with the
//! events that refer to it, and removed with the last run that does.

use std::ops::Range;

use crane_core::payload::Payload;
use crane_core::{Json, RunStatus, Seq, limits};
use futures_util::future::join_all;

use super::sample::SampleRun;
use super::{Open, Retire, Session, assert_conflict};
use crate::blocks::BLOCK_BYTES;
use crate::{Error, codec};

/// A small payload, and one that no store writes in one step.
const SIZES: [usize; 2] = [2_000, limits::STATEMENT_PAYLOAD_BYTES + BLOCK_BYTES + 7];

/// A string of `bytes` bytes, whose blocks differ from each other and from those of another `seed`.
pub fn sample_payload(seed: u64, bytes: usize) -> Payload {
    let pattern = format!("{seed:020} abcdefghijklmnop");
    let text = pattern.repeat(bytes.div_ceil(pattern.len()));
    Payload::of(Json::from_trusted(format!("\"{}\"", &text[..bytes - 2])))
}

impl Session {
    pub(super) async fn range(&self, payload: &Payload, range: Range<usize>) -> Option<Vec<u8>> {
        let read = self.store.payload(payload.hash, range).await;
        read.expect("the payload is read")
    }

    /// Whether the store has the payload; it must not have other bytes under its hash.
    pub(super) async fn has(&self, payload: &Payload) -> bool {
        let read = self.range(payload, 0..usize::MAX).await;
        let text = payload.value.as_str().as_bytes();
        assert!(
            read.as_ref().is_none_or(|read| read == text),
            "{payload:?} differs"
        );
        read.is_some()
    }
}

/// Hundreds of payloads of one batch are read back, also after a restart.
pub async fn payloads_are_read_as_they_were_appended(open: &Open) {
    let mut session = Session::start(open).await;
    let payloads: Vec<_> = (0..200).map(|seed| sample_payload(seed, 1_100)).collect();
    let mut run = SampleRun::plain(1);
    run.start();
    for payload in &payloads {
        run.step_with(payload);
    }
    session.tell(&mut run).await;
    for _ in 0..2 {
        session.expect(&run).await;
        for payload in &payloads {
            assert!(session.has(payload).await, "{payload:?} is missing");
        }
        assert!(!session.has(&sample_payload(200, 1_100)).await);
        session = session.restart(open).await;
    }
}

/// A range ends where the payload does, and may begin and end anywhere in a block.
pub async fn any_range_of_a_payload_is_read(open: &Open) {
    let session = Session::start(open).await;
    let mut run = SampleRun::plain(1);
    run.start();
    for size in [SIZES[0], 2 * BLOCK_BYTES, SIZES[1]] {
        let payload = sample_payload(1, size);
        session.tell(run.step_with(&payload)).await;
        let text = payload.value.as_str().as_bytes();
        let places = [
            0,
            1,
            BLOCK_BYTES,
            BLOCK_BYTES + 1,
            size - 1,
            size,
            usize::MAX,
        ];
        for (from, to) in places
            .into_iter()
            .flat_map(|from| places.map(|to| (from, to)))
        {
            let wanted = text.get(from..to.min(size)).unwrap_or_default();
            let read = session.range(&payload, from..to).await;
            assert!(read.as_deref() == Some(wanted), "{from}..{to} of {size}");
        }
    }
}

/// An append without payloads does not overtake one with payloads, and closing waits for both.
pub async fn appends_with_payloads_keep_their_order(open: &Open) {
    let session = Session::start(open).await;
    let mut run = SampleRun::plain(1);
    let epoch = session.epoch(run.start().run);
    let payloads = [SIZES[1], SIZES[0], SIZES[1] + 1].map(|size| sample_payload(1, size));
    let mut writes = Vec::new();
    for payload in &payloads {
        writes.push(session.write(run.step_with(payload).next_batch(epoch)));
        writes.push(session.write(run.step("1").next_batch(epoch)));
    }
    let close = async { session.store.close().await };
    let (outcomes, closed) = futures_util::future::join(join_all(writes), close).await;
    assert!(
        closed.is_ok() && outcomes.iter().all(Result::is_ok),
        "{outcomes:?}"
    );
    let late = run
        .clone()
        .step_with(&sample_payload(2, SIZES[0]))
        .next_batch(epoch);
    assert!(matches!(session.write(late).await, Err(Error::Fatal(_))));
    let session = session.restart(open).await;
    session.expect(&run).await;
    for payload in &payloads {
        assert!(session.has(payload).await);
    }
}

/// A fenced or conflicting append leaves no payload behind, and removes none that another run uses.
pub async fn a_refused_append_leaves_no_payload(open: &Open) {
    let mut session = Session::start(open).await;
    for size in SIZES {
        let (own, shared) = (sample_payload(1, size), sample_payload(2, size));
        let (mut run, mut other) = (SampleRun::plain(1), SampleRun::plain(size as u64));
        session.tell(other.start().step_with(&shared)).await;
        let old = session.epoch(run.run);
        session = session.restart(open).await;
        run.start().step_with(&own).step_with(&shared);
        let fenced = session.write(run.next_batch(old)).await;
        assert!(matches!(fenced, Err(Error::Fenced { .. })), "{fenced:?}");
        assert!(!session.has(&own).await);
        let gap = session.write(run.batch(1, 6, session.epoch(run.run))).await;
        assert_conflict(&gap, Seq(0), "a run without its first event");
        session.store.checkpoint().await.expect("a checkpoint");
        assert!(!session.has(&own).await && session.has(&shared).await);
    }
}

/// A payload of two runs stays when one is removed, and goes with the other. A repeated append counts once.
pub async fn a_payload_goes_with_its_last_run(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    // Use the first size twice, to check that a removed payload can be stored again.
    for size in [SIZES[0], SIZES[0], SIZES[1]] {
        let (own, shared) = (sample_payload(1, size), sample_payload(2, size));
        let (mut first, mut second) = (SampleRun::plain(1), SampleRun::plain(2));
        first.start().step_with(&own).step_with(&shared);
        let append = first.next_batch(session.epoch(first.run));
        for _ in 0..2 {
            session.write(append.clone()).await.expect("it is durable");
        }
        session.tell(second.start().step_with(&shared)).await;
        session.tell(first.end(RunStatus::Completed)).await;
        retire(session.store.clone()).await;
        assert!(!session.has(&own).await && session.has(&shared).await);
        session = session.restart(open).await;
        assert!(!session.has(&own).await && session.has(&shared).await);
        session.tell(second.end(RunStatus::Completed)).await;
        retire(session.store.clone()).await;
        assert!(!session.has(&shared).await);
    }
}

/// A failed run that is retried keeps its payloads, even when retention would be due for its first end.
pub async fn a_reopened_run_keeps_its_payloads(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    let (before, after) = (sample_payload(1, SIZES[0]), sample_payload(2, SIZES[0]));
    let mut run = SampleRun::plain(1);
    session
        .tell(run.start().step_with(&before).end(RunStatus::Failed))
        .await;
    session = session.restart(open).await;
    session.tell(run.reopen().step_with(&after)).await;
    for _ in 0..2 {
        retire(session.store.clone()).await;
        assert!(session.has(&before).await && session.has(&after).await);
        session = session.restart(open).await;
    }
    session.tell(run.end(RunStatus::Completed)).await;
    retire(session.store.clone()).await;
    assert!(!session.has(&before).await && !session.has(&after).await);
}

/// A payload is kept if a new run writes it while the last run that used it is being removed.
pub async fn a_payload_stays_when_it_comes_during_its_removal(open: &Open, retire: &Retire) {
    let session = Session::start(open).await;
    let payload = sample_payload(1, SIZES[0]);
    for number in 0..20 {
        let mut run = SampleRun::plain(number);
        let write = async {
            // Delay the append a little more each time, so that it meets each stage of the removal.
            for _ in 0..number {
                session.store.probe().await.expect("a probe");
            }
            session.tell(run.start().step_with(&payload)).await;
        };
        futures_util::future::join(retire(session.store.clone()), write).await;
        assert!(session.has(&payload).await, "run {number} has lost it");
        session.tell(run.end(RunStatus::Completed)).await;
    }
}

/// A run, and a single batch of it, may be larger than the largest value.
pub async fn a_huge_run_is_loaded_wherever_it_is(open: &Open) {
    let mut session = Session::start(open).await;
    let output = sample_payload(1, 16 << 10).value;
    let mut run = SampleRun::plain(1);
    run.start();
    for steps in [1_100, 1_000] {
        for _ in 0..steps {
            run.step(output.as_str());
        }
        session.tell(&mut run).await;
        session.store.passivate(run.run);
        session.store.checkpoint().await.expect("a checkpoint");
        session.expect(&run).await;
        session = session.restart(open).await;
    }
    assert!(run.events().bytes.len() > 2 * codec::VALUE_BYTES);
    session.tell(run.end(RunStatus::Failed)).await;
    session = session.restart(open).await;
    session.expect(&run).await;
    session.tell(run.reopen()).await;
    session.expect(&run).await;
}
