//! Opens the store of a stopped member that is the only one in its cluster, and therefore has all of the cluster's
//! writes. Moving a store into PostgreSQL needs this. If a file in the directory (a `Note`) says that the store lost
//! acknowledged writes, that loss is first recorded (*marked*) in the store.

use std::sync::Arc;

use crane_consensus::Replica;
use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, ShardId};

use super::directory::{self, NodeFile};
use super::machine::Machine;
use super::{LOG_BYTES, inspect};
use crate::Error;
use crate::embedded::rewound::Note;
use crate::embedded::{self, EmbeddedStore, read};

/// Applies the member's whole log, and returns its store and the highest epoch of any shard. Blocks.
pub(crate) fn open(local: &embedded::Options) -> Result<(Arc<EmbeddedStore>, Epoch), Error> {
    let (dir, log) = (&local.dir, inspect(local.clone())?);
    if NodeFile::read(dir)?.is_recovering {
        let problem = "the recovery of this node was interrupted; run crane store recover again";
        return Err(Error::Unsuitable(problem.into()));
    }
    if log.members != [log.node] {
        let problem = format!(
            "{} belongs to a cluster with other members, which may have later writes and could go on without it; \
             start the cluster, remove the others with crane cluster remove, and stop this node again",
            dir.display()
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    let store = Arc::new(EmbeddedStore::open_replica(local)?);
    let machine = Machine::new(Arc::clone(&store), Arc::default(), true)?;
    let options = directory::log_options(LOG_BYTES)?;
    let mut replica = Replica::open(directory::open_disk(dir)?, machine, options)?;
    replica.flush(|_, _| {})?;
    replica.machine().check()?;
    if let Some(note) = Note::read(dir)? {
        store.mark_only_member(&note, (local.now)())?;
    }
    let ownership = read(&replica.machine().ownership);
    let epochs = (0..SHARD_COUNT).map(|shard| ownership.epoch(ShardId(shard)));
    let epoch = epochs.fold(store.epoch(), Ord::max);
    Ok((store, epoch))
}
