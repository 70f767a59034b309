//! The turns of the three priorities within one tenant.

use crate::tenant::Priority;

/// When each priority is due, in a time that only the tenant's turns move.
#[derive(Clone, Copy, Debug)]
pub(super) struct Classes {
    now: u64,
    due: [u64; 3],
}

impl Default for Classes {
    fn default() -> Self {
        Self {
            now: 0,
            due: Priority::ALL.map(stride),
        }
    }
}

impl Classes {
    /// The lowest goes first.
    pub(super) fn rank(&self, priority: Priority) -> (u64, Priority) {
        (self.due[priority as usize].max(self.now), priority)
    }

    /// The priorities in the order of their turns.
    pub(super) fn order(&self) -> [Priority; 3] {
        let mut order = Priority::ALL;
        order.sort_unstable_by_key(|priority| self.rank(*priority));
        order
    }

    /// Counts a turn. A priority that has nothing `waiting` earns none meanwhile.
    pub(super) fn charge(&mut self, served: Priority, waiting: [usize; 3]) {
        self.now = self.rank(served).0;
        for priority in Priority::ALL {
            if priority == served || waiting[priority as usize] == 0 {
                self.due[priority as usize] = self.now + stride(priority);
            }
        }
    }
}

/// The time between two turns of a priority.
fn stride(priority: Priority) -> u64 {
    u64::from(Priority::High.turns() / priority.turns())
}
