//! Stride scheduling between the three priorities within one tenant of the fair queue. Higher priorities are served
//! more often, but none starves.

use crate::tenant::Priority;

/// When each priority is due next, in a virtual time that advances only when the tenant is served.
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
    /// The sort key of a priority. The lowest is served first.
    pub(super) fn rank(&self, priority: Priority) -> (u64, Priority) {
        (self.due[priority as usize].max(self.now), priority)
    }

    /// The priorities in the order of their turns.
    pub(super) fn order(&self) -> [Priority; 3] {
        let mut order = Priority::ALL;
        order.sort_unstable_by_key(|priority| self.rank(*priority));
        order
    }

    /// Records that an entry was served. A priority with nothing `waiting` builds up no credit meanwhile.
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
