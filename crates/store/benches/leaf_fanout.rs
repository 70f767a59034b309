//! Measures sled with snapshot-sized rows for several leaf sizes. `LEAF_FANOUT` was chosen from these results, so run
//! this again for a new version of sled.
//!
//! `cargo bench -p crane-store` prints the rates per second. The benchmark is here because only this crate uses sled.

#![allow(clippy::print_stdout, reason = "printing is what it is for")]

#[path = "../../../benches/common/quick.rs"]
mod quick;

use std::time::Instant;

use crane_core::RunId;

/// The size in bytes and the number of the rows: for runs of ten steps, and for runs with large payloads.
const ROWS: [(usize, u32); 2] = [(1_200, 50_000), (60_000, 2_000)];
/// Rows of a batch, as a checkpoint writes them.
const BATCH: u64 = 512;
/// The number of batches between two flushes.
const FLUSH_AFTER: u64 = 8;

fn main() {
    // Measure everything twice. On a busy machine, the second round shows how much is noise.
    for _ in 0..2 {
        measure::<16>();
        measure::<32>();
        measure::<64>();
        measure::<128>();
        measure::<1024>();
    }
}

fn measure<const FANOUT: usize>() {
    for (bytes, rows) in ROWS {
        let rows = u64::from(quick::scaled(rows));
        let dir = tempfile::tempdir().expect("a directory");
        let config = sled::Config::new()
            .path(dir.path())
            .cache_capacity_bytes(64 << 20)
            .flush_every_ms(None)
            .zstd_compression_level(1);
        let db = config.open::<FANOUT>().expect("sled opens");
        let fill = write(&db, bytes, rows, rows, 1);
        // Overwrite a fifth of the rows, in scattered order.
        let over = write(&db, bytes, rows, rows / 5, 7_919);
        let begun = now();
        let read = db.iter().count();
        let scan = begun.elapsed();
        let disk = db.size_on_disk().expect("its size") >> 20;
        println!(
            "fanout {FANOUT:5}, {bytes:6} bytes: fill {fill:7.0} rows/s, overwrite {over:7.0} \
             rows/s, {read} rows read in {scan:?}, {disk} MiB on disk"
        );
    }
}

/// Writes `count` of the `rows` rows, advancing by `stride` each time. Returns the rows written per second.
fn write<const FANOUT: usize>(
    db: &sled::Db<FANOUT>,
    bytes: usize,
    rows: u64,
    count: u64,
    stride: u64,
) -> f64 {
    let begun = now();
    for first in (0..count).step_by(BATCH as usize) {
        let mut batch = sled::Batch::default();
        for number in first..(first + BATCH).min(count) {
            // Keys are ordered by time, as run ids are.
            let key = RunId::from_time(number * stride % rows, [7; 10]);
            batch.insert(&key.to_bytes()[..], value(number, bytes));
        }
        db.apply_batch(batch).expect("the batch is applied");
        if (first / BATCH) % FLUSH_AFTER == FLUSH_AFTER - 1 {
            db.flush().expect("sled flushes");
        }
    }
    db.flush().expect("sled flushes");
    count as f64 / begun.elapsed().as_secs_f64()
}

/// A value of which half is compressible, like text.
fn value(number: u64, bytes: usize) -> Vec<u8> {
    let byte = |at: u64| match at % 2 {
        0 => b'x',
        _ => (at ^ number)
            .wrapping_mul(0x9E37_79B9_7F4A_7C15)
            .to_be_bytes()[0],
    };
    (0..bytes as u64).map(byte).collect()
}

#[allow(clippy::disallowed_methods, reason = "real time is what is measured")]
fn now() -> Instant {
    Instant::now()
}
