//! The one function that says whether a call or an undo may begin, given what has become of an earlier call.
//!
//! It is a pure table. Whoever is about to begin something finds the earlier call, asks here, and carries out the
//! ruling. `run/tests/bank.rs` checks the table against a model of a bank.

use super::state::{Doubted, EffectState};

/// What keeps a call from having its effect twice. From `AtMostOnce` on, Crane does not repeat it by itself.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Safeguard {
    /// Nothing: it is safe to repeat, as far as Crane knows.
    None,
    /// It has read its `reference`, so its service may know its attempts as one call, but would not know another call.
    Reference,
    /// It is at most once.
    AtMostOnce,
    /// It was declared safe to repeat, but has failed with `outcome_unknown`, and so counts as at most once.
    OwnError,
    /// It is at most once, and stays open while it is in doubt.
    Reconcile,
}

/// The call that may have had the effect already.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Earlier {
    /// What has become of it.
    pub state: EffectState,
    /// What protects it.
    pub safeguard: Safeguard,
}

/// What a function has done about its earlier call, when it makes an equal one.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Awaiting {
    /// It has not dropped the call, and has not blocked while the call was running. It wants both.
    Both,
    /// It has not dropped the call, but has blocked since that began. It may have stopped waiting for it.
    Unclear,
    /// It has dropped the call, whose outcome is still to be had.
    Dropped,
    /// It has no result of the call, and can get none: the call has failed, or it was dropped and has ended more than an
    /// hour ago or given its outcome to another caller.
    Lapsed,
}

/// What is about to begin, and what that has to do with the earlier call.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Occasion {
    /// A function makes a new call with the same target, whatever its arguments are.
    SameTarget,
    /// A function makes a new call with the same caller, target, label and arguments.
    EqualCall(Awaiting),
    /// New code has not reached the call, and sends one of its arguments to a run that it starts, or to a step that reads
    /// its `reference`.
    Renamed,
    /// A function calls a workflow, an agent or a plan again after a drop or an error. The earlier call is inside.
    EqualCallAround,
    /// A function calls one of its steps again after a drop or an error. The earlier call was made in that step.
    EqualStepAround,
    /// A later turn of a thread makes a call with the same target and arguments.
    LaterTurn,
    /// A retry of the run lets the call's step start over.
    Retry {
        /// Whether the user wants to be asked about calls that have raised an error, too.
        is_guarded: bool,
    },
    /// A retry of the parent lets the call's run begin again, perhaps with another input.
    Restart {
        /// As for a retry.
        is_guarded: bool,
    },
    /// A retry or a restart cannot keep the result of a call that is done: its input has changed, or it has none.
    ResultLost,
    /// A fork does not reuse the call's result, and may make the call again.
    Fork {
        /// Whether the user wants to be asked.
        is_guarded: bool,
        /// Whether the call is in a child run of the source.
        is_in_child: bool,
        /// Whether an attempt of the call is under way.
        has_attempt: bool,
    },
    /// A retry of the run would go on as though a failed undo had taken nothing back. The earlier call is that undo.
    RetryAfterUndo {
        /// Whether the user wants to be asked.
        is_guarded: bool,
    },
    /// A failed undo would be made again. The earlier call is that undo.
    UndoAgain {
        /// Whether the user wants to be asked.
        is_guarded: bool,
    },
    /// The run would undo the call.
    Undo,
}

/// What is to be done about the new call or the undo.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Ruling {
    /// It begins.
    Begin,
    /// It begins, with the warning `repeated_effect`.
    Warn,
    /// It is not made, and gets the outcome of the earlier call.
    Join,
    /// It waits until the earlier call is settled, and is then ruled on again. A command is refused until then.
    Wait,
    /// It begins only on a person's order.
    Ask,
    /// It fails with an unknown outcome.
    Raise,
    /// It is left out, since there is nothing to undo.
    Skip,
}

