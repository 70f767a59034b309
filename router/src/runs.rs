//! The port of the actors: runs of all shards and nodes, for programs and not for readers.

use crane_actors::runs::{Runs, Unreached};
use crane_actors::submit;
use crane_core::RunId;
use crane_core::run::Signal;
use futures_util::future::BoxFuture;

use crate::error::{ErrorKind, RouteError};
use crate::protocol::{Request, Response};
use crate::routing::Routing;

impl Runs for Routing {
    fn ensure(&self, id: RunId, request: submit::Request) -> BoxFuture<'_, Result<(), Unreached>> {
        let id = Some(id);
        let submission = submit::Request { id, ..request };
        Box::pin(async move {
            let (id, response) = self.submit(submission, None).await?;
            Ok(done(id, response)?)
        })
    }

    fn signal(&self, id: RunId, signal: Signal) -> BoxFuture<'_, Result<(), Unreached>> {
        let request = Request::Signal(Box::new(signal));
        Box::pin(async move { Ok(done(id, self.send(id, &request).await?)?) })
    }

    fn cancel(&self, id: RunId) -> BoxFuture<'_, Result<(), Unreached>> {
        Box::pin(async move {
            match done(id, self.send(id, &Request::Cancel(None)).await?) {
                // It has ended.
                Err(error) if error.kind == ErrorKind::Conflict => Ok(()),
                done => Ok(done?),
            }
        })
    }
}

fn done(id: RunId, response: Response) -> Result<(), RouteError> {
    match response {
        Response::Run(_) | Response::Events(_) => Ok(()),
        Response::NotFound => Err(RouteError::not_found(id)),
        Response::Refused(error) => Err(error),
    }
}

impl From<RouteError> for Unreached {
    fn from(error: RouteError) -> Self {
        Self {
            is_retryable: error.is_retryable(),
            message: error.message,
        }
    }
}
