//! Stores the requests of proxied model calls without repeating the conversation, and reassembles them for readers.
//!
//! An agent sends its whole conversation with every request, so storing each request whole would take quadratic space.
//! Instead a request is split into a *head* (all but the messages) and its messages, and refers to earlier calls for
//! the pieces that they already store:
//!
//! ```text
//!   model.1   head, messages 1 to 2
//!   model.2   head of model.1, 2 messages of model.1, messages 3 to 4
//!   model.3   head of model.1, 4 messages of model.2, messages 5 to 6
//! ```
//!
//! Pieces that differ only in dates and times are shared too, so that a clock in a prompt costs no copy. Each call
//! records its own times in its `RequestTerms`, and readers put them back in.
//!
//! To find the shared messages without loading them, each message has a *link*: the hash of that message and all before
//! it. It has nothing to do with the links through which people answer.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::{RequestMatch, RequestTerms, Stamp};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::proxy::{Exchange, StoredAnswer};
use crate::run::Run;

/// Stands for a [link](RequestTerms::links) that is not recorded, and takes one byte. A later link's hash covers the
/// message.
pub(in crate::run) const OMITTED_LINK: u128 = 0;

/// How many leading messages a recorded and a new request are known to share, judged by their links.
pub(in crate::run) fn common_messages(recorded: &[u128], new: &[u128]) -> usize {
    // Search from the end. One equal link proves that all messages up to it are equal, even if their own links were
    // omitted.
    let last = std::iter::zip(recorded, new).rposition(|(old, new)| old == new);
    last.map_or(0, |last| last + 1)
}

/// The input of a proxied call.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::run) struct StoredRequest {
    pub(in crate::run) route: Arc<str>,
    pub(in crate::run) model: Arc<str>,
    /// The id of the call whose response this request continues at the provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::run) previous: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::run) head: Option<Json>,
    /// The id of the call that stores the head, if this request does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::run) head_of: Option<Arc<str>>,
    /// The id of the call that stores this request's first messages, and their number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::run) continues: Option<(Arc<str>, u32)>,
    /// The remaining messages.
    pub(in crate::run) messages: Vec<Json>,
    /// The dates and times in the pieces that this request stores itself. Key 0 is the head, and key 1 the first
    /// message.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(in crate::run) times: BTreeMap<u32, Vec<Arc<str>>>,
}

impl StoredRequest {
    pub(in crate::run) fn to_json(&self) -> Json {
        serde_json::to_string(self).map_or_else(|_| Json::null(), Json::from_string)
    }

    /// Replaces the dates and times in a fully assembled request with `stamps`.
    fn set_times(&mut self, stamps: Vec<Stamp>) {
        // The stamps are one flat list, in the order of the pieces. Each piece takes as many as it has times.
        let mut stamps = stamps.into_iter().map(|stamp| stamp.text);
        for (position, times) in &mut self.times {
            let own = Vec::from_iter(stamps.by_ref().take(times.len()));
            let piece = match position.checked_sub(1) {
                Some(message) => self.messages.get_mut(message as usize),
                None => self.head.as_mut(),
            };
            if let Some(piece) = piece.filter(|_| own != *times && own.len() == times.len()) {
                *piece = Json::from_string(with_times(piece.as_str(), times, &own));
                *times = own;
            }
        }
    }
}

/// Returns `text` with each of the times in `own` replaced by its counterpart in `others`.
pub(in crate::run) fn with_times(mut text: &str, own: &[Arc<str>], others: &[Arc<str>]) -> String {
    let mut changed = String::with_capacity(text.len());
    for (own, other) in own.iter().zip(others) {
        if let Some((before, rest)) = text.split_once(&**own) {
            changed.extend([before, &**other]);
            text = rest;
        }
    }
    changed + text
}

