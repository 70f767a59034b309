//! Matches a replayed model request to a recorded call, so that its answer is not paid for again.
//!
//! A replayed function sends its requests again, but not always with the same bytes: a prompt may say "it is now
//! 09:00" in one execution and "it is now 09:05" in the next. So each request is hashed in three ways (see `Keys`),
//! and takes an unused call of the same caller, which is the function or a local call in it:
//!
//! 1. the oldest equal one;
//! 2. else the oldest that differs only in times, each of which was "now" in its own execution of the function;
//! 3. unless the call found so far is older, the oldest whose answer such a request took before, by its
//!    [conversation](super::conversation).
//!
//! A request that the client retries gets the call of its first try instead.
//!
//! A function may ask the same thing twice to get two answers, so each call is used only once on each *occasion*,
//! which is one execution of the caller. The caller's *claims* track that. They are only in memory, since storing them
//! would make the journal grow with each replay.

use std::collections::BTreeSet;

use super::Serving;
use crate::event::{ProxySession, RequestTerms, Stamp};
use crate::ids::StepIndex;
use crate::limits::{PROXY_CANDIDATES, PROXY_CLOCK_SLACK_MS};
use crate::proxy::{Piece, ProxyInput, RequestDigest, WrittenTime, fingerprint, joined};
use crate::run::Run;
use crate::run::state::proxy::{CallerClaims, Claims, Proxy};
use crate::time::Timestamp;

/// The hashes and times of a new request, as [`RequestTerms`] describes them.
pub(super) struct Keys {
    /// The hash of its caller, its route, its model and the response that it continues.
    pub(super) place: u128,
    /// The hash of the whole request.
    pub(super) exact: u128,
    /// The hash of the request with all dates and times masked.
    pub(super) masked: u128,
    /// The hash with only the times masked that were "now"; `None` if the request has no such time.
    pub(super) clocked: Option<u128>,
    /// For each message, the hash of that message and all before it.
    pub(super) links: Vec<u128>,
    pub(super) times: Vec<Stamp>,
    /// The hash of the client's id for it.
    pub(super) id: Option<u128>,
}

/// What the record has for a request.
pub(super) enum Found {
    /// This call has the answer, or is getting it.
    Call(StepIndex),
    /// This call has failed, and its caller went on after that.
    Error(StepIndex),
    /// A call fits, but the run was reloaded during this execution of the function, and the previous actor may already
    /// have given that call to another request.
    PerhapsUsed,
    /// The request may be the rightful owner of this call's answer, but that has already gone to a request with an
    /// edited prompt.
    GivenAway(StepIndex),
    Nothing,
}

pub(super) fn text_hash(text: Option<&str>) -> u128 {
    text.map_or(0, |text| fingerprint(text.as_bytes()))
}

/// Extends the hash `start` with the times that were not "now". Those are data, such as the date of an order.
pub(super) fn data_hash(start: u128, times: &[Stamp]) -> u128 {
    let data = |stamp: &Stamp| text_hash((!stamp.is_now).then_some(&*stamp.text));
    times.iter().map(data).fold(start, joined)
}

/// Whether the times match pairwise: they are equal or, unless `is_exact`, both were "now".
pub(super) fn agree(recorded: &[Stamp], new: &[Stamp], is_exact: bool) -> bool {
    let agree = |(a, b): (&Stamp, &Stamp)| a.text == b.text || !is_exact && a.is_now && b.is_now;
    recorded.len() == new.len() && recorded.iter().zip(new).all(agree)
}

/// The *link* of each message, which is the hash of that message and all before it. Two requests with the same link at
/// some position have the same messages up to there.
pub(super) fn links_of(route: &str, messages: &[Piece]) -> Vec<u128> {
    let link = |before: &mut u128, message: &Piece| {
        *before = joined(*before, message.masked);
        Some(*before)
    };
    messages.iter().scan(text_hash(Some(route)), link).collect()
}

impl Keys {
    pub(super) fn of(
        input: &ProxyInput,
        digest: &RequestDigest,
        session: &ProxySession,
        now: Timestamp,
    ) -> Self {
        let place = [
            input.parent.as_deref(),
            Some(&*digest.route),
            Some(&*digest.model),
            digest.previous_response.as_deref(),
        ];
        let place = place.into_iter().map(text_hash).fold(0, joined);
        let pieces = || std::iter::once(&digest.head).chain(&digest.messages);
        let links = links_of(&digest.route, &digest.messages);
        let last = links.last().copied().unwrap_or_default();
        let masked = joined(joined(place, digest.head.masked), last);
        let stamp = |time: &WrittenTime| Stamp {
            text: time.text.clone(),
            is_now: is_now(time, session, now),
        };
        let times = Vec::from_iter(pieces().flat_map(|piece| &piece.times).map(stamp));
        let has_clock = times.iter().any(|stamp| stamp.is_now);
        Self {
            place,
            exact: pieces().map(|piece| piece.exact).fold(place, joined),
            masked,
            clocked: has_clock.then(|| data_hash(masked, &times)),
            links,
            times,
            id: input.request_id.as_deref().map(|id| text_hash(Some(id))),
        }
    }
}

