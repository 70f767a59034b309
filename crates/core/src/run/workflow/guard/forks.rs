//! Keeps a fork from repeating an effect that its source run had inside an inner workflow.
//!
//! Suppose that the source called the workflow `ship(address)`, which booked a courier at most once and then failed. A
//! fork that calls `ship` with the same input takes that inner record over, and does not book again. With another
//! input, the call gets an empty record, and would book a second courier. The ordinary guard cannot see this, since
//! the old call is not in the fork's record. So the fork is held here until a person decides, or a new code version no
//! longer makes that call.

use std::collections::HashSet;
use std::sync::Arc;

use crate::event::{Divergence, Guard, RecordedCall, Unmet};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::workflow::request::Request;
use crate::workflow::IfChanged;

impl Run {
    /// The reason to hold the first of these calls that has the target and label of a call that only the source
    /// recorded.
    pub(super) fn guard_fork(
        &self,
        workflow: StepIndex,
        requests: &[Option<Request>],
    ) -> Option<Divergence> {
        let record = self.record(workflow)?;
        let mut left_behind = self.calls_left_behind(workflow)?;
        let known: HashSet<Arc<str>> = left_behind.iter().map(|call| call.id.clone()).collect();
        let made: HashSet<&str> = requests.iter().flatten().map(|new| &*new.id).collect();
        // A call of the source that this entry makes unchanged is accounted for, and no other call stands for it.
        left_behind.retain(|call| call.guard == Guard::AtMostOnce && !made.contains(&*call.id));
        // Only a call that neither run has made can be a changed one. With `if_changed: repeat`, the code itself
        // allows the repeat.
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
            // A person's `repeat` is remembered under this key, so that the next attempt is not held again.
            let waiver: Arc<str> = format!("left {target} {}", label.as_deref().unwrap_or_default()).into();
            (left_behind.iter().any(is_alike) && !record.holds.waived.contains(&waiver)).then(|| {
                let reason = format!(
                    "the function makes a new call of {target}, but the fork's source has called it with another \
                     input, and has completed an at-most-once call in it; \"repeat\" may make that call again"
                );
                new.held_without(Unmet::Missed(waiver), reason.into(), Vec::new())
            })
        })
    }
}
