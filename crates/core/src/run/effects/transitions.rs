//! The transition table of a call's effect: every way in which its state can change.
//!
//! The state is derived from the call's step, so the machine never consults this table. The tests do. They follow every
//! call of every journal through it, and `run/tests/bank.rs` builds its model from it.

use super::state::{Doubted, EffectState};

/// Something that happens to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::VariantArray)]
pub(in crate::run) enum Change {
    /// Its first attempt begins, or a person has a completed call made again with another input.
    Begin,
    /// Its attempt returns a result.
    Return,
    /// Its attempt ends in a way that rules out an effect, as with `Permanent`, and no other attempt follows.
    Decline,
    /// It has `reconcile`, and its attempt ends in any other way.
    Doubt,
    /// It has no `reconcile`, and raises an ordinary error.
    Raise,
    /// It has no `reconcile` and gets no answer, or a cancel or a timeout around it cuts it off.
    CutOff,
    /// A look-up, a person or its own late result shows that it had its effect.
    SettleAsDone,
    /// A look-up or a person says that it had none.
    SettleAsNotDone,
    /// It reports a success after it was settled as not done.
    Contradict,
    /// Its undo, or that of a step around it, completes.
    Undo,
    /// A retry has reopened it while its undo was owed, and that undo completes before an attempt begins, or after one
    /// has failed.
    UndoReopened,
    /// It is settled as not done, and another attempt follows.
    TryAgain,
    /// A retry of its run lets it start over.
    Reopen,
    /// It fails or is cancelled before an attempt begins.
    Refuse,
    /// A retry has reopened it in doubt, and it ends again before an attempt begins.
    Relapse,
    /// It completes without an attempt, with the result from a fork's source or one that a retry assumes.
    Inherit,
    /// It fails without an attempt, with an error that the function has handled in a fork's source.
    InheritError,
}

impl EffectState {
    /// The state after a change; `None` if that cannot happen in this state. A drop is no change: it ends the caller's
    /// wait, and the call goes on.
    pub(in crate::run) fn after(self, change: Change) -> Option<Self> {
        use Change::{
            Begin, Contradict, CutOff, Decline, Doubt, Inherit, InheritError, Raise, Refuse,
            Relapse, Reopen, Return, SettleAsDone, SettleAsNotDone, TryAgain, Undo, UndoReopened,
        };
        use Doubted::{Contradicted, Open, Raised, Unanswered};
        use EffectState::{Done, InDoubt, NotBegun, NotDone, Running, Undone};

        Some(match (self, change) {
            (NotBegun | Done, Begin) => Running,
            (NotBegun, Refuse) => NotDone,
            (NotBegun, Relapse) => InDoubt(Unanswered),
            (NotBegun, Inherit) => Done,
            (NotBegun, InheritError) => InDoubt(Raised),

            (Running, Return) => Done,
            (Running, Decline) => NotDone,
            (Running, Doubt) => InDoubt(Open),
            (Running, Raise) => InDoubt(Raised),
            (Running | InDoubt(Open), CutOff) => InDoubt(Unanswered),

            (InDoubt(_), SettleAsDone) => Done,
            (InDoubt(_), SettleAsNotDone) => NotDone,
            (InDoubt(Open), TryAgain) => Running,
            (NotDone, Contradict) => InDoubt(Contradicted),

            (Done | InDoubt(Unanswered | Contradicted), Undo) => Undone,
            (NotBegun | NotDone | InDoubt(Raised), UndoReopened) => Undone,
            // A call that stays open is settled first.
            (Done | NotDone | Undone | InDoubt(Unanswered | Raised | Contradicted), Reopen) => {
                NotBegun
            }

            _ => return None,
        })
    }
}
