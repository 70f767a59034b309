//! Downloads of a run's inputs, outputs and conversations. A large value is read piece by piece, each only after the
//! client has consumed the previous one.

use bytes::Bytes;
use crane_actors::conversations::with_earlier;
use crane_core::RunId;
use crane_core::limits::DOWNLOAD_PIECE_BYTES;
use crane_core::model::{Conversation, EarlierStep};
use futures_util::Stream;

use super::Router;
use crate::error::{ErrorKind, RouteError};
use crate::protocol::{PayloadQuery, Request, RunValue};

impl Router {
    /// The conversation of an `llm` or `agent` step, preceded by the earlier conversations that it continues.
    ///
    /// # Errors
    /// The errors of [`Router::load`], or there is no such run or step.
    pub async fn conversation(&self, run: RunId, step: String) -> Result<Conversation, RouteError> {
        let own = self
            .routing
            .read_conversation(EarlierStep { run, step }, true)
            .await?;
        let whole = with_earlier(&self.routing, own, true).await;
        whole.map_err(|error| RouteError::new(ErrorKind::Unavailable, error.message))
    }

    /// The whole JSON text of a value, in pieces. Errors are those of [`Router::load`]; the first item is an error
    /// if there is no such run or step, or it has no such value.
    pub fn download(
        &self,
        id: RunId,
        value: RunValue,
    ) -> impl Stream<Item = Result<Bytes, RouteError>> + use<> {
        let first = Some((self.clone(), PayloadQuery { value, offset: 0 }));
        futures_util::stream::try_unfold(first, move |next| async move {
            let Some((router, mut query)) = next else {
                return Ok(None);
            };
            let piece = router.change(id, Request::Payload(query.clone())).await?;
            query.offset += piece.len();
            let next = (piece.len() == DOWNLOAD_PIECE_BYTES).then_some((router, query));
            Ok(Some((piece, next)))
        })
    }
}
