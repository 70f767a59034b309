//! Keeps a fork from repeating an effect of its source run. If the source completed an at-most-once call inside an
//! inner workflow, and the fork calls that workflow with another input, the fork is held until a person decides, or a
//! new code version no longer makes that call.

use std::collections::HashSet;
use std::sync::Arc;

use crate::event::{Divergence, Guard, RecordedCall, Unmet};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::workflow::request::Request;
use crate::workflow::IfChanged;

impl Run {
    /// The reason to hold the first of these calls that resembles one which only the source recorded, if any does.
    pub(super) fn guard_fork(
        &self,
        workflow: StepIndex,
        requests: &[Option<Request>],
    ) -> Option<Divergence> {
        let (record, mut left) = (self.record(workflow)?, self.calls_left_behind(workflow)?);
        let known: HashSet<Arc<str>> = left.iter().map(|call| call.id.clone()).collect();
        let made: HashSet<&str> = requests.iter().flatten().map(|new| &*new.id).collect();
        left.retain(|call| call.guard == Guard::AtMostOnce && !made.contains(&*call.id));
        let mut new = requests.iter().flatten().filter(|new| {
            !known.contains(&new.id)
                && !record.ids.contains_key(&new.id)
                && new.if_changed != Some(IfChanged::Repeat)
        });
        new.find_map(|new| {
            let (target, label) = (&new.site.target, &new.site.name);
            let is_alike = |old: &&RecordedCall| {
                old.target == *target && (old.name.is_none() || label.is_none() || old.name == *label)
            };
            let waiver: Arc<str> = format!("left {target} {}", label.as_deref().unwrap_or_default()).into();
            (left.iter().any(is_alike) && !record.holds.waived.contains(&waiver)).then(|| {
                let reason = format!(
                    "the function makes a new call of {target}, but the fork's source has called it with another \
                     input, and has completed an at-most-once call in it; \"repeat\" may make that call again"
                );
                new.held_without(Unmet::Missed(waiver), reason.into(), Vec::new())
            })
        })
    }
}
