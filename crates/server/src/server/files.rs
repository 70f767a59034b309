//! How many files, and so connections, the system lets this process have open.

/// Files that are not connections of clients: the store's, those of the `http` tool, the streams.
const OTHERS: u64 = 512;

/// Raises the limit as far as the system allows and `connections` need, and returns it.
pub(crate) fn raise_limit(connections: usize) -> u64 {
    crane_system::allow_open_files(connections as u64 + OTHERS)
}

/// Raises the limit, and gives how many connections there can be.
pub(super) fn room_for(connections: usize) -> usize {
    let allowed = raise_limit(connections);
    // Where there is not even room for the others, half is better than none.
    let room = allowed.saturating_sub(OTHERS).max(allowed / 2).max(1);
    let room = usize::try_from(room).unwrap_or(usize::MAX);
    if room < connections {
        tracing::warn!(
            connections,
            room,
            "the limit of open files allows fewer connections than api.max_connections"
        );
    }
    room.min(connections)
}