/// Whether a call or an undo may begin.
#[doc(hidden)]
pub fn may_begin(occasion: Occasion, earlier: Earlier) -> Ruling {
    let Earlier { state, safeguard } = earlier;
    let is_once = safeguard >= Safeguard::AtMostOnce;
    let reconciles = safeguard == Safeguard::Reconcile;
    match occasion {
        Occasion::Undo => undo(earlier),
        _ if !state.stands() => Ruling::Begin,

        // The harm is not that the undo is repeated, so it does not matter whether that would be safe.
        Occasion::RetryAfterUndo { is_guarded: true } => Ruling::Ask,
        Occasion::RetryAfterUndo { is_guarded: false } => Ruling::Warn,
        _ if safeguard == Safeguard::None => Ruling::Begin,

        Occasion::EqualCall(awaiting) => equal_call(awaiting, earlier),
        _ if !is_once => Ruling::Begin,

        Occasion::SameTarget if state == EffectState::InDoubt(Doubted::Unanswered) => Ruling::Ask,
        Occasion::SameTarget => Ruling::Begin,

        Occasion::Renamed => Ruling::Ask,

        Occasion::EqualCallAround if reconciles => Ruling::Ask,
        Occasion::EqualCallAround | Occasion::EqualStepAround => Ruling::Warn,

        Occasion::LaterTurn if reconciles && state.is_in_doubt() => Ruling::Raise,
        Occasion::LaterTurn => Ruling::Begin,

        Occasion::UndoAgain { is_guarded: true } => Ruling::Ask,
        Occasion::UndoAgain { is_guarded: false } => Ruling::Warn,

        // A retry keeps the call's reference, which is what makes it safe to repeat. A restart may not.
        Occasion::Retry { .. } if safeguard == Safeguard::OwnError => Ruling::Begin,
        Occasion::Retry { is_guarded } | Occasion::Restart { is_guarded } => match state {
            EffectState::Running => Ruling::Wait,
            EffectState::Done => Ruling::Join,
            _ if is_guarded => Ruling::Ask,
            EffectState::InDoubt(Doubted::Raised) => Ruling::Warn,
            _ if safeguard == Safeguard::OwnError => Ruling::Warn,
            _ => Ruling::Ask,
        },
        Occasion::ResultLost => Ruling::Ask,

        // Programs rely on the forks that the guard accepts, so some calls only get a warning even with it.
        Occasion::Fork {
            is_guarded,
            is_in_child,
            has_attempt,
        } => match state {
            _ if !is_guarded => Ruling::Warn,
            EffectState::Running if reconciles && has_attempt => Ruling::Wait,
            EffectState::Running | EffectState::InDoubt(Doubted::Raised) => Ruling::Warn,
            EffectState::InDoubt(_) if is_in_child && !reconciles => Ruling::Warn,
            _ => Ruling::Ask,
        },
    }
}

/// The ruling on a call that equals an earlier one, which stands and has some safeguard. The first arm that fits counts.
fn equal_call(awaiting: Awaiting, earlier: Earlier) -> Ruling {
    use Awaiting::{Both, Dropped, Lapsed, Unclear};
    use EffectState::{InDoubt, Running};

    match (awaiting, earlier.state) {
        (Dropped, _) if earlier.safeguard >= Safeguard::AtMostOnce => Ruling::Join,
        (_, InDoubt(Doubted::Open)) if earlier.safeguard == Safeguard::Reconcile => Ruling::Wait,
        (Dropped | Lapsed, _) | (_, InDoubt(_)) | (Unclear, Running) => Ruling::Warn,
        // An equal call beside a running one, or after its result, is a call of its own, like the items of a list.
        (Both | Unclear, _) => Ruling::Begin,
    }
}

/// The ruling on the undo of a call.
fn undo(earlier: Earlier) -> Ruling {
    match earlier.state {
        EffectState::Done => Ruling::Begin,
        EffectState::NotBegun | EffectState::NotDone | EffectState::Undone => Ruling::Skip,
        EffectState::Running => Ruling::Wait,
        EffectState::InDoubt(_) if earlier.safeguard == Safeguard::Reconcile => Ruling::Wait,
        // Nothing would ever settle these. An error is taken at its word, and silence for a success.
        EffectState::InDoubt(Doubted::Raised) => Ruling::Skip,
        EffectState::InDoubt(_) => Ruling::Begin,
    }
}
