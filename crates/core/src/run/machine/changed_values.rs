//! Records what the sender of a run's input, a signal or a tool's result has found: that its value arrives changed.
//!
//! Such a sender is outside of the run, which may not have started yet. So unlike other warnings, this one has an event
//! that needs no step. For an input or a signal, it is written together with the value.

use crate::approvers::IdentifiedSender;
use crate::event::{AddedEvent, Event};
use crate::ids::{Address, Seq, StepIndex};
use crate::run::machine::context::Context;
use crate::run::{Rejected, Run, Signal};
use crate::warning::value_classes::InputClasses;
use crate::warning::{Warning, WarningKind};

impl Run {
    /// Takes a signal, and what its sender says of the data unless the signal is refused or repeated.
    pub(super) fn signal_with_warning(
        &self,
        cx: &mut Context<'_>,
        mut signal: Signal,
    ) -> Result<(), Rejected> {
        let identified = IdentifiedSender::unpack(std::mem::take(&mut signal.sender));
        signal.sender = identified.sender;
        let before = cx.decision.events.len();
        self.route_signal(cx, signal)?;
        let mut added = cx.decision.events[before..].iter();
        let is_received = added.any(|fact| matches!(fact.event, Event::SignalReceived { .. }));
        if let Some(classes) = identified.classes.filter(|_| is_received) {
            cx.note(AddedEvent::SignalClassesNamed { classes });
        }
        if cx.decision.events.len() > before
            && let Some(event) =
                self.value_changed(StepIndex(0), identified.changed_value.as_deref())
        {
            // It comes first, since the signal's events may end the run.
            cx.note(event);
            cx.decision.events[before..].rotate_right(1);
        }
        Ok(())
    }

    /// The warning for a call by name whose receiver gives a class in its input no type. A tool of the node wants JSON.
    pub(in crate::run) fn input_left_plain(&self, input: &InputClasses) -> Option<Warning> {
        let catalog = self.live.catalog.get()?;
        let spec = catalog.spec(&input.target)?;
        let is_code = spec.workflow.is_some() || catalog.delivery_since(&input.target).is_some();
        let message = input.classes.left_plain_by(spec).filter(|_| is_code)?;
        Some(Warning::new(WarningKind::ChangedValue, &message))
    }

    /// Takes a worker's warning about the result of a step.
    pub(super) fn result_changed(&self, cx: &mut Context<'_>, step: StepIndex, message: &str) {
        if self.step(step).is_some()
            && let Some(event) = self.value_changed(step, Some(message))
        {
            cx.note(self.added(step, event));
        }
    }

    /// The event for a sender's message; `None` if the run has that warning, has no room, or is quiet about it.
    pub(super) fn value_changed(
        &self,
        step: StepIndex,
        message: Option<&str>,
    ) -> Option<AddedEvent> {
        let warning = Warning::new(WarningKind::ChangedValue, message?);
        let known = &*self.facts.warnings;
        let is_wanted = !self.status().is_ended()
            && !known.has(&warning)
            && !self.is_quiet(step, &warning.kind)
            && known.clone().add(warning.clone(), self.seq);
        is_wanted.then_some(AddedEvent::ValueChanged {
            message: warning.message,
        })
    }

    /// Folds `value_changed` as a warning about its step, or else the first one. A run without a plan has neither.
    pub(super) fn fold_value_changed(&mut self, step: StepIndex, message: &str, seq: Seq) {
        let mut warning = Warning::new(WarningKind::ChangedValue, message);
        warning.step = self.address(step).or_else(|| Some(Address::new("")));
        self.facts.warnings.add(warning, seq);
    }
}
