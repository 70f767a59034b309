//! A histogram that counts each sample into its bucket at once.
//!
//! Runs record two samples for each step. The exporter's own histogram queues them for a thread that sorts them
//! later, which costs several times as much.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use metrics::HistogramFn;

/// Most bounds of a histogram.
pub(super) const MOST_BOUNDS: usize = 22;
/// The counts are split into this many stripes, so that threads seldom write to the same cache line.
const STRIPES: usize = 8;

/// The samples of one metric with one set of labels.
#[derive(Debug)]
pub(super) struct Histogram {
    bounds: &'static [f64],
    stripes: [Stripe; STRIPES],
}

#[derive(Debug, Default)]
#[repr(align(64))]
struct Stripe {
    /// The bits of an `f64`.
    sum: AtomicU64,
    /// The samples that are at most each bound and above the one before it, and then those above all.
    counts: [AtomicU64; MOST_BOUNDS + 1],
}

/// What a histogram has counted.
#[derive(Debug, PartialEq)]
pub(super) struct Totals {
    /// Each bound, with the samples that are at most that.
    pub(super) buckets: Vec<(f64, u64)>,
    pub(super) count: u64,
    pub(super) sum: f64,
}

impl Histogram {
    /// An empty histogram with these rising bounds, at most [`MOST_BOUNDS`].
    pub(super) fn new(bounds: &'static [f64]) -> Self {
        Self {
            bounds,
            stripes: Default::default(),
        }
    }

    pub(super) fn totals(&self) -> Totals {
        let stripes = || self.stripes.iter();
        let in_bucket = |bucket: usize| -> u64 {
            let counts = stripes().map(|stripe| stripe.counts[bucket].load(Ordering::Relaxed));
            counts.sum()
        };
        let (mut buckets, mut count) = (Vec::new(), 0);
        for (bucket, bound) in self.bounds.iter().enumerate() {
            count += in_bucket(bucket);
            buckets.push((*bound, count));
        }
        let sums = stripes().map(|stripe| f64::from_bits(stripe.sum.load(Ordering::Relaxed)));
        Totals {
            buckets,
            count: count + in_bucket(self.bounds.len()),
            sum: sums.sum(),
        }
    }
}

impl HistogramFn for Histogram {
    fn record(&self, sample: f64) {
        let stripe = &self.stripes[stripe_of_thread()];
        let bucket = self.bounds.iter().position(|bound| sample <= *bound);
        stripe.counts[bucket.unwrap_or(self.bounds.len())].fetch_add(1, Ordering::Relaxed);
        let add = |sum| (f64::from_bits(sum) + sample).to_bits();
        stripe.sum.update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
}

fn stripe_of_thread() -> usize {
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static STRIPE: usize = THREADS.fetch_add(1, Ordering::Relaxed) % STRIPES;
    }
    STRIPE.with(|stripe| *stripe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_of_all_threads_are_added_up() {
        let histogram = Histogram::new(&[1.0, 2.0]);
        std::thread::scope(|threads| {
            for _ in 0..2 * STRIPES {
                threads.spawn(|| [0.5, 1.0, 1.5, 3.0].map(|sample| histogram.record(sample)));
            }
        });
        let expected = Totals {
            buckets: vec![(1.0, 32), (2.0, 48)],
            count: 64,
            sum: 96.0,
        };
        assert_eq!(histogram.totals(), expected);
    }
}
