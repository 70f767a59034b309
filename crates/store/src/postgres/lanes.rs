//! Which writer gets a write.
//!
//! A statement costs the database as much as dozens of its rows, so all writes go to the first writer until that is
//! loaded. A shard changes its writer only while it has no open write, so that its writes keep their order.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use crane_core::limits;

use super::lock;

/// The open writes of all writers.
#[derive(Debug, Default)]
pub(crate) struct Lanes(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    loads: [usize; limits::STORE_WRITERS],
    /// The writer of each shard with open writes, and their number.
    shards: HashMap<u16, (usize, usize)>,
}

/// A write that is open until this is dropped.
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
        let Open { loads, shards } = &mut *lock(&self.0);
        let (writer, open) = shards.entry(shard).or_insert_with(|| {
            let writers = || 0..loads.len();
            let with_room = writers().find(|writer| loads[*writer] < limits::WRITER_LOAD);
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
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let Open { loads, shards } = &mut *lock(&self.lanes.0);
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
