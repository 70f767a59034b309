//! The waits of a run that somebody can end: for a signal, a person's yes or no, a person's answer. They are
//! known without a look at the other steps, and by kind and number they are a part of what stores keep about
//! each run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::run::Run;
use crate::time::Timestamp;

/// Open waits of one kind, of a run or of many. It is stored as it stands here, and cannot get new fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenWaits {
    /// What ends them; one of [`WaitKind::ANSWERABLE`].
    pub kind: WaitKind,
    /// How many.
    pub count: u32,
    /// When the oldest of them began.
    pub since: Timestamp,
}

impl OpenWaits {
    /// All of these together: one for each kind, in the order of [`WaitKind::ALL`].
    pub fn sum(all: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut sums: Vec<Self> = Vec::new();
        for waits in all {
            match sums.iter_mut().find(|sum| sum.kind == waits.kind) {
                Some(sum) => {
                    sum.count = sum.count.saturating_add(waits.count);
                    sum.since = sum.since.min(waits.since);
                }
                None => sums.push(waits),
            }
        }
        sums.sort_unstable_by_key(|sum| sum.kind as u8);
        sums
    }
}

impl Run {
    /// The number of signals that no wait has taken, by name.
    pub fn unused_signals(&self) -> BTreeMap<&str, usize> {
        self.facts.signals.counts()
    }

    /// The steps with a wait that somebody can end and nobody has, in their order.
    pub fn open_waits(&self) -> impl Iterator<Item = (StepIndex, WaitKind)> {
        let asking = self.facts.agenda.asking.iter();
        asking
            .filter(|(step, _)| !self.facts.agenda.unsettled.contains(*step))
            .map(|(step, kind)| (*step, *kind))
    }

    /// How many such waits there are, by kind. Most runs have none, and then it costs nothing.
    pub fn count_waits(&self) -> Box<[OpenWaits]> {
        if self.facts.agenda.asking.is_empty() {
            return Box::default();
        }
        let waits = self.open_waits().filter_map(|(step, kind)| {
            let since = self.step(step)?.attempted_at;
            Some(OpenWaits {
                kind,
                count: 1,
                since,
            })
        });
        OpenWaits::sum(waits).into()
    }
}