impl Run {
    /// The requests and answers of a proxied call and of the earlier calls whose responses it continues at the
    /// provider, oldest first. Empty for any other step. Use it only on a reader's copy of the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn exchanges(&mut self, step: StepIndex) -> Result<Vec<Exchange>, Vec<Json>> {
        let (mut exchanges, mut next) = (Vec::new(), Some(step));
        // A chain cannot be longer than the number of proxied calls, so this bound ends the loop even on a cycle.
        let most = self.proxy_around(step).map_or(0, |proxy| proxy.ids.len());
        while let Some(step) =
            next.filter(|step| self.executor(*step).stores_a_request() && exchanges.len() < most)
        {
            let answer = self
                .recorded_answer(step)
                .and_then(|answer| self.payload(answer));
            let Some(request) = self.whole_request(step) else {
                break;
            };
            next = request.previous.and_then(|id| self.proxied_call(step, &id));
            exchanges.push(Exchange {
                route: request.route,
                head: request.head.unwrap_or_else(Json::null),
                messages: request.messages,
                answer: answer.and_then(StoredAnswer::read),
            });
        }
        exchanges.reverse();
        let missing = self.take_missing();
        missing.is_empty().then_some(exchanges).ok_or(missing)
    }

    /// The proxied call with this id in the same workflow as the call `beside`.
    pub(in crate::run) fn proxied_call(&self, beside: StepIndex, id: &str) -> Option<StepIndex> {
        self.proxy_around(beside)?.ids.get(id).copied()
    }

    /// A proxied call, followed by the call that stores its first messages (its *base*), the base of that, and so on.
    /// Each comes with its `RequestTerms`.
    fn bases(&self, step: StepIndex) -> impl Iterator<Item = (StepIndex, &RequestTerms)> {
        let proxy = self.proxy_around(step);
        let with_terms = move |step: StepIndex| Some((step, &*proxy?.requests.get(&step)?.terms));
        let chain = std::iter::successors(with_terms(step), move |(_, terms)| {
            with_terms(*proxy?.ids.get(terms.base.as_ref()?)?)
        });
        chain.take(proxy.map_or(0, |proxy| proxy.requests.len()))
    }

    /// All dates and times in the request of a proxied call, in order.
    pub(in crate::run) fn request_times(&self, step: StepIndex) -> Vec<Stamp> {
        let count = self
            .bases(step)
            .next()
            .map_or(0, |(_, terms)| terms.time_count);
        let mut stamps = vec![None; count as usize];
        // A call records only the times that differ from its base. So go from the newest call to the oldest, and take
        // the first value that is found for each position.
        let bases = self.bases(step).take_while(|_| count > 0);
        for (position, stamp) in bases.flat_map(|(_, terms)| &terms.times) {
            if let Some(place) = stamps.get_mut(*position as usize) {
                place.get_or_insert(stamp);
            }
        }
        stamps.into_iter().flatten().cloned().collect()
    }

    /// The [links](RequestTerms::links) of all messages in the request of a proxied call.
    pub(in crate::run) fn request_links(&self, step: StepIndex) -> Vec<u128> {
        let mut links = Vec::new();
        for (_, terms) in Vec::from_iter(self.bases(step)).into_iter().rev() {
            links.truncate(terms.shared as usize);
            links.extend(&terms.links);
        }
        links
    }

    /// The link of the message at `position` in the request of a proxied call.
    pub(in crate::run) fn request_link(&self, step: StepIndex, position: usize) -> Option<u128> {
        let mut bases = self.bases(step);
        let (_, terms) = bases.find(|(_, terms)| terms.shared as usize <= position)?;
        terms.links.get(position - terms.shared as usize).copied()
    }

    /// The key under which the workflow remembers that a person answered `repeat`, after this call's answer had been
    /// given to a different request.
    pub(in crate::run) fn match_waiver(&self, step: StepIndex) -> Arc<str> {
        format!("match {}", self.name_of(step)).into()
    }

    /// Whether a person has decided that this call answers only its own request.
    pub(in crate::run) fn is_kept_from_others(&self, step: StepIndex) -> bool {
        let waived = self.record_around(step).map(|record| &record.holds.waived);
        waived.is_some_and(|all| !all.is_empty() && all.contains(&self.match_waiver(step)))
    }

    /// The requests that had a different prompt and were still given the answer of this call. It is empty once a person
    /// has ruled that out.
    pub(in crate::run) fn matches_of(&self, step: StepIndex) -> &[Arc<RequestMatch>] {
        let proxy = self.proxy_around(step);
        let request = proxy.and_then(|proxy| proxy.requests.get(&step));
        match request.filter(|it| !it.matches.is_empty() && !self.is_kept_from_others(step)) {
            Some(request) => &request.matches,
            None => &[],
        }
    }

    /// The input of a proxied call; `None` if it is a payload that is not in memory.
    pub(in crate::run) fn stored_request(&self, step: StepIndex) -> Option<StoredRequest> {
        let input = self.payload(&self.recorded_call(step)?.input)?;
        serde_json::from_str(input.as_str()).ok()
    }

    /// The request of a proxied call with all of its pieces; `None` if a payload is not in memory.
    pub(in crate::run) fn whole_request(&self, step: StepIndex) -> Option<StoredRequest> {
        // Try to read the whole chain before giving up, so that one load fetches all missing payloads.
        let chain = Vec::from_iter(self.bases(step).map(|(step, _)| self.stored_request(step)));
        let mut whole = StoredRequest::default();
        // Start with the oldest call. Each later one keeps the messages that it shares, and appends its own.
        for stored in chain.into_iter().rev() {
            let mut stored = stored?;
            let shared = stored.continues.take().map_or(0, |(_, shared)| shared);
            whole.messages.truncate(shared as usize);
            whole.messages.append(&mut stored.messages);
            // Likewise keep only the times of the shared messages, which have the keys 1 to `shared`. Key 0 belongs to
            // the earlier call's head.
            whole.times.remove(&0);
            _ = whole.times.split_off(&shared.saturating_add(1));
            whole.times.extend(std::mem::take(&mut stored.times));
            (stored.messages, stored.times) = (whole.messages, whole.times);
            whole = stored;
        }
        // The head may be stored by yet another call, which need not be in the chain.
        if let Some(id) = whole.head_of.take() {
            let mut owner = self.stored_request(self.proxied_call(step, &id)?)?;
            whole.head = owner.head;
            whole.times.extend(owner.times.remove_entry(&0));
        }
        // The shared pieces still have the times of the calls that stored them.
        whole.set_times(self.request_times(step));
        Some(whole)
    }
}
