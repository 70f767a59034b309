//! The values in a record and in an answer that mean something to the node. `codec/value_ids.rs` has their ids.

/// What the id of a value says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueId<'a> {
    /// A value that only its function understands, such as a time or a random number.
    Drawn(&'a str),
    /// An id that belongs to the node. A function cannot record a value under it.
    Reserved(&'a str),

    // An SDK sends these.
    /// The ids of the waits that the function's replay has passed. The value is not stored.
    PassedWaits,
    /// The ids of the times that the function itself has read begin with this `prefix`.
    Clock { prefix: &'a str },
    /// Whether the function leaves the interrupted turns of its thread to its agents.
    InterruptedTurns,
    /// The SDK follows the second rules or later ones.
    Rules,
    /// The names of the positional arguments of the call with this id.
    Parameters { call: &'a str },

    // The node sends these with the start of a local call.
    /// The approval of the call with this id, and how often its reference has changed.
    StartTerms { call: &'a str },
    /// The recorded input of the call with this id.
    StartInput { call: &'a str },
}
