//! Divides the budget of an evaluation among its cases.
//!
//! Cases run in batches called *waves*. A wave splits the remaining budget evenly, and the next wave begins only after
//! it has ended, so the shares in use never exceed the budget. The first wave has one case. Later waves are sized so
//! that each case gets several times what the most expensive case has cost so far. A case whose share was too small
//! runs again, alone and with the whole remaining budget. If that is not enough either, the evaluation stops.

use serde::{Deserialize, Serialize};

use super::{Finished, Order};
use crate::limits;
use crate::money::Usd;

/// A share is at least this many times the cost of the costliest case, and a wave at most this many times as wide as
/// the one before.
const MARGIN: u64 = 4;

/// The work on one case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The index of its source run in `Order::cases`.
    pub index: usize,
    /// Whether an earlier task of this case had too little money.
    pub is_repeat: bool,
    /// What it may spend.
    pub usd: Option<Usd>,
}

/// The progress of an evaluation. It is stored as JSON, in the outputs of the evaluation's steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waves {
    /// The first case that has had no task.
    next: usize,
    /// Cases of the last wave.
    width: usize,
    spent: Usd,
    costliest: Usd,
    /// Cases whose share was too small.
    again: Vec<usize>,
    /// Whether no wave follows.
    pub done: bool,
}

impl Waves {
    /// Begins the next wave.
    pub fn deal(&mut self, order: &Order) -> Vec<Task> {
        let left = order.usd.map(|usd| usd.0.saturating_sub(self.spent.0));
        let task = |index, is_repeat, width: usize| Task {
            index,
            is_repeat,
            usd: left.map(|left| Usd(left / width as u64)),
        };
        if let Some(index) = self.again.pop() {
            self.width = 1;
            return vec![task(index, true, 1)];
        }
        let affordable = left.map_or(u64::MAX, |left| {
            let fitting = left.checked_div(self.costliest.0.saturating_mul(MARGIN));
            fitting.unwrap_or(u64::MAX).min(self.width as u64 * MARGIN)
        });
        let width = affordable.clamp(1, limits::WAVE_CASES as u64) as usize;
        let cases = self.next..order.cases.len().min(self.next + width);
        (self.next, self.width) = (cases.end, cases.len());
        cases.map(|index| task(index, false, self.width)).collect()
    }

    /// Ends the wave with the results of its tasks.
    pub fn settle(&mut self, order: &Order, finished: &[Finished]) {
        let left = order
            .usd
            .map_or(0, |usd| usd.0.saturating_sub(self.spent.0));
        let share = Usd(left / self.width.max(1) as u64);
        for task in finished.iter().rev() {
            self.spent.0 = self.spent.0.saturating_add(task.spent.0);
            self.costliest = self.costliest.max(task.spent);
            if task.case.is_none() {
                self.costliest = self.costliest.max(share);
                self.again.push(task.index);
                self.done |= self.width == 1;
            }
        }
        self.done |= self.again.is_empty() && self.next >= order.cases.len();
    }
}
