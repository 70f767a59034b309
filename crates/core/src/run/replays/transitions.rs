//! Checks that the events of a replay occur only in a replay, and only in the right phase. [`super::state`] folds
//! them.
//!
//! A replay repeats another run, its *source*, with the recorded results. It begins as a fork of that run, and must
//! become a replay while it is still pending, before any step could make a real call.

use crate::run::{Phase, Run};

/// An event that only a replay records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum ReplayEvent {
    /// `run_replayed`: a fork becomes a replay.
    Begun,
    /// `run_rehearsed`: the replay tries new code on a function that is still open in its source.
    Rehearsed,
    /// `replay_diverged`: the replay cannot follow its source.
    Diverged,
    /// `step_approximated`: a step takes the outcome of a call with another input.
    Approximated,
    /// `calls_reused`: a function has reached calls that were copied from the source.
    CallsReused,
}

/// How a run relates to a source. Every replay begins as a fork.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Original,
    Fork,
    Replay,
}

impl Stage {
    fn of(run: &Run) -> Self {
        if run.is_replay() {
            Self::Replay
        } else if run.facts.memory.is_some() {
            Self::Fork
        } else {
            Self::Original
        }
    }

    /// The transition table.
    fn accepts(self, event: ReplayEvent, phase: Phase) -> bool {
        use ReplayEvent::{Approximated, Begun, CallsReused, Diverged, Rehearsed};
        use Stage::{Fork, Original, Replay};

        let is_pending = phase == Phase::Pending;
        let is_running = matches!(phase, Phase::Running | Phase::Failing);
        match (self, event) {
            (Fork | Replay, Begun) | (Replay, Rehearsed) => is_pending,
            // A source that cannot be replayed at all makes the replay diverge before it starts.
            (Replay, Diverged) => is_pending || is_running,
            (Replay, Approximated) => true,
            (Replay, CallsReused) => is_running,

            (Original, Begun)
            | (Original | Fork, Rehearsed | Diverged | Approximated | CallsReused) => false,
        }
    }
}

/// Whether the run may record this event. For an event about a step, the caller also checks the status of the step.
pub(in crate::run) fn accepts(run: &Run, event: ReplayEvent) -> bool {
    Stage::of(run).accepts(event, run.phase)
}

#[cfg(test)]
mod tests {
    use super::ReplayEvent::{Approximated, Begun, CallsReused, Diverged, Rehearsed};
    use super::*;

    /// Checks that exactly the `expected` events may follow.
    #[track_caller]
    fn check(stage: Stage, phase: Phase, expected: &[ReplayEvent]) {
        let mut events = vec![Begun, Rehearsed, Diverged, Approximated, CallsReused];
        events.retain(|event| stage.accepts(*event, phase));
        assert_eq!(events, expected);
    }

    #[test]
    fn each_stage_accepts_its_events() {
        check(Stage::Original, Phase::Pending, &[]);
        check(Stage::Original, Phase::Running, &[]);
        check(Stage::Fork, Phase::Pending, &[Begun]);
        check(Stage::Fork, Phase::Running, &[]);

        let before_start = [Begun, Rehearsed, Diverged, Approximated];
        let after_start = [Diverged, Approximated, CallsReused];
        check(Stage::Replay, Phase::Pending, &before_start);
        check(Stage::Replay, Phase::Running, &after_start);
        check(Stage::Replay, Phase::Failing, &after_start);
        check(Stage::Replay, Phase::Cancelling, &[Approximated]);
    }
}
