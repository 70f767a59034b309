//! The types of a call's request for a permit, and of the reason why it has to wait. A call is refused either by a
//! *gate*, which applies this node's limits to an endpoint, or by a *cap*, which is a cluster-wide limit.

use std::sync::Arc;

use crane_core::cap::Resource;
use crane_core::event::WaitKind;
use crane_core::fair::Scarce;
use crane_core::tenant::Share;
use crane_core::{Run, StepIndex, Timestamp, ToolName};

use crate::admission::caps::{CapBlocked, Lender};

/// Which endpoint a call reaches; `None` is the tool itself.
pub(crate) type Endpoint = Option<Arc<str>>;

/// A call that asks for its permit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request<'a> {
    /// The name of the called tool, even if it shares its gates with a group of tools; `model:NAME` for a model.
    pub(crate) tool: &'a ToolName,
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) share: &'a Share,
    /// The most tokens that a call to a model may use; 0 for other calls.
    pub(crate) tokens: u64,
    /// The steps that wait for this call, innermost first. They can lend it the slots that they hold under caps on
    /// parallel calls.
    pub(crate) lenders: &'a [Lender],
}

impl<'a> Request<'a> {
    /// A call without an endpoint or tokens, such as the task of a worker.
    pub(crate) fn task(tool: &'a ToolName, share: &'a Share) -> Self {
        Self {
            tool,
            endpoint: &None,
            share,
            tokens: 0,
            lenders: &[],
        }
    }

    pub(crate) fn with(self, lenders: &'a [Lender]) -> Self {
        Self { lenders, ..self }
    }

    pub(super) fn resource(self) -> Resource<'a> {
        Resource::Call {
            name: self.tool.as_str(),
            endpoint: self.endpoint.as_deref(),
        }
    }
}

/// Why a call has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// All permits are taken.
    Busy,
    /// The rate is used up.
    Rate,
    /// The endpoint has asked to be left alone for a while.
    Pause,
    /// The breaker is open, or half-open and on trial.
    Breaker,
}

impl Cause {
    /// Whether the endpoint takes no calls at all. Such a wait is bounded even for steps that may wait for a permit
    /// as long as they like.
    pub(crate) fn is_cut_off(self) -> bool {
        match self {
            Self::Breaker | Self::Pause => true,
            Self::Busy | Self::Rate => false,
        }
    }
}

/// The answer to a call that has to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Blocked {
    pub(crate) cause: Cause,
    /// When the obstacle ends on its own, if that is known.
    pub(crate) until: Option<Timestamp>,
    /// The cap that holds up this tenant. Without one, the gate holds up everybody.
    pub(crate) cap: Option<CapBlocked>,
}

impl Blocked {
    pub(crate) fn at_gate(cause: Cause, until: Option<Timestamp>) -> Self {
        let cap = None;
        Self { cause, until, cap }
    }

    /// The kind of wait that views of the run show.
    pub(crate) fn kind(&self) -> WaitKind {
        match self.cause {
            Cause::Busy => WaitKind::AllBusy,
            Cause::Rate | Cause::Pause => WaitKind::Rate,
            Cause::Breaker => WaitKind::Breaker,
        }
    }

    /// Whether slots (`Places`) or the rate are scarce, which decides how the fair queue picks the next tenant.
    pub(crate) fn scarce(&self) -> Scarce {
        match self.cause {
            Cause::Rate => Scarce::Rate,
            Cause::Busy | Cause::Pause | Cause::Breaker => Scarce::Places,
        }
    }

    /// When a rate or a pause allows the next call.
    pub(crate) fn next_call_at(&self) -> Option<Timestamp> {
        self.until.filter(|_| self.kind() == WaitKind::Rate)
    }

    /// If a cap blocks the call, adds that cap's name to the step's reason for waiting, for views of the run.
    pub(crate) fn show(&self, run: &mut Run, step: StepIndex) {
        if let Some(cap) = &self.cap {
            run.show_cap(step, self.kind(), &cap.to_string(), self.next_call_at());
        }
    }
}

impl From<CapBlocked> for Blocked {
    fn from(cap: CapBlocked) -> Self {
        Self {
            cause: match cap.shortage.wait_kind() {
                WaitKind::AllBusy => Cause::Busy,
                _ => Cause::Rate,
            },
            until: cap.until,
            cap: Some(cap),
        }
    }
}
