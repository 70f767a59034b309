//! Links under which a run is answered: what one leads to, and what is sent through it.

use crane_core::run::view::{LinkView, link_view};
use crane_core::run::{LinkTarget, Signal, SignalKind, SignalTo};
use crane_core::tool::CallToApprove;
use crane_core::{Address, Run};

use super::{ChangeError, ReadError, Runtime};
use crate::ports::links::LinkAnswer;

/// Who has answered, as events name those who come through a link.
const BY: &str = "link";

impl Runtime {
    /// Sets where people reach this node: a URL without a slash at its end. The links that tools get from
    /// now on begin with it. Until it is set, calls with links wait, for ten seconds at most.
    pub fn set_public_url(&self, url: &str) {
        self.services.links.set_address(url);
    }

    /// Resolves when a call needs a link and nobody has set where people reach this node.
    pub async fn public_url_wanted(&self) {
        self.services.links.wanted().await;
    }

    /// What the link with this token leads to. `None` when this store has not made the token, or its run was
    /// removed.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn linked(&self, token: &str) -> Result<Option<LinkView>, ReadError> {
        let store = self.services.store.as_ref();
        let Some((id, place)) = self.services.links.open(store, token).await? else {
            return Ok(None);
        };
        let run = self.load(id).await?;
        Ok(run.and_then(|run| link_view(&run, &place)))
    }

    /// The calls that wait for their approval at this link, with their steps; `None` as by [`Runtime::linked`].
    ///
    /// # Errors
    /// When the store fails.
    pub async fn linked_calls(
        &self,
        token: &str,
    ) -> Result<Option<Vec<(Address, CallToApprove)>>, ReadError> {
        let store = self.services.store.as_ref();
        let Some((id, place)) = self.services.links.open(store, token).await? else {
            return Ok(None);
        };
        Ok(self.folded(id).await?.and_then(|run| {
            let calls = link_view(&run, &place)?
                .open
                .into_iter()
                .filter_map(|wait| {
                    let call = run.call_to_approve(run.find(wait.step.as_str())?)?;
                    Some((wait.step, call))
                });
            Some(calls.collect())
        }))
    }

    /// Sends an answer through the link with this token; it is durable when this returns. What the link leads
    /// to then is returned, and `None` as by [`Runtime::linked`].
    ///
    /// # Errors
    /// As [`Runtime::signal`].
    pub async fn answer_link(
        &self,
        token: &str,
        answer: LinkAnswer,
    ) -> Result<Option<LinkView>, ChangeError> {
        let store = self.services.store.as_ref();
        let opened = self.services.links.open(store, token).await;
        let Some((id, place)) = opened.map_err(ReadError::from)? else {
            return Ok(None);
        };
        let LinkAnswer {
            step,
            attempt,
            data,
            key,
        } = answer;
        let target = LinkTarget {
            place: place.clone(),
            step,
            attempt,
        };
        let signal = Signal {
            to: SignalTo::Link(Box::new(target)),
            data,
            by: Some(BY.into()),
            key,
            kind: SignalKind::Any,
            sender: Default::default(),
        };
        let show = move |run: &Run| link_view(run, &place);
        match self.signal_and_show(id, signal, show).await {
            Ok(view) => Ok(view),
            Err(ChangeError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
