//! Watches the run at the head of a thread's queue while a new chat message waits behind it. If that run asks the chat
//! page a question, the message would wait forever, so the response to the message has to show the question. The queue
//! is called the *line*, its runs are *turns*, and the one at its head is the *holder*.

use bytes::Bytes;
use crane_actors::passes::Pass;
use crane_core::run::view::chat::open_question;
use crane_core::{RunId, limits};
use crane_router::RouteError;

use super::turn::Live;
use crate::api::http::error::ApiError;
use crate::api::routes::chat::{access, history};
use crate::api::state::Api;

/// What a response knows of the turn that holds the line.
#[derive(Default)]
pub(super) enum Watch {
    /// The holder is not known, or the thread is between two turns.
    #[default]
    Unknown,
    /// The holder is the turn that this response waits for.
    Own,
    Other(Box<Live>),
}

impl Watch {
    /// The holder's run, if it has an open question or approval that the page may answer, while the turn `own` waits
    /// behind it. `pass` is the page's token, and its `sight` says which approvals the page may decide.
    pub(super) async fn asking(
        &mut self,
        api: &Api,
        pass: &Pass,
        own: RunId,
    ) -> Result<Option<RunId>, ApiError> {
        if matches!(self, Self::Unknown) {
            *self = match access::holder_of(api, pass).await? {
                Some(holder) if holder == own => Self::Own,
                Some(holder) => match history::load(api, holder).await? {
                    Some(run) if !run.status().is_ended() => {
                        Self::Other(Box::new(Live::new(api, run)))
                    }
                    Some(_) | None => Self::Unknown,
                },
                None => Self::Unknown,
            };
        }
        let Self::Other(holder) = self else {
            return Ok(None);
        };
        let run = holder.run();
        let asks = || open_question(run).is_some() || !pass.sight.open_approvals(run).is_empty();
        Ok((pass.covers(run) && asks()).then_some(run.id))
    }

    /// Waits for frames of the holder's event stream; `None` when it is time to check again which turn is the holder.
    /// Dropping the future loses nothing.
    pub(super) async fn hear(&mut self, api: &Api) -> Result<Option<Bytes>, RouteError> {
        match self {
            Self::Unknown => tokio::time::sleep(limits::CHAT_HOLDER_PAUSE).await,
            Self::Own => std::future::pending().await,
            Self::Other(holder) => return holder.hear(api).await,
        }
        Ok(None)
    }

    /// Processes what [`Watch::hear`] returned.
    pub(super) async fn read(&mut self, frames: Option<Bytes>) -> Result<(), RouteError> {
        match (&mut *self, frames) {
            (Self::Other(holder), Some(frames)) => holder.read(&frames, None).await?,
            _ => *self = Self::Unknown,
        }
        Ok(())
    }
}
