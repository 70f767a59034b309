//! What happens to a call between its `step_started` and its outcome. Most calls end quickly, and have no event in
//! between. For the others, the journal must say where they are, since that decides what a crash or a cancel means for
//! them:
//!
//! * `tool_queue`: the call waits for a permit of one of the node's own tools. It has not begun, so it is safe to
//!   start again.
//! * `workers`: the call waits for a worker, or a worker has taken it. It outlives a crash of the node.
//! * `untaken`: an at-most-once call is cancelled before any worker took it, so it is known to have had no effect.
//! * `recover`: the call was executing on the node when that crashed, so its attempt is lost.

pub(super) mod recover;
mod tool_queue;
mod untaken;
mod workers;
