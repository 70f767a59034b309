//! When each [addition](Addition) may occur, and how it changes the run.

use crate::event::{Addition, Record};
use crate::ids::StepIndex;
use crate::run::{Run, StepStatus};

impl Run {
    /// Whether this addition may follow, about a step or about the run.
    pub(super) fn may_add(&self, addition: &Addition, step: Option<StepIndex>) -> bool {
        let status = step.and_then(|step| self.status_of(step));
        let fits = match addition {
            Addition::ReconcileSet { .. }
            | Addition::ChildReconciles {}
            | Addition::ChildInDoubt {} => status.is_some(),
            Addition::ApprovalAsked(_) => status == Some(StepStatus::Waiting),
            Addition::CallInDoubt { .. }
            | Addition::TextStopped { .. }
            | Addition::GroundsNoted(_) => status == Some(StepStatus::Running),
            Addition::LookUpRequested {}
            | Addition::LookUpStarted { .. }
            | Addition::LookUpEnded { .. }
            | Addition::OutcomeAsked {}
            | Addition::CallSettled { .. } => step.and_then(|step| self.doubt(step)).is_some(),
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
            Addition::ReconcileSet { how, retry } => self.set_reconcile(step, how, retry.as_ref()),
            Addition::CallInDoubt { error, rewound, .. } => {
                self.begin_doubt(step, error, rewound, at)
            }
            Addition::RunRewound(rewound) => {
                self.end_era(record.seq);
                self.begin_rewind(rewound, at);
            }
            Addition::RewindCleared {} => self.end_rewind(at),
            Addition::GroundsNoted(grounds) => self.keep_grounds(step, grounds),
            Addition::TextStopped { text } => self.keep_stopped_text(step, text),
            Addition::LookUpRequested {} => self.follow_doubt(step, |doubt| {
                doubt.look_up = None;
                Some(at)
            }),
            Addition::LookUpStarted { overdue } => self.note_look_up(step, overdue, at),
            Addition::LookUpEnded { problem } => self.count_look_up(step, problem, at),
            Addition::OutcomeAsked {} => self.follow_doubt(step, |doubt| {
                doubt.asked_at = Some(at);
                None
            }),
            Addition::CallSettled { how, .. } => self.end_doubt(step, how, record),
            Addition::PeopleNamed(people) => match &mut self.facts.origin.people {
                Some(known) => known.add(&people),
                none => *none = Some(Box::new(people)),
            },
            Addition::ChildReconciles {} => {
                self.facts.calls.doubts.reconciling_children.insert(step);
                self.send_confirmation(step);
            }
            Addition::ChildInDoubt {} => {
                let attempt = self.last_attempt(step);
                self.facts.calls.doubts.children.insert(step, attempt);
            }
        }
    }
}
