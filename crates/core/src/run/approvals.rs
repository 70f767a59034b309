//! Makes a call wait for a person's approval before it starts. For example, a tool `refund` declares that the group
//! `finance` must approve amounts above 100. A call with 250 then records a question and waits. It starts if somebody
//! in that group approves, and fails if they reject it or its time runs out. Who may approve, what they are shown and
//! how long the call waits are the *terms* of the approval.
//!
//! Two parties can demand an approval: the caller (an agent or a workflow's function) and the tool's declaration. One
//! question serves both if everybody who may approve for the tool may also approve for the caller. Otherwise the
//! caller's question comes first, and the tool's follows.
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
//! [`terms`] finds the terms that a call has not met, and [`question`] asks for them. [`validated`] judges a call
//! again after a worker has validated its input. [`state`] has the state and its transitions, and [`fold`] feeds it
//! the events.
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
