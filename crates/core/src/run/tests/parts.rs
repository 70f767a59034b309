//! What must hold of groups and loops after every turn of any test.

use super::*;
use crate::plan::Repeat;

impl Bench {
    /// No loop has more items in progress than it may, and nothing is left over when the run has ended.
    #[track_caller]
    pub(super) fn check_parts(&self) {
        let run = &self.run;
        for step in run.facts.groups.keys() {
            let repeat = run.definition(*step).unwrap().repeat.as_deref();
            let Some(Repeat::Each { max_parallel, .. }) = repeat else {
                continue;
            };
            let parts = run.facts.graph.inside(*step).iter();
            let busy = parts.filter(|part| {
                let part = run.part(**part);
                !part.is_over && !part.is_held
            });
            let busy = busy.count();
            assert!(
                busy <= *max_parallel as usize,
                "{busy} items of step {step} are in progress"
            );
        }
        self.check_done();
        if run.status().is_ended() {
            let active = run.steps.iter().filter(|state| state.is_active());
            assert_eq!(active.count(), 0, "a run has ended, and its steps have not");
            assert_eq!(run.facts.agenda.promised, 0, "no loop will go on");
        }
    }

    /// A group or loop that is done has no step that was given up, but in items that may fail.
    #[track_caller]
    fn check_done(&self) {
        let run = &self.run;
        let is_done = |step: &&StepIndex| run.step(**step).unwrap().status == StepStatus::Completed;
        let done = run.facts.groups.keys().filter(is_done);
        let parts = done.flat_map(|step| run.facts.graph.inside(*step));
        for part in parts.filter(|part| run.part(**part).failed.is_none()) {
            let plan = run.plan.as_deref().unwrap();
            let (first, body) = run.facts.graph.steps_of(plan, *part).unwrap();
            for state in run
                .steps
                .iter()
                .skip(first.position())
                .take(body.steps.len())
            {
                let is_given_up = state.status == StepStatus::Cancelled;
                assert!(state.status.is_ended() && !is_given_up, "{state:?}");
            }
        }
    }
}
