//! Resolves answer links, the signed URLs with which somebody without a token can answer a run, and delivers the
//! answers sent through them.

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
        let Some(mut run) = self.folded(id).await? else {
            return Ok(None);
        };
        let Some(view) = link_view(&run, &place) else {
            return Ok(None);
        };
        let mut calls = Vec::new();
        for wait in view.open {
            if let Some(step) = run.find(wait.step.as_str())
                && let Some(call) = self.whole_call(&mut run, step).await?
            {
                calls.push((wait.step, call));
            }
        }
        Ok(Some(calls))
    }

    /// The call of a step that waits for its approval, with whole arguments. If a payload is damaged, they stay cut.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn whole_call(
        &self,
        run: &mut crane_core::Run,
        step: crane_core::StepIndex,
    ) -> Result<Option<CallToApprove>, ReadError> {
        let call = loop {
            let missing = match run.whole_call(step) {
                Ok(call) => break call,
                Err(missing) => missing,
            };
            match self.payloads().load(&missing).await {
                Ok(payloads) => run.lend(payloads),
                Err(error) if error.is_damage() => return Ok(run.call_to_approve(step)),
                Err(error) => return Err(error),
            }
        };
        run.drop_large_payloads();
        Ok(call)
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
