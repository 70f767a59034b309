//! Assigns each write to one of the store's writers (*lanes*), each of which has its own database connection. A write
//! is *open* from its submission until its acknowledgment. A writer's *load* is the number of its open writes, where a
//! large write counts as several.
//!
//! A statement costs the database as much as dozens of rows, so all writes go to the first writer until that one is
//! fully loaded. While commits are slow, as with a distant database, a write goes to the writer that will be free
//! first. A shard changes its writer only while it has no open write, so that its writes keep their order.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crane_core::limits;

use super::lock;

/// The open writes of all writers.
#[derive(Debug, Default)]
pub(crate) struct Lanes(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    loads: [usize; limits::STORE_WRITERS],
    /// Since when each writer waits for the database.
    busy_since: [Option<Duration>; limits::STORE_WRITERS],
    /// Whether each of the last two commits was slow.
    were_slow: [bool; 2],
    /// For each shard with open writes: its writer, and the number of those writes.
    shards: HashMap<u16, (usize, usize)>,
}

/// A guard that counts a write as open until it is dropped.
#[derive(Debug)]
pub(crate) struct Ticket {
    lanes: Arc<Lanes>,
    shard: u16,
    load: usize,
    /// The number of its writer.
    pub(crate) writer: usize,
}

impl Lanes {
    /// Chooses the writer for a write of so many bytes.
    pub(crate) fn enter(self: &Arc<Self>, shard: u16, bytes: usize) -> Ticket {
        let load = 1 + bytes / limits::WRITER_LOAD_BYTES;
        let Open {
            loads,
            busy_since,
            were_slow,
            shards,
        } = &mut *lock(&self.0);
        let (writer, open) = shards.entry(shard).or_insert_with(|| {
            let writers = || 0..loads.len();
            let with_room = writers()
                .filter(|writer| loads[*writer] < limits::WRITER_LOAD)
                .min_by_key(|writer| busy_since[*writer].filter(|_| *were_slow == [true; 2]));
            let writer = with_room.or_else(|| writers().min_by_key(|writer| loads[*writer]));
            (writer.unwrap_or_default(), 0)
        });
        *open += 1;
        loads[*writer] += load;
        Ticket {
            lanes: self.clone(),
            shard,
            load,
            writer: *writer,
        }
    }

    /// Notes that a writer sends a group of writes.
    pub(crate) fn begin(&self, writer: usize, now: Duration) {
        lock(&self.0).busy_since[writer] = Some(now);
    }

    /// Notes that a writer received the outcomes of its group.
    pub(crate) fn end(&self, writer: usize, now: Duration) {
        let mut open = lock(&self.0);
        let since = open.busy_since[writer].take().unwrap_or(now);
        open.were_slow = [open.were_slow[1], now >= since + limits::SLOW_COMMIT];
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let Open { loads, shards, .. } = &mut *lock(&self.lanes.0);
        loads[self.writer] -= self.load;
        match shards.get_mut(&self.shard) {
            Some((_, open @ 2..)) => *open -= 1,
            Some(_) | None => drop(shards.remove(&self.shard)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_while_commits_are_slow_a_write_goes_to_the_writer_that_is_free_first() {
        let (lanes, slow) = (Arc::new(Lanes::default()), limits::SLOW_COMMIT);
        let _open = lanes.enter(1, 0);
        for turn in 0..2 {
            lanes.begin(0, slow * turn);
            assert_eq!(lanes.enter(2, 0).writer, 0);
            lanes.end(0, slow * (turn + 1));
        }
        lanes.begin(0, slow * 2);
        assert_eq!([lanes.enter(1, 0).writer, lanes.enter(2, 0).writer], [0, 1]);
        lanes.begin(1, slow * 3);
        assert_eq!(lanes.enter(2, 0).writer, 0);
        lanes.end(1, slow * 3);
        assert_eq!(lanes.enter(2, 0).writer, 0);
    }

    #[test]
    fn a_shard_leaves_a_loaded_writer_only_when_none_of_its_writes_is_open() {
        let lanes = Arc::new(Lanes::default());
        let (first, second) = (lanes.enter(1, 0), lanes.enter(1, 0));
        let large = lanes.enter(2, limits::WRITER_LOAD * limits::WRITER_LOAD_BYTES);
        assert_eq!([first.writer, second.writer, large.writer], [0, 0, 0]);
        assert_eq!(lanes.enter(3, 0).writer, 1);
        drop(first);
        assert_eq!(lanes.enter(1, 0).writer, 0);
        drop(second);
        let moved = lanes.enter(1, 0);
        drop(large);
        assert_eq!([moved.writer, lanes.enter(1, 0).writer], [1, 1]);
        assert_eq!(lanes.enter(3, 0).writer, 0);
    }
}
