//! Computes the messages that a chat page shows for one *turn*, which here is one run of a thread.
//!
//! A user asks about an order, and the turn calls a model, looks the order up, and calls the model again. The page, a
//! client in the user's browser, should show the streamed answer and perhaps the look-up, but nothing else of the run.
//! It has a short-lived token, its *chat pass*, whose `Sight` says which texts and calls it may see. `TurnMessages`
//! applies the sight to the run, and adds the *deltas*: the pieces of text that models are still streaming.
//!
//! ```text
//!   sight ── which steps are shown ──┐
//!   run ──── their states, values ───┼──> entries ── order, answers, status ──> messages
//!   deltas ─ their text so far ──────┘
//! ```
//!
//! Architecture Invariant: nothing of a run is passed on whole. Each member of a message is built here, so what is
//! added to runs stays hidden. No message has the text of an error, an unlisted tool or a fixed argument.
//!
//! Architecture Invariant: the messages depend only on the run, the live texts and the sight. They are the same for a
//! run from the store and for one that follows the event stream, and however often they were updated on the way.

mod calls;
mod files;
mod grounds;
mod ids;
mod manner;
mod message;
mod progress;
mod sight;
mod silence;
mod texts;
mod turn;
mod values;

pub use files::{calls_of_code, state_names};
pub use ids::run_of_id;
pub use message::{Answer, Call, CallState, Message, Part, Status, Text, UserMessage};
pub use sight::{Sight, open_question};
pub use turn::TurnMessages;
pub use values::{ProxiedReply, Wanted};
