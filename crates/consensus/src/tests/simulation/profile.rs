//! What differs from seed to seed. Each seed leaves some faults out, so the others reach deeper.

use crate::Options;
use crate::random::Random;
use crate::tests::small_options;

/// Frequencies are "once in so many", and zero is never.
#[derive(Debug)]
pub(super) struct Profile {
    /// Three or five. One more node is a learner or waits to become one.
    pub(super) size: usize,
    /// Whether the cluster starts with one voter and may shrink to one. Then no disk is wiped.
    pub(super) shrinks: bool,
    pub(super) options: Options,
    /// Of rounds.
    pub(super) faults: usize,
    /// Of messages.
    pub(super) losses: usize,
    pub(super) duplicates: usize,
    pub(super) long_delays: usize,
    /// Most rounds that the other messages take.
    pub(super) latency: usize,
    /// Of flushes that send a vote: the node crashes and restarts at once.
    pub(super) crashes_after_vote: usize,
    /// Of rounds: a client has nothing to do.
    pub(super) pauses: usize,
    pub(super) recovers: bool,
}

impl Profile {
    pub(super) fn new(seed: u64, random: &mut Random) -> Self {
        Self {
            size: if seed % 4 == 3 { 5 } else { 3 },
            shrinks: random.one_in(4),
            options: Options {
                batch_bytes: random.pick(&[1, 150, 2000]),
                inflight_messages: random.pick(&[1, 4, 64]),
                pending_bytes: random.pick(&[2000, 100_000]),
                segment_bytes: random.pick(&[512, 2048, 8192]),
                snapshot_after_bytes: random.pick(&[200, 1500, 10_000]),
                keep_bytes: random.pick(&[0, 500, 5000]),
                cache_bytes: random.pick(&[0, 1000]),
                ..small_options(0)
            },
            faults: random.pick(&[5, 12, 30]),
            losses: random.pick(&[0, 50, 8]),
            duplicates: random.pick(&[0, 50, 8]),
            long_delays: random.pick(&[0, 100, 15]),
            latency: random.pick(&[1, 2, 4]),
            crashes_after_vote: random.pick(&[0, 6, 2]),
            pauses: random.pick(&[0, 2, 2]),
            recovers: random.one_in(4),
        }
    }
}