/// Whether a time lies between the start of the function and this request, by the worker's clock.
fn is_now(time: &WrittenTime, session: &ProxySession, now: Timestamp) -> bool {
    let latest = (now.0 / 1_000).saturating_add(session.clock_offset_ms);
    let latest = latest.saturating_add(PROXY_CLOCK_SLACK_MS);
    // A written time is an interval, such as a whole day for a date. Without a zone, it may be UTC or the worker's
    // local time.
    let overlaps =
        |from: i64| from <= latest && from.saturating_add(time.width_ms) >= session.started_ms;
    let zone = i64::from(session.utc_offset_s) * 1_000;
    overlaps(time.from_ms) || !time.has_zone && overlaps(time.from_ms.saturating_sub(zone))
}

/// The hashes under which an unused call is indexed. A call without a "now" time can only match exactly.
fn hashes(terms: &RequestTerms) -> impl Iterator<Item = u128> {
    let loose = terms.clocked.map(|clocked| [clocked, terms.masked]);
    std::iter::once(terms.exact).chain(loose.into_iter().flatten())
}

/// The calls under a hash, oldest first.
pub(super) fn under(
    calls: &BTreeSet<(u128, StepIndex)>,
    hash: u128,
) -> impl DoubleEndedIterator<Item = StepIndex> {
    let found = calls.range((hash, StepIndex(0))..=(hash, StepIndex(u32::MAX)));
    found.map(|(_, step)| *step)
}

impl CallerClaims {
    /// Builds the claims of a request's caller from the folded events: the calls that were sent on this occasion are
    /// used, and all others that can answer are unused.
    fn from_events(run: &Run, workflow: StepIndex, input: &ProxyInput) -> Self {
        let mut claims = Self {
            occasion: run.occasion(workflow, input.parent.as_deref()),
            ..Self::default()
        };
        let Some(proxy) = run.proxy(workflow) else {
            return claims;
        };
        let steps = proxy.by_caller.get(&input.parent).into_iter().flatten();
        for (step, request) in steps.filter_map(|step| Some((*step, proxy.requests.get(step)?))) {
            if request.asked == claims.occasion {
                claims.note(request.id, request.terms.exact, step);
            } else if run.can_answer(step) {
                claims.unused.insert(step);
                let entries = hashes(&request.terms).map(|hash| (hash, step));
                claims.by_hash.extend(entries);
                let matches = run.matches_of(step).iter();
                claims.by_match.extend(matches.map(|it| (it.masked, step)));
            }
        }
        claims
    }

    /// Remembers which call has answered a request, in case the client retries it.
    fn note(&mut self, id: Option<u128>, exact: u128, step: StepIndex) {
        self.by_id.extend(id.map(|id| (id, step)));
        self.latest.insert(exact, step);
    }

    /// Marks a call as used, and takes it out of the indexes.
    fn remove(&mut self, proxy: &Proxy, step: StepIndex) {
        if let Some(request) = proxy
            .requests
            .get(&step)
            .filter(|_| self.unused.remove(&step))
        {
            for hash in hashes(&request.terms) {
                self.by_hash.remove(&(hash, step));
            }
            for matched in &request.matches {
                self.by_match.remove(&(matched.masked, step));
            }
        }
    }

    /// Remembers that a call has answered a request with an edited prompt, in case its own request still comes.
    fn give_away(&mut self, proxy: &Proxy, step: StepIndex) {
        let request = proxy.requests.get(&step);
        let entry = request.map(|request| (request.terms.masked, step));
        self.given_away.extend(entry);
    }

    /// If the request is a client's retry, returns the call that its first try got.
    fn first_try(&self, proxy: &Proxy, input: &ProxyInput, keys: &Keys) -> Option<StepIndex> {
        let by_id = keys.id.and_then(|id| self.by_id.get(&id));
        // Without a known id, a retry is taken to repeat the latest equal request. But if one of several equal
        // requests has failed on this occasion, the retry belongs to that one, and must not get the answer of another.
        let has_failed_here = |step: StepIndex| {
            let request = proxy.requests.get(&step);
            request.is_some_and(|request| request.asked == self.occasion)
        };
        let latest = || {
            let mut failed = under(&proxy.unanswered, keys.exact).take(PROXY_CANDIDATES);
            let is_repeat = input.is_retry && !failed.any(has_failed_here);
            self.latest.get(&keys.exact).filter(|_| is_repeat)
        };
        by_id.or_else(latest).copied()
    }

