//! Watches a thread's current turn (the *holder* of its line, or queue) while a new message waits behind it. If that
//! turn asks the chat page a question, the message would wait forever, so the response to the message has to show the
//! question.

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
    /// The run of the turn that holds the thread's line, if it has a question or an approval open for this page while
    /// the turn `own` waits behind it.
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

    /// Waits for frames of the holder; `None` when it is time to look who holds the line. Dropping the future loses
    /// nothing.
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
