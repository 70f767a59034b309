//! Raises the process's limit on open files, and computes how many connections fit within it.

/// The file descriptors reserved for everything but the connections of clients: the store, the `http` tool and the
/// streams.
const OTHERS: u64 = 512;

/// Raises the limit as far as the system allows and `connections` need, and returns it.
pub(crate) fn raise_limit(connections: usize) -> u64 {
    crane_system::allow_open_files(connections as u64 + OTHERS)
}

/// Raises the limit, and gives how many connections there can be.
pub(super) fn room_for(connections: usize) -> usize {
    let allowed = raise_limit(connections);
    // If the limit is too low for that reserve, connections still get half of it.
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
