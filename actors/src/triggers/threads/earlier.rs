//! The turns whose calls a thread remembers, so that a later turn does not repeat them unnoticed. The thread keeps only
//! the ids of their runs, in its head. `crane_core::run::EarlierCall` says what a later turn does with them.

use crane_core::run::EarlierCall;
use crane_core::{Run, RunId, Timestamp, limits};
use serde::{Deserialize, Serialize};

/// A turn that has left a call in doubt, may have left one in a child run, or was cut off after a call that is at most
/// once or approved.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct EarlierTurn {
    run: RunId,
    /// When it may be forgotten; `None` if it has ended with a call in doubt.
    until: Option<Timestamp>,
}

impl EarlierTurn {
    /// The entry of an ended turn, if later turns have to know its calls.
    pub(super) fn of(run: &Run, is_completed: bool) -> Option<Self> {
        // Nearly all turns complete without a doubt, and their calls need not be looked at.
        let may_have_doubts =
            run.may_have_unknown_calls() || run.possible_effects().next().is_some();
        let calls = match is_completed && !may_have_doubts {
            true => Vec::new(),
            false => run.calls_for_later_turns(),
        };
        let has_doubt = calls.iter().any(EarlierCall::is_in_doubt)
            || run.steps_with_unsettled_child().next().is_some();
        let is_cut_off = !is_completed && !calls.is_empty();
        if !has_doubt && !is_cut_off && run.children_for_later_turns().is_empty() {
            return None;
        }
        let ended = run.completed_at.unwrap_or(run.created_at);
        let until = (!has_doubt).then(|| ended.after(limits::CUT_OFF_CALLS_KEEP));
        Some(Self { run: run.id, until })
    }
}

/// Replaces what `turns` has of `run`, and forgets the turns that are too old or too many.
pub(super) fn remember(
    turns: &mut Vec<EarlierTurn>,
    run: RunId,
    entry: Option<EarlierTurn>,
    now: Timestamp,
) {
    turns.retain(|turn| turn.run != run && turn.until.is_none_or(|until| until > now));
    turns.extend(entry);
    if turns.len() > limits::EARLIER_TURNS {
        let without_doubt = turns.iter().position(|turn| turn.until.is_some());
        turns.remove(without_doubt.unwrap_or(0));
    }
}

/// The runs of these turns.
pub(super) fn runs_of(turns: &[EarlierTurn]) -> Vec<RunId> {
    turns.iter().map(|turn| turn.run).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn(number: u8, until: Option<i64>) -> EarlierTurn {
        let (run, until) = (RunId::from_bytes([number; 16]), until.map(Timestamp));
        EarlierTurn { run, until }
    }

    #[test]
    fn a_turn_with_a_doubt_outlasts_time_and_all_turns_without_one() {
        let (doubt, mut turns) = (turn(0, None), Vec::new());
        for entry in [doubt]
            .into_iter()
            .chain((1..=100).map(|it| turn(it, Some(5))))
        {
            remember(&mut turns, entry.run, Some(entry), Timestamp(1));
        }
        assert_eq!((turns.len(), turns[0]), (limits::EARLIER_TURNS, doubt));
        remember(&mut turns, turn(200, None).run, None, Timestamp(5));
        assert_eq!(turns, [doubt]);
        // Its retry has completed.
        remember(&mut turns, doubt.run, None, Timestamp(6));
        assert!(turns.is_empty());
    }
}
