//! The random numbers of a seed.

use std::cell::Cell;

thread_local! {
    /// The generator's state for the simulation's own choices.
    static CHOICES: Cell<u64> = const { Cell::new(0) };
    /// The generator's state for the bytes that Crane's code gets when it asks the system for randomness.
    static ENTROPY: Cell<u64> = const { Cell::new(0) };
}

pub(super) fn seed(seed: u64) {
    CHOICES.set(seed);
    ENTROPY.set(CHOICES.with(next));
}

/// SplitMix64.
fn next(state: &Cell<u64>) -> u64 {
    state.update(|state| state.wrapping_add(0x9e37_79b9_7f4a_7c15));
    let mut bits = state.get();
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

pub(super) fn entropy() -> u8 {
    ENTROPY.with(next) as u8
}

/// A random number below `limit`, or 0 if `limit` is 0.
pub(crate) fn below(limit: u64) -> u64 {
    CHOICES.with(next) % limit.max(1)
}

pub(crate) fn one_in(count: u64) -> bool {
    below(count) == 0
}

pub(crate) fn pick<T: Clone>(options: &[T]) -> T {
    options[below(options.len() as u64) as usize].clone()
}
