//! How nodes find each other, divide the shards among them, and send each other requests.
//!
//! ```text
//!   gossip      who is there, and how are they          a hint: sealed datagrams, chitchat
//!   ownership   who acts for which shard, and when      pure: step(now, Event) -> Vec<Action>
//!   gateway     how a node asks another                 the one remotable actor, over ractor_cluster
//!   streams     how the store reaches its copies        authenticated byte streams, on the same port
//! ```
//!
//! **Gossip is a hint, the store is the truth.** A false suspicion costs a look-up, never an owner:
//! whose word counts in a shard is decided by the store's epochs.
//!
//! Architecture Invariant: this crate is the only one that names `ractor_cluster` and `chitchat`.
//! It never sees the actors of a node; it reaches them through the small traits that are named
//! `ports`, which the node implements.

pub mod clock;
pub mod gateway;
pub mod gossip;
pub mod leases;
pub mod metrics;
pub mod network;
pub mod ownership;
pub mod ports;
pub mod secret;
pub mod streams;

pub use ownership::protocol::Owner;

/// Sends `value`, unless it is the last one that was sent. Returns whether it has sent it.
fn send_change<T: PartialEq>(info: &tokio::sync::watch::Sender<T>, value: T) -> bool {
    info.send_if_modified(|last| {
        let changed = *last != value;
        if changed {
            *last = value;
        }
        changed
    })
}

/// Eight bytes that nobody can guess; zero if the system gives none.
fn random() -> u64 {
    let mut bytes = [0; 8];
    let _ = getrandom::fill(&mut bytes);
    u64::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests;
