//! Caches parsed conversations for the model proxy. Each request of an agent repeats the whole conversation, so the
//! node keeps the parsed beginning, a *prefix*, and parses only what the next request adds.
//!
//! Architecture Invariant: a request is parsed to the same result with and without a prefix, and uses only prefixes of
//! its own run.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crane_core::proxy::RequestDigest;
use crane_core::{Json, RunId, limits};

use crate::ports::secrets::Secrets;
use crate::ports::wires::{Prefix, ProxyRequest};

/// The prefixes of all runs. The one that was used least recently is first, and is dropped first.
#[derive(Debug, Default)]
pub(crate) struct Prefixes(Mutex<VecDeque<Kept>>);

struct Kept {
    run: RunId,
    hold: Weak<PrefixHold>,
    bytes: usize,
    prefix: Box<dyn Prefix>,
    hidden: Hidden,
}

impl std::fmt::Debug for Kept {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.run.fmt(f)
    }
}

/// Keeps the prefixes of one run in the cache. Only the run's requests and its actor hold it, so no prefix outlives
/// them.
#[derive(Debug)]
pub(crate) struct PrefixHold(Arc<Prefixes>);

impl Drop for PrefixHold {
    fn drop(&mut self) {
        self.0.lock().retain(|kept| kept.hold.strong_count() > 0);
    }
}

impl Prefixes {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The `PrefixHold` that already keeps this run's prefixes in the cache, or a new one.
    pub(crate) fn hold(self: &Arc<Self>, run: RunId) -> Arc<PrefixHold> {
        let all = self.lock();
        let mut own = all.iter().filter(|kept| kept.run == run);
        let held = own.find_map(|kept| kept.hold.upgrade());
        held.unwrap_or_else(|| Arc::new(PrefixHold(self.clone())))
    }

    /// Takes the latest prefix of this run with which the request begins.
    pub(crate) fn take(
        &self,
        run: RunId,
        request: &ProxyRequest,
    ) -> Option<(Box<dyn Prefix>, Hidden)> {
        let mut all = self.lock();
        let fits = |kept: &Kept| kept.run == run && kept.prefix.begins(request);
        let place = all.iter().rposition(fits)?;
        all.remove(place).map(|kept| (kept.prefix, kept.hidden))
    }

    /// Caches a prefix, and evicts the oldest ones to make room for it.
    pub(crate) fn keep(
        &self,
        run: RunId,
        hold: &Arc<PrefixHold>,
        prefix: Box<dyn Prefix>,
        hidden: Hidden,
    ) {
        let bytes = prefix.bytes() + hidden.bytes;
        let Some(room) = limits::PROXY_PREFIX_BYTES.checked_sub(bytes) else {
            return;
        };
        let mut all = self.lock();
        let mut used: usize = all.iter().map(|kept| kept.bytes).sum();
        while used > room || all.len() >= limits::PROXY_PREFIXES {
            used -= all.pop_front().map_or(used, |kept| kept.bytes);
        }
        all.push_back(Kept {
            run,
            hold: Arc::downgrade(hold),
            bytes,
            prefix,
            hidden,
        });
    }
}

/// Caches the masking of secrets in a request's *digest*, the part that the run stores. It has the digest's texts in
/// order, each before and after masking.
#[derive(Default)]
pub(crate) struct Hidden {
    /// The fingerprint of the secrets that were known then.
    secrets: u128,
    pieces: Vec<[Json; 2]>,
    arguments: Vec<[Json; 2]>,
    /// The approximate memory that this takes in addition to its prefix.
    bytes: usize,
}

