//! Computes how long a step keeps trying while a model's provider is down.
//!
//! A workflow can wait an outage out instead of failing, for as long as its option `outage` says. The steps inside it
//! then try again after pauses that grow with the outage, until that time is used up.

use std::time::Duration;

use crate::ids::StepIndex;
use crate::limits::{LONGEST_OUTAGE_PAUSE, SHORTEST_OUTAGE_PAUSE};
use crate::retry;
use crate::run::Run;
use crate::time::Timestamp;

impl Run {
    /// The longest outage that a step waits out, as set by the nearest enclosing workflow that has the option
    /// `outage`. `None` if there is no such workflow, and in a replay.
    pub(in crate::run) fn longest_outage(&self, step: StepIndex) -> Option<Duration> {
        let catalog = self
            .live
            .catalog
            .get()
            .filter(|_| self.mode().waits_for_providers())?;
        let around = self.outward_steps(step);
        let mut workflows = around.filter(|step| self.executor(*step).keeps_a_record());
        workflows.find_map(|step| catalog.outage(self.tool(step)?.as_str()))
    }

    /// The pause before a step tries again, in an outage that began at `since`; `None` if it waits no longer.
    ///
    /// The pause grows with the length of the outage, so no count of attempts has to survive a crash.
    pub(in crate::run) fn pause_in_outage(
        &self,
        step: StepIndex,
        since: Timestamp,
        now: Timestamp,
    ) -> Option<Duration> {
        let longest = self.longest_outage(step)?;
        let lasted = now.since(since);
        let left = longest.checked_sub(lasted).filter(|left| !left.is_zero())?;
        let pause = (lasted / 2).clamp(SHORTEST_OUTAGE_PAUSE, LONGEST_OUTAGE_PAUSE);
        // Jitter keeps runs that hit the outage together from coming back at once.
        let seed = self.seed(step, self.definition(step)?, self.last_attempt(step));
        Some(retry::scale(pause, 1.0 - retry::fraction(seed) / 4.0).min(left))
    }
}
