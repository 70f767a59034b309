//! `/chat/`: the routes through which a web page chats with one thread. The page authenticates with a *pass*, an
//! encrypted token that also says what it may see. Each run of the thread is a *turn*, and the thread's queue of turns
//! is its *line*.
//!
//! ```text
//!   page ─pass─> access ──> send, stop ──> the thread's line, the signals of its runs
//!        <────── AI SDK or AG-UI <── what the page lacks <── transcript <── the run and its live text
//! ```
//!
//! No route here needs a token of the API, and pages of every origin may use them. An error that the runtime has written
//! reaches a page only through [`refusal`].

mod access;
mod ag_ui;
mod ai_sdk;
mod attachments;
mod decide;
mod difference;
mod encoder;
mod files;
mod history;
mod member;
mod posted;
mod refusal;
mod send;
mod stop;
mod stream;
#[cfg(test)]
mod tests;
mod updates;

use crate::api::http::routing::Routes;

pub(super) fn routes() -> Routes {
    Routes::default()
        .merge(ai_sdk::routes())
        .merge(ag_ui::routes())
        .merge(history::routes())
        .merge(stop::routes())
        .merge(files::routes())
        .merge(updates::routes())
}
