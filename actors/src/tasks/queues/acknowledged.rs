//! A cache of the tasks whose outputs recently became durable. A worker may still list such a task as held, and the
//! cache then saves a read of the store.
//!
//! A task id can be reused: an idempotency key gives a new run the id of a run that retention has removed, and a
//! database can lose commits. An entry is therefore valid only within its shard's epoch (`ShardTerm`), and only until a
//! task with the same id is queued.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::limits;

use crate::support::term::ShardTerm;
use crate::tasks::token::TaskId;

/// The latest tasks with durable outputs, in two generations.
#[derive(Debug, Default)]
pub(super) struct Acknowledged([HashMap<TaskId, Arc<ShardTerm>>; 2]);

impl Acknowledged {
    pub(super) fn insert(&mut self, id: TaskId, term: Arc<ShardTerm>) {
        if self.0[0].len() >= limits::ACKNOWLEDGED_TASKS {
            self.0.swap(0, 1);
            self.0[0].clear();
        }
        self.0[0].insert(id, term);
    }

    pub(super) fn remove(&mut self, id: TaskId) {
        for generation in &mut self.0 {
            generation.remove(&id);
        }
    }

    pub(super) fn contains(&self, id: TaskId) -> bool {
        let mut terms = self.0.iter().filter_map(|generation| generation.get(&id));
        terms.any(|term| !term.is_over())
    }
}
