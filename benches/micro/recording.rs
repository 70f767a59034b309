//! What it costs to record with the recorder of a node that serves, and to read it.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crane::metrics::Recorder;
use criterion::Criterion;
use metrics::{counter, gauge, histogram};

/// What is recorded.
const TOOK: Duration = Duration::from_micros(300);

/// Measures all of it.
pub(crate) fn measure(criterion: &mut Criterion) {
    let recorder = Recorder::default();
    let (histogram, counter, gauge) = metrics::with_local_recorder(&recorder, || {
        let histogram = histogram!("bench_seconds");
        (histogram, counter!("bench_total"), gauge!("bench"))
    });
    let mut group = criterion.benchmark_group("recording");
    group.bench_function("a sample", |bencher| {
        bencher.iter(|| histogram.record(black_box(TOOK)));
    });
    group.bench_function("a count", |bencher| {
        bencher.iter(|| counter.increment(black_box(1)));
    });
    group.bench_function("a gauge", |bencher| {
        bencher.iter(|| gauge.increment(black_box(1.0)));
    });
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                histogram.record(TOOK);
                // A step takes about so long.
                thread::sleep(Duration::from_micros(10));
            }
        });
        group.bench_function("a sample, while another thread records", |bencher| {
            bencher.iter(|| histogram.record(black_box(TOOK)));
        });
        stop.store(true, Ordering::Relaxed);
    });
    group.bench_function("rendering", |bencher| bencher.iter(|| recorder.render()));
    group.finish();
}