    /// The oldest unused call with an equal request, or else with one that differs only in the present time.
    fn fitting(&self, run: &Run, keys: &Keys, is_exact: bool) -> Option<StepIndex> {
        let oldest = |hash| under(&self.by_hash, hash).next();
        let fits = |step: &StepIndex| agree(&run.request_times(*step), &keys.times, false);
        oldest(keys.exact).or_else(|| {
            let clocked = keys.clocked.filter(|_| !is_exact)?;
            // A time that both requests have in common may have been "now" for only one of them, such as a recorded
            // `ctx.now()`. Their `clocked` hashes then differ, so the times are compared one by one.
            let mut others = under(&self.by_hash, keys.masked).take(PROXY_CANDIDATES);
            oldest(clocked).or_else(|| others.find(fits))
        })
    }

    /// The oldest unused call whose answer such a request took in an earlier execution, although its prompt differed.
    fn matched(&self, run: &Run, keys: &Keys, is_exact: bool) -> Option<StepIndex> {
        let mut calls = under(&self.by_match, keys.masked).take(PROXY_CANDIDATES);
        calls.find(|step| {
            let mut matches = run.matches_of(*step).iter();
            matches.any(|it| it.masked == keys.masked && agree(&it.times, &keys.times, is_exact))
        })
    }

    /// The result for a request that no unused call fits: `GivenAway` if its answer went to another prompt, or
    /// `Nothing`.
    fn missed(&self, run: &Run, keys: &Keys, is_exact: bool) -> Found {
        let mut calls = under(&self.given_away, keys.masked).take(PROXY_CANDIDATES);
        let own = calls.find(|step| agree(&run.request_times(*step), &keys.times, is_exact));
        own.map_or(Found::Nothing, Found::GivenAway)
    }
}

impl Serving<'_, '_> {
    /// Calls `act` with the claims of the request's caller, and with whether they are complete, which means that this
    /// actor has seen all requests of the function's execution.
    pub(super) fn with_claims<T>(
        &mut self,
        input: &ProxyInput,
        act: impl FnOnce(&Run, &mut CallerClaims, bool) -> T,
    ) -> T {
        let occasion = self.run.occasion(self.workflow, input.parent.as_deref());
        // The claims are taken out of the run for the moment, so that `act` can read the run while it changes them. If
        // there are none for this session, the run was reloaded, and the new ones are not complete.
        let known = self.run.live.requests.claims.remove(&self.workflow);
        let known = known.filter(|claims| claims.opened == occasion.0);
        let mut all = known.unwrap_or_else(|| Claims {
            opened: occasion.0,
            ..Claims::default()
        });
        let own = all.callers.entry(input.parent.clone()).or_default();
        // Each attempt of a local call is a new occasion, on which the recorded answers can be used again.
        if own.occasion != occasion {
            *own = CallerClaims::from_events(self.run, self.workflow, input);
            all.is_needed |= all.is_complete && !own.unused.is_empty();
        }
        let result = act(self.run, own, all.is_complete);
        self.run.live.requests.claims.insert(self.workflow, all);
        result
    }

    /// Finds the call for a request, and notes that it is used.
    pub(super) fn find(&mut self, input: &ProxyInput, keys: &Keys, is_exact: bool) -> Found {
        let workflow = self.workflow;
        self.with_claims(input, |run, claims, is_complete| {
            let Some(proxy) = run.proxy(workflow) else {
                return Found::Nothing;
            };
            let mut found = claims.first_try(proxy, input, keys);
            // A call that was running when the claims were built may have failed since. Such a call is dropped, and
            // the search goes on.
            let step = loop {
                if let Some(step) = found.filter(|step| run.can_answer(*step)) {
                    break step;
                }
                let same_prompt = claims.fitting(run, keys, is_exact);
                found = same_prompt
                    .into_iter()
                    .chain(claims.matched(run, keys, is_exact))
                    .min();
                match found {
                    Some(step) if !is_complete && run.can_answer(step) => {
                        return Found::PerhapsUsed;
                    }
                    Some(step) => claims.remove(proxy, step),
                    None => return claims.missed(run, keys, is_exact),
                }
                // The call was found by a recorded match, so its answer goes to another prompt than its own.
                if let Some(step) =
                    found.filter(|step| same_prompt != found && run.can_answer(*step))
                {
                    claims.give_away(proxy, step);
                }
            };
            claims.note(keys.id, keys.exact, step);
            Found::Call(step)
        })
    }

    /// Marks this call as used by a request with an edited prompt.
    pub(super) fn claim_for_other(&mut self, input: &ProxyInput, keys: &Keys, step: StepIndex) {
        let workflow = self.workflow;
        self.claim(input, keys, step);
        self.with_claims(input, |run, claims, _| {
            if let Some(proxy) = run.proxy(workflow) {
                claims.give_away(proxy, step);
            }
        });
    }

    /// Marks this call as used by the request.
    pub(super) fn claim(&mut self, input: &ProxyInput, keys: &Keys, step: StepIndex) {
        let workflow = self.workflow;
        self.with_claims(input, |run, claims, _| {
            if let Some(proxy) = run.proxy(workflow) {
                claims.remove(proxy, step);
            }
            claims.note(keys.id, keys.exact, step);
        });
    }
}
