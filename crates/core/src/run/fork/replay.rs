//! How a [replay](crate::run::replays) takes the results of its calls from the run that it replays, its *source*. A
//! replay is a fork that tries a new prompt, model or code on an old run, and must have no effects. A plain fork simply
//! makes a call that the source has not made. In a replay, only models and a few harmless calls may run, and any other
//! such call is a *miss*.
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
//! An entered step is declared with `replay="enter"`, which allows its body to run. The source was cut short where it
//! left a call without an outcome, as in a group that timed out. The replay may be about to leave that group too, so a
//! miss there is no failure yet.
//!
//! Agents and workflows follow their source as in any fork. Children, and the agents, plans and workflows that a
//! function calls, are replayed in turn. [`source`] reads a source, [`races`] its order of ends, [`serve`] decides, and
//! [`record`] lists what a run has done.

mod calls;
mod races;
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

    /// Folds `calls_reused`, which says that the function has now made these copied calls. Only from here on do they
    /// count as calls of the replay, and the source's calls as used.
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
