//! How a [replay](crate::run::replays) takes the results of its calls from the run that it replays, its *source*. A
//! call that is answered from the source is *kept*. A call that the source did not make is a *miss*. An *entered* step
//! is declared with `replay="enter"`, and the source was *cut short* where it left a call without an outcome.
//!
//! ```text
//!   a call is ready ── has the source made it? ── yes ──> step_kept
//!                          │ no
//!                          ├── a model, echo, calculator, an entered step ──> it runs
//!                          ├── on_miss: next ──> step_approximated, step_kept
//!                          ├── the source was cut short here ──> it waits for the same to happen
//!                          └── replay_diverged
//! ```
//!
//! Agents and workflows follow their source as in any fork. Children, and the agents, plans and workflows that a function
//! calls, are replayed in turn. [`source`] reads a source, [`serve`] decides, and [`record`] lists what a run has done.

mod calls;
mod record;
mod serve;
mod source;

use crate::event::Remembered;
use crate::ids::{Address, Seq, StepIndex};
use crate::run::Run;
pub use record::ChildRecord;

impl Run {
    /// What a replay adds to the fold of `step_kept`: it marks the source's call as used. A workflow's calls are copied
    /// before its function runs, so such a call stays *unreached*, and unused, until the function makes it.
    pub(super) fn note_replayed(&mut self, step: StepIndex, done: &Remembered, event: Seq) {
        let is_inherited = self.call_state(step).is_some_and(|call| call.is_kept);
        let Some(replay) = &mut self.facts.replay else {
            return;
        };
        if is_inherited {
            replay.mark_unreached(step);
        } else if let Some(call) = &done.call {
            replay.index_mut().mark_used(call, event);
            if let Some(detail) = &call.detail {
                self.describe_error(step, detail.clone());
            }
        }
    }

    /// The fold of `calls_reused`.
    pub(in crate::run) fn reuse_calls(&mut self, steps: &[Address]) {
        for address in steps {
            let step = self.find(address.as_str());
            let both = self.facts.replay.as_mut().zip(self.facts.memory.as_ref());
            let Some(((replay, memory), step)) = both.zip(step) else {
                continue;
            };
            replay.mark_reached(step);
            if let Some(event) = memory.kept.get(&step)
                && let Some(call) = memory.steps.get(event).and_then(|done| done.call.as_ref())
            {
                replay.index_mut().mark_used(call, *event);
            }
        }
    }
}
