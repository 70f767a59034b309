//! Approvals: whether a call must ask a person before it starts, what it asks, and how long the consent holds. The
//! *terms* of an approval say who may approve, what they are shown, and how long the call waits. A call that waits
//! before it starts is *held*, and is *released* when it may start.
//!
//! Two parties can demand an approval: the caller (an agent or a workflow's function) and the tool's declaration. They
//! share one question, unless the tool's approvers may be outside the caller's groups. In that case the caller's
//! question comes first, and the tool's follows.
//!
//! ```text
//!   a call is ready ── are all terms met? ── yes ──> step_started
//!         ^                  │ no                         │
//!         │                  v                            ├── the validated input needs an approval: it asks again
//!         │    step_waiting, approval_asked               └── it is repeated under a new key: the consent lapses
//!         │                  ├── rejected or expired ──> step_failed
//!         └── step_released <┘ approved
//! ```
//!
//! [`terms`] finds the terms that a call has not met, and [`question`] asks for them. [`validated`] judges a call again
//! after a worker has validated its input. [`state`] has the state and its transitions, and [`fold`] feeds it the events.
//! The wait itself is a [hold](super::machine::hold), like the wait for a budget.

mod arguments;
mod fold;
mod question;
mod state;
mod terms;
mod validated;

pub(super) use arguments::by_name;
pub(super) use question::opening;
pub(super) use state::Approvals;
