//! Lets a replayed model request match its recorded call although a framework invented the ids of its tool calls.
//!
//! If a provider gives a tool call no id, or the same id twice, frameworks make one up, and send it back in the
//! messages of the next request. It differs in each replay, so that request would never match and would be paid for
//! again. Therefore, if a request's messages differ from an unused call's only in such ids, the recorded ids are
//! substituted before matching. The formats of what is stored and what is forwarded do not change.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::Serving;
use super::matching::{Keys, links_of};
use crate::ids::StepIndex;
use crate::limits::PROXY_CANDIDATES;
use crate::proxy::{Piece, ProxyInput, RequestDigest, StoredAnswer};
use crate::run::Run;
use crate::run::values::requests::{OMITTED_LINK, common_messages};

impl Serving<'_, '_> {
    /// Returns the request with the tool call ids of the recorded request that it repeats, or unchanged if there is
    /// none. Returns `None` if it has to wait for a payload.
    pub(super) fn with_recorded_ids<'d>(
        &mut self,
        input: &ProxyInput,
        digest: &'d RequestDigest,
        keys: &Keys,
    ) -> Option<Cow<'d, RequestDigest>> {
        let workflow = self.workflow;
        let messages = self.with_claims(input, |run, claims, _| {
            let proxy = run.proxy(workflow)?;
            // The last link is a hash of all the messages. If the record has it, the ids are already the recorded
            // ones.
            keys.links
                .last()
                .filter(|last| !proxy.links.contains_key(last))?;
            let is_as_long = |step: &&StepIndex| {
                proxy
                    .requests
                    .get(step)
                    .is_some_and(|it| it.messages() == keys.links.len())
            };
            let mut calls = claims
                .unused
                .iter()
                .filter(is_as_long)
                .take(PROXY_CANDIDATES);
            calls.find_map(|step| run.as_recorded_in(*step, digest, keys))
        });
        // If a payload was missing above, committing requests it from the store.
        let is_loaded = (self.run).commit(self.cx);
        is_loaded.then(|| match messages {
            Some(messages) => Cow::Owned(RequestDigest {
                messages,
                ..digest.clone()
            }),
            None => Cow::Borrowed(digest),
        })
    }
}

impl Run {
    /// The request's messages with the ids of the recorded call `step`, if the two differ only in invented ids.
    fn as_recorded_in(
        &self,
        step: StepIndex,
        digest: &RequestDigest,
        keys: &Keys,
    ) -> Option<Vec<Piece>> {
        let (prompts, route, links) = (digest.prompts?, &*digest.route, self.request_links(step));
        // Rule out most calls without reading them: the first message that differs must have tool call ids. That test
        // is impossible if the hash of that message was not recorded.
        let first = common_messages(&links, &keys.links);
        if *links.get(first)? != OMITTED_LINK
            && prompts
                .call_ids(route, &digest.messages[first].json)
                .is_empty()
        {
            return None;
        }
        let recorded = self.whole_request(step)?.messages;
        // Map each new id to the recorded id at the same position. If the messages then hash to the recorded value,
        // nothing else differs.
        let mut recorded_ids = BTreeMap::new();
        for (new, old) in digest.messages.iter().zip(&recorded).skip(first) {
            let pairs = std::iter::zip(
                prompts.call_ids(route, &new.json),
                prompts.call_ids(route, old),
            );
            recorded_ids.extend(pairs.filter(|(new, old)| new != old));
        }
        let messages = prompts.with_ids(route, &digest.messages, &recorded_ids);
        if links_of(route, &messages).last() != links.last() {
            return None;
        }
        // Ids that the provider gave are not invented: they distinguish conversations that are otherwise equal.
        let answers = self.answers_before(step, keys);
        let mut given = answers
            .iter()
            .flat_map(|answer| prompts.given_ids(route, answer));
        given
            .all(|id| !recorded_ids.contains_key(&id))
            .then_some(messages)
    }

    /// The recorded answers to the requests that are prefixes of this one, in the same workflow as the call `beside`.
    fn answers_before(&self, beside: StepIndex, keys: &Keys) -> Vec<StoredAnswer> {
        let requests = self
            .proxy_around(beside)
            .into_iter()
            .flat_map(|proxy| &proxy.requests);
        let answers = requests.filter_map(|(step, request)| {
            let last = request.messages().checked_sub(1)?;
            keys.links
                .get(last)
                .filter(|link| self.request_link(*step, last) == Some(**link))?;
            StoredAnswer::read(self.payload(self.recorded_answer(*step)?)?)
        });
        answers.collect()
    }
}
