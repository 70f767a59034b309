//! The failure detector: a node is alive as long as its heartbeat counter increases.
//!
//! Silence is counted in this node's own gossip rounds, not in time. So neither a slower idle pace nor a stall of this
//! node makes another node look down, which a detector that learns the usual interval could not guarantee.

use std::collections::HashMap;
use std::sync::Arc;

use chitchat::{Chitchat, ChitchatId, NodeState};
use crane_core::{Generation, NodeName};

use super::driver::INCARNATION_BITS;
use super::info::NodeInfo;
use super::members::Observation;
use crate::ownership::protocol::Phase;

/// The state of one incarnation (*life*) of another node, as of the last round.
struct Life {
    heartbeat: u64,
    /// Rounds since its heartbeat has moved; `None` while it is down, and before the first move.
    silent: Option<u32>,
    /// What it has published, with the version of that: most rounds bring nothing new.
    info: (u64, Arc<NodeInfo>),
}

#[derive(Default)]
pub(super) struct Detector {
    lives: HashMap<ChitchatId, Life>,
}

impl Detector {
    /// Lists the other nodes, once a round. Those that were silent for `patience` rounds are not alive.
    pub(super) fn observe(&mut self, chitchat: &Chitchat, patience: u32) -> Vec<Observation> {
        let (me, states) = (chitchat.self_chitchat_id(), chitchat.node_states());
        self.lives.retain(|id, _| states.contains_key(id));
        // Skip the nodes of which only the name is known so far.
        let others = states
            .iter()
            .filter(|(id, state)| id.node_id != me.node_id && state.max_version() > 0);
        others
            .map(|(id, state)| {
                let life = self.lives.entry(id.clone()).or_insert_with(|| Life {
                    heartbeat: state.heartbeat().into(),
                    silent: None,
                    info: Default::default(),
                });
                life.update(state, patience);
                Observation {
                    node: NodeName::new(id.node_id.clone()),
                    generation: Generation(id.generation_id >> INCARNATION_BITS),
                    address: id.gossip_advertise_addr,
                    alive: life.silent.is_some(),
                    heartbeat: life.heartbeat,
                    info: life.info.1.clone(),
                }
            })
            .collect()
    }

    /// Whether a node that counts as alive has missed the last round.
    pub(super) fn misses_any(&self) -> bool {
        let mut lives = self.lives.values();
        lives.any(|life| life.silent > Some(0) && life.info.1.phase != Phase::Left)
    }
}

impl Life {
    fn update(&mut self, state: &NodeState, patience: u32) {
        let heartbeat = state.heartbeat().into();
        self.silent = if std::mem::replace(&mut self.heartbeat, heartbeat) == heartbeat {
            let silent = self.silent.map(|rounds| rounds + 1);
            silent.filter(|rounds| *rounds < patience)
        } else {
            Some(0)
        };
        if self.info.0 != state.max_version() {
            let info = NodeInfo::from_keys(state.key_values());
            self.info = (state.max_version(), Arc::new(info));
        }
    }
}
