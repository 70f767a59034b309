//! Reads the log of a stopped member without changing it, for example to choose the member from which to recover a
//! cluster.

use crate::log::Log;
use crate::{Disk, Error, Identity, Members, Options, codec};

/// What a log contains. The best member to [recover](crate::Replica::recover) has the highest
/// `last_term`, and among equals the highest `last_index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogInfo {
    /// The cluster and the member that the log belongs to.
    pub identity: Identity,
    /// The members after all changes in the log, committed or not. Empty before the first snapshot.
    pub members: Members,
    /// The newest entry; zero before the first snapshot.
    pub last_index: u64,
    /// The term of the newest entry.
    pub last_term: u64,
}

/// Reads and checks a log without changing it. Returns [`Error::Missing`] for an empty disk.
pub fn inspect<D: Disk>(disk: D, options: &Options) -> Result<LogInfo, Error> {
    let log = Log::open(disk, options)?;
    let snapshot = log.last_snapshot();
    let (mut members, mut last_term) = (snapshot.members.clone(), snapshot.term);
    for index in snapshot.index + 1..=log.last() {
        let entry = log.entry(index)?;
        last_term = entry.term;
        if codec::is_change(&entry)
            && let Ok(change) = codec::decode_change(&entry.context)
        {
            // A replica skips an impossible change, too.
            let _ = members.apply(&change);
        }
    }
    Ok(LogInfo {
        identity: log.identity(),
        members,
        last_index: log.last(),
        last_term,
    })
}
