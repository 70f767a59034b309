//! Links through which a person views and answers a waiting run. Any node accepts the request, and the run's owner
//! validates the link.

use crane_actors::links::{LinkAnswer, run_of};
use crane_core::run::view::LinkView;

use super::Router;
use crate::error::RouteError;
use crate::protocol::{LinkRequest, Request};

impl Router {
    /// What a link leads to, by its token; `None` for a token that no node has made, or whose run was
    /// removed.
    ///
    /// # Errors
    /// As [`Router::load`].
    pub async fn linked(&self, token: &str) -> Result<Option<LinkView>, RouteError> {
        self.link(token, None).await
    }

    /// Sends an answer through a link; durable when this returns. The result is as that of
    /// [`Router::linked`].
    ///
    /// # Errors
    /// As [`Router::signal`]; several steps wait there and the answer names none of them.
    pub async fn answer_link(
        &self,
        token: &str,
        answer: LinkAnswer,
    ) -> Result<Option<LinkView>, RouteError> {
        self.link(token, Some(answer)).await
    }

    async fn link(
        &self,
        token: &str,
        answer: Option<LinkAnswer>,
    ) -> Result<Option<LinkView>, RouteError> {
        let Some(id) = run_of(token) else {
            return Ok(None);
        };
        let token = token.to_owned();
        let request = Request::Link(Box::new(LinkRequest { token, answer }));
        let response = Box::pin(self.routing.send(id, &request)).await?;
        let view = super::run_of(id, response)?.map(|view| serde_json::from_slice(&view.text));
        view.transpose().map_err(RouteError::internal)
    }
}
