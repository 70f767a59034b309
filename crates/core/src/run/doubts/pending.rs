//! A person's answer that is accepted, and has to pass a check before it settles its call in doubt.
//!
//! Two answers can do harm if they are wrong. A [repeat](super::repeat) pays twice if the call has paid after all, and
//! an [assumed result](super::assume) of the wrong type fails a run that has paid. Each is therefore recorded first, so
//! that its sender waits for no worker. The question is in no list meanwhile, and is asked again if the check fails.

use std::sync::Arc;

use super::settle::{Verdict, settle};
use super::state::Doubt;
use crate::event::Record;
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::run::machine::context::Context;
use crate::run::machine::round::is_same;
use crate::run::{Rejected, Run};
use crate::time::Timestamp;

/// What a person has answered.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Order {
    /// The call is to be made again, unless one more look-up finds it.
    Repeat,
    /// The call is to complete with this output, unless its function finds that it has the wrong type.
    Assume(Json),
}

/// An answer that is being checked.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PendingAnswer {
    pub(super) order: Order,
    pub(super) comment: Option<Arc<str>>,
    pub(super) by: Option<Arc<str>>,
    /// The event that has recorded it.
    pub(super) seq: Seq,
    at: Timestamp,
}

impl PendingAnswer {
    pub(super) fn new(order: Order, comment: Option<Arc<str>>, record: &Record) -> Self {
        Self {
            order,
            comment,
            by: record.by.clone(),
            seq: record.seq,
            at: record.at,
        }
    }

    /// Checks a further answer, which is `None` if it fails the call. An equal one is accepted, so that its sender can
    /// safely repeat a request.
    pub(super) fn check_duplicate(
        &self,
        run: &Run,
        step: StepIndex,
        order: Option<&Order>,
    ) -> Result<(), Rejected> {
        match (&self.order, order) {
            (Order::Repeat, Some(Order::Repeat)) => Ok(()),
            (Order::Assume(first), Some(Order::Assume(new))) if is_same(first, new) => Ok(()),
            _ if self.by.is_none() => Err(Rejected::WaitIsOver(run.name_of(step))),
            _ => Err(Rejected::Answered {
                step: run.name_of(step),
                by: self.by.clone(),
                at: self.at,
            }),
        }
    }

    /// Settles the call in the name of the person who has answered.
    pub(super) fn carry_out(
        &self,
        run: &Run,
        cx: &mut Context<'_>,
        step: StepIndex,
        verdict: Verdict,
    ) {
        let mut own = cx.draft();
        let comment = self.comment.clone();
        settle(run, &mut own, step, Verdict { comment, ..verdict });
        own.attribute_to(self.by.as_ref());
        cx.decision.events.append(&mut own.decision.events);
        cx.decision.effects.append(&mut own.decision.effects);
    }
}

impl Doubt {
    /// Whether a person has given an answer that is still being checked.
    #[doc(hidden)]
    pub fn is_answered(&self) -> bool {
        self.pending.is_some()
    }

    /// Since when the question is open; `None` if nobody is asked at the moment.
    #[doc(hidden)]
    pub fn open_since(&self) -> Option<Timestamp> {
        self.asked_at.filter(|_| !self.is_answered())
    }

    /// The order to repeat the call, while its last look-up goes on.
    pub(super) fn ordered_repeat(&self) -> Option<&PendingAnswer> {
        self.pending.as_ref().filter(|it| it.order == Order::Repeat)
    }
}
