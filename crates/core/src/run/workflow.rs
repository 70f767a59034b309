//! A workflow is a dynamic step that grows by the calls of a worker's function; [`driver`] is how the machine sees it.
//!
//! ```text
//!   entry ──> results, values, cancels ──> guard ──> calls ──> suspension or end        entry, guard, calls
//!                                            └─ diverges ──> held for a person
//!   a result ──> what its call has changed in its arguments                             changes
//!   end of the turn ──> the changes of the record since the last answer                 answer
//!   a request to a model ──> the recorded call that fits, or a new one                 proxy
//! ```
//!
//! The function runs from the top in each attempt, and the record answers the calls that it has made before. The fold of
//! that record belongs to the machine (`graph/track.rs`), since retries and forks need it, too.

mod answer;
mod calls;
mod changes;
pub(super) mod driver;
mod entry;
mod form;
mod guard;
mod proxy;
mod request;
mod resolve;
