//! What the run machine does differently in a replay, which repeats another run (its *source*) with the recorded
//! results. A replay *diverges* when it can no longer follow the source.
//!
//! Architecture Invariant: where the kernel decides differently in a replay, it asks the run's mode for the property
//! that it needs, such as `has_effects`. The table below lists those properties. What holds for a replay as a kind of
//! run, such as that lists hide it, is in `state/kind.rs`.

use crate::run::Run;

/// Whether a run acts on the world, or repeats another run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum Mode {
    Live,
    Replay,
}

/// Makes a method of each row. A row must have a cell for each mode.
macro_rules! properties {
    ($($(#[$doc:meta])* [$live:tt $replay:tt] $name:ident;)*) => {
        impl Mode {$(
            $(#[$doc])*
            #[inline]
            pub(in crate::run) fn $name(self) -> bool {
                match self {
                    Self::Live => properties!($live),
                    Self::Replay => properties!($replay),
                }
            }
        )*}
    };
    (x) => { true };
    (-) => { false };
}

// The columns are Live and Replay. An `x` means that a run in that mode has the property.
properties! {
    /// Its calls have effects outside, which may be unknown, in doubt, or in need of an undo.
    [x -] has_effects;
    /// It asks people for approvals and answers.
    [x -] asks_people;
    /// Its calls can get links with which their recipients answer a wait.
    [x -] makes_links;
    /// It waits for a model's provider during an outage. An evaluation reports the failure instead.
    [x -] waits_for_providers;
    /// Its calls and waits take their outcomes from its source, if that has them.
    [- x] serves_from_source;
    /// Its functions see the ends of their calls in the order of its source.
    [- x] follows_end_order;
    /// It does not wait for a time, or between the turns of a loop.
    [- x] skips_time;
    /// It fails as soon as it has diverged from its source.
    [- x] fails_on_divergence;
}

impl Run {
    /// Whether the run is live or a replay.
    #[inline]
    pub(in crate::run) fn mode(&self) -> Mode {
        if self.is_replay() {
            Mode::Replay
        } else {
            Mode::Live
        }
    }
}
