//! Lints for a valid plan: constructs that are allowed, but that the author probably did not intend.

use super::{Action, Body, BodyKind, Finding, Plan, Step, Wait, WaitFor};
use crate::limits;

impl Plan {
    /// Returns the hints, each with its path. One is about a wait that nobody may hear of: steps after a skipped step
    /// still run, so if the step that sends a message is skipped, the wait for its reply starts anyway and lasts as
    /// long as it is allowed to.
    ///
    /// A wait with a `default` does not get that hint: its author expects that nobody answers.
    pub fn hints(&self) -> Vec<Finding> {
        let mut hints = Vec::new();
        self.visit(&mut |path, list, step| {
            let hint = |message| Finding { path: path.to_owned(), message };
            hints.extend(self.about_default(list, step).map(hint));
            let wait = self.wait(step).filter(|wait| wait.default.is_none());
            if step.when.is_some() || !wait.is_some_and(Wait::is_for_somebody) {
                return;
            }
            let mut before = step.depends_on.iter();
            let skipped = before.find_map(|before| {
                let before = list.steps.get(before.position())?;
                before.when.is_some().then_some(before)
            });
            hints.extend(skipped.map(|before| Finding {
                path: path.to_owned(),
                message: format!(
                    "step {} waits behind {}, which may be skipped: put both into a group with one when",
                    step.id, before.id
                ),
            }));
        });
        hints.truncate(limits::FINDINGS);
        hints
    }

    /// A `default` that is never used, or that lets a step run without an approval.
    fn about_default(&self, list: &Body, step: &Step) -> Option<String> {
        let (id, wait) = (
            &step.id,
            self.wait(step).filter(|wait| wait.default.is_some())?,
        );
        if !step.written_options.contains_key("timeout") {
            return Some(format!("step {id} never uses its default: add a timeout"));
        }
        let mut behind = step
            .dependents
            .iter()
            .filter_map(|step| list.steps.get(step.position()));
        let unguarded = behind.find(|step| step.when.is_none())?;
        matches!(wait.on, WaitFor::Approval(_)).then(|| {
            format!(
                "step {} also runs when nobody answers {id}: add when: \"steps.{id}.output.approved\", or \
                 leave the default out",
                unguarded.id
            )
        })
    }

    /// The wait of a step, also if the step is repeated by a loop.
    fn wait<'p>(&'p self, step: &'p Step) -> Option<&'p Wait> {
        match &step.action {
            Action::Call(_) | Action::Child(..) | Action::Dynamic(_) => None,
            Action::Wait(wait) => Some(wait),
            Action::Steps(body) => {
                let body = self.body(*body);
                let single = matches!(body.kind, BodyKind::Single).then(|| body.steps.first());
                single.flatten().and_then(|step| self.wait(step))
            }
        }
    }
}

impl Wait {
    /// Whether somebody has to end it, and not the time alone.
    fn is_for_somebody(&self) -> bool {
        match self.on {
            WaitFor::Duration(_) | WaitFor::Time(_) => false,
            WaitFor::Signal(_) | WaitFor::Approval(_) | WaitFor::Answer(_) => true,
        }
    }
}
