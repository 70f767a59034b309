//! When each [addition](Addition) may occur, and how it changes the run.

use crate::event::{Addition, Record};
use crate::ids::StepIndex;
use crate::run::doubts::{self, DoubtEvent};
use crate::run::{Run, StepStatus, rewinds};

impl Run {
    /// Whether this addition may follow, about a step or about the run.
    pub(super) fn may_add(&self, addition: &Addition, step: Option<StepIndex>) -> bool {
        let status = step.and_then(|step| self.status_of(step));
        let fits = match addition {
            Addition::ApprovalAsked(_) => status == Some(StepStatus::Waiting),
            Addition::TextStopped { .. } | Addition::GroundsNoted(_) => {
                status == Some(StepStatus::Running)
            }
            Addition::ReconcileSet { .. } => doubts::allows(self, step, DoubtEvent::ReconcileSet),
            Addition::CallInDoubt { .. } => doubts::allows(self, step, DoubtEvent::CallInDoubt),
            Addition::LookUpRequested {} => doubts::allows(self, step, DoubtEvent::LookUpRequested),
            Addition::LookUpStarted { .. } => doubts::allows(self, step, DoubtEvent::LookUpStarted),
            Addition::LookUpEnded { .. } => doubts::allows(self, step, DoubtEvent::LookUpEnded),
            Addition::OutcomeAsked {} => doubts::allows(self, step, DoubtEvent::OutcomeAsked),
            Addition::CallSettled { .. } => doubts::allows(self, step, DoubtEvent::CallSettled),
            Addition::ChildReconciles {} => doubts::allows(self, step, DoubtEvent::ChildReconciles),
            Addition::ChildInDoubt {} => doubts::allows(self, step, DoubtEvent::ChildInDoubt),
            Addition::RunRewound(_) | Addition::RewindCleared {} | Addition::PeopleNamed(_) => {
                step.is_none()
            }
        };
        fits && self.accepted.is_some() && !self.status().is_ended()
    }

    /// Changes the run by the addition in a record.
    pub(super) fn absorb_addition(&mut self, addition: Addition, record: &Record) {
        // The check lets only those pass without a step that need none.
        let step = record.step.map_or(StepIndex(0), |(step, _)| step);
        let at = record.at;
        match addition {
            Addition::ApprovalAsked(terms) => self.note_terms(step, &terms),
            Addition::ReconcileSet { how, retry } => {
                doubts::fold_reconcile_set(self, step, how, retry.as_ref())
            }
            Addition::CallInDoubt { error, rewound, .. } => {
                doubts::fold_call_in_doubt(self, step, error, rewound, at)
            }
            Addition::RunRewound(rewound) => rewinds::fold_run_rewound(self, rewound, record),
            Addition::RewindCleared {} => rewinds::fold_rewind_cleared(self, at),
            Addition::GroundsNoted(grounds) => self.keep_grounds(step, grounds),
            Addition::TextStopped { text } => self.keep_stopped_text(step, text),
            Addition::LookUpRequested {} => doubts::fold_look_up_requested(self, step, at),
            Addition::LookUpStarted { overdue } => {
                doubts::fold_look_up_started(self, step, overdue, at)
            }
            Addition::LookUpEnded { problem } => {
                doubts::fold_look_up_ended(self, step, problem, at)
            }
            Addition::OutcomeAsked {} => doubts::fold_outcome_asked(self, step, at),
            Addition::CallSettled { how, .. } => doubts::fold_call_settled(self, step, how, record),
            Addition::PeopleNamed(people) => match &mut self.facts.origin.people {
                Some(known) => known.add(&people),
                none => *none = Some(Box::new(people)),
            },
            Addition::ChildReconciles {} => doubts::fold_child_reconciles(self, step),
            Addition::ChildInDoubt {} => doubts::fold_child_in_doubt(self, step),
        }
    }
}
