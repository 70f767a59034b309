//! The part of the run machine that executes workflows. A workflow is a dynamic step that grows by the calls of a
//! worker's function; [`driver`] is how the machine sees it. The function reports to the node in *entries*, which are
//! messages with its new calls and results. The *record* holds its calls so far, and the *guard* stops a changed
//! function from repeating an effect.
//!
//! ```text
//!   entry ──> results, values, cancels ──> guard ──> calls ──> suspension or end        entry, guard, calls
//!                                            └─ diverges ──> held for a person
//!   a result ──> what its call has changed in its arguments                             changes
//!   end of the turn ──> the changes of the record since the last answer                 answer
//!   a request to a model ──> the recorded call that fits, or a new one                 proxy
//!   an end after a failed request ──> another attempt, or a warning                     outage
//! ```
//!
//! The function runs from the top in each attempt, and the record answers the calls that it has made before. [`fold`] builds
//! that record. Other features read it in `state/record.rs`, and ask the executor of a step for its properties.

mod answer;
mod callers;
mod calls;
mod changes;
pub(super) mod driver;
mod entry;
mod fold;
mod form;
mod guard;
mod inbox;
mod outage;
mod proxy;
mod record;
mod rehearsal;
mod replaced;
mod request;
mod resolve;
mod thread_state;
mod versions;

pub(super) use rehearsal::state::Rehearsal;