impl Hidden {
    /// Hides secrets and links in the parts of the next request that the run stores. The hashes stay, and the provider
    /// gets the request unchanged. A text is not searched again if it is at the same position and the secrets are the
    /// same.
    pub(crate) fn hide_in(&self, secrets: &Secrets, digest: &mut RequestDigest) -> Self {
        let (fingerprint, mut bytes) = (secrets.fingerprint(), 0);
        let mut hide = |earlier: &[[Json; 2]], place: usize, json: &mut Json| {
            let sent = json.clone();
            let known = earlier.get(place).filter(|_| self.secrets == fingerprint);
            *json = match known {
                Some([before, after]) if *before == sent => after.clone(),
                _ => secrets.mask_json(sent.clone(), &[]),
            };
            if *json != sent {
                bytes += json.size();
            }
            [sent, json.clone()]
        };
        let pieces = std::iter::once(&mut digest.head).chain(&mut digest.messages);
        let pieces = pieces.enumerate();
        let pieces = Vec::from_iter(pieces.map(|(at, it)| hide(&self.pieces, at, &mut it.json)));
        let results = digest.tool_results.iter_mut().enumerate();
        let arguments = results.map(|(at, it)| hide(&self.arguments, at, &mut it.arguments));
        let arguments = Vec::from_iter(arguments);
        // The head and the last messages are not in the prefix.
        let last = pieces.iter().rev().take(limits::PROXY_OPEN_MESSAGES);
        let open = last.chain(pieces.first()).map(|[sent, _]| sent.size());
        bytes += open.sum::<usize>();
        Self {
            secrets: fingerprint,
            pieces,
            arguments,
            bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use crane_core::proxy::{Piece, ToolResult};

    use super::*;
    use crate::ports::wires::Continued;

    /// A prefix of this size with which every request begins.
    struct Any(usize);

    impl Prefix for Any {
        fn begins(&self, _: &ProxyRequest) -> bool {
            true
        }

        fn bytes(&self) -> usize {
            self.0
        }

        fn parse(self: Box<Self>, _: ProxyRequest) -> Result<Continued, String> {
            Err(String::new())
        }
    }

    fn run(number: u8) -> RunId {
        RunId::from_bytes([number; 16])
    }

    fn keep(prefixes: &Arc<Prefixes>, number: u8, bytes: usize) -> Arc<PrefixHold> {
        let hold = prefixes.hold(run(number));
        prefixes.keep(run(number), &hold, Box::new(Any(bytes)), Hidden::default());
        hold
    }

    fn has(prefixes: &Prefixes, number: u8) -> bool {
        (prefixes.take(run(number), &ProxyRequest::default())).is_some()
    }

    #[test]
    fn a_prefix_serves_only_its_own_run_and_goes_with_it() {
        let prefixes = Arc::default();
        let (_first, second) = (keep(&prefixes, 1, 1), keep(&prefixes, 2, 1));
        drop((second, keep(&prefixes, 1, 1)));
        let found = [3, 2, 1, 1, 1].map(|number| has(&prefixes, number));
        assert_eq!(found, [false, false, true, true, false]);
    }

    #[test]
    fn the_oldest_prefixes_make_room() {
        let (prefixes, most) = (Arc::default(), limits::PROXY_PREFIX_BYTES);
        let sizes = [(1, most / 2), (2, most / 2), (3, 1), (4, most + 1)];
        let _holds = sizes.map(|(number, bytes)| keep(&prefixes, number, bytes));
        let found = [1, 2, 3, 4].map(|number| has(&prefixes, number));
        assert_eq!(found, [false, true, true, false]);
        let _holds = Vec::from_iter((0..=limits::PROXY_PREFIXES).map(|_| keep(&prefixes, 5, 1)));
        assert_eq!(prefixes.lock().len(), limits::PROXY_PREFIXES);
    }

    fn digest(texts: &[&str]) -> RequestDigest {
        let json = |text: &&str| Json::from_value(&(*text).into());
        let result = |text| ToolResult {
            message: 0,
            call_id: None,
            name: "t".into(),
            arguments: json(text),
            is_error: false,
        };
        RequestDigest {
            route: "r".into(),
            model: "m".into(),
            previous_response: None,
            head: Piece::plain(json(&texts[0])),
            messages: texts.iter().map(json).map(Piece::plain).collect(),
            tool_results: texts.iter().rev().map(result).collect(),
            input_tokens: 0,
            max_output: None,
            least_output: 0,
            answers: 1,
            prompts: None,
        }
    }

    #[test]
    fn hides_what_a_first_request_would_whenever_secrets_or_texts_change() {
        let mut earlier = Hidden::default();
        for (known, texts, masks) in [
            ("first", &["a first", "a later"][..], 3),
            ("first", &["a first", "a later", "first"], 5),
            ("first later", &["a first", "a later", "first"], 7),
            ("first later", &["later", "none", "first"], 5),
            ("other", &["later", "none", "first"], 0),
        ] {
            let values = known.split(' ').map(str::to_owned).collect();
            let secrets = Secrets::default().including(values).unwrap();
            let (mut short, mut long) = (digest(texts), digest(texts));
            earlier = earlier.hide_in(&secrets, &mut short);
            Hidden::default().hide_in(&secrets, &mut long);
            assert_eq!(short, long);
            assert_eq!(format!("{short:?}").matches("***").count(), masks);
        }
    }
}
