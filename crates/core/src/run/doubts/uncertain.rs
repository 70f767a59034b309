//! Finds the calls whose effect is uncertain, such as a payment that got no answer. Only an operator of the
//! installation may repeat, settle or hide one.
//!
//! So when any other caller asks for a retry, for example, the node that takes the request first looks for such calls
//! in the run and its children. But a call can become uncertain between that check and the moment when the run gets
//! the command. The command therefore carries what was seen as a [`Precondition`], which is checked again at that
//! moment.

use serde::{Deserialize, Serialize};

use crate::ids::{Round, StepIndex};
use crate::run::Run;

/// Why the effect of a call or an undo is uncertain.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncertainty {
    /// It is in doubt, and is at most once or has stayed open.
    InDoubt,
    /// It is an at-most-once undo whose result came after the end of its attempt.
    LateUndo,
    /// It got no answer, and was undone, possibly before it had its effect.
    UndoneUnanswered,
}

/// What has to hold of a run at the moment in which it takes a command.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Precondition {
    /// The run has no uncertain call, and has neither ended nor been opened again since its children were checked.
    Certain {
        /// The run's round at that check. The round grows each time the ended run is reopened, as by a retry.
        round: Round,
        /// Whether that round had ended.
        has_ended: bool,
    },
    /// No call of the run is in doubt.
    NoDoubt,
    /// The run has ended in this round, and has not been opened again since.
    EndedIn(Round),
}

impl Precondition {
    /// The precondition that `run` stays as certain as it is now.
    pub fn certain(run: &Run) -> Self {
        Self::Certain {
            round: run.round,
            has_ended: run.status().is_ended(),
        }
    }

    /// Whether it is true of `run`.
    pub fn holds_for(self, run: &Run) -> bool {
        match self {
            Self::Certain { .. } => self == Self::certain(run) && run.uncertain_call().is_none(),
            Self::EndedIn(round) => run.round == round && run.status().is_ended(),
            Self::NoDoubt => run.calls_in_doubt().next().is_none(),
        }
    }
}

impl Run {
    /// A call or an undo of this run whose effect is uncertain, if it has any. It stays uncertain after a person has
    /// marked the run as checked, since that does not say what the call did. Results that came after the end of their
    /// attempts count only in a read-only copy of the run to which they were added.
    #[doc(hidden)]
    pub fn uncertain_call(&self) -> Option<(StepIndex, Uncertainty)> {
        let is_of_undo = |call: &StepIndex| {
            let mut around = self.outward_steps(*call);
            around.any(|step| self.facts.graph.undone_by(step).is_some())
        };
        let late = self.late_results().iter();
        let mut late = late.filter_map(|late| self.find(late.step.as_str()));
        let mut doubts =
            (self.calls_in_doubt().chain(self.unknown_calls())).chain(self.possible_effects());
        // If several kinds apply, the one that is listed first is reported.
        let first = [
            (late.find(is_of_undo), Uncertainty::LateUndo),
            (doubts.next(), Uncertainty::InDoubt),
            (
                (self.undone_unanswered().chain(self.overtaken_steps())).next(),
                Uncertainty::UndoneUnanswered,
            ),
        ];
        first.into_iter().find_map(|(call, why)| Some((call?, why)))
    }
}
