//! How senders sign their webhooks. Each signs the raw body with HMAC-SHA256; they differ in what comes before it.
//!
//! ```text
//!   scheme     signed            header                                   key
//!   standard   ID.TIME.BODY      webhook-signature: v1,BASE64 v1,...      base64 behind whsec_
//!   stripe     TIME.BODY         stripe-signature: t=TIME,v1=HEX,v1=...   the secret as it is
//!   slack      v0:TIME:BODY      x-slack-signature: v0=HEX                the same
//!   github     BODY              x-hub-signature-256: sha256=HEX          the same
//!   hmac       BODY              HEADER: [sha256=]HEX or BASE64           the same
//! ```

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use crane_core::hook::Scheme;
use crane_core::{Timestamp, limits};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::Headers;
use super::refusals::{Refusal, RefusalReason};

const STRIPE: &str = "stripe-signature";
const GITHUB: &str = "x-hub-signature-256";
const SLACK: &str = "x-slack-signature";
const SLACK_TIME: &str = "x-slack-request-timestamp";
/// The id, the time and the signatures of Standard Webhooks.
const STANDARD_HEADERS: [&str; 3] = ["webhook-id", "webhook-timestamp", "webhook-signature"];
/// The headers for the id, the time and the signatures under Svix's names, which preceded Standard Webhooks.
const SVIX_HEADERS: [&str; 3] = ["svix-id", "svix-timestamp", "svix-signature"];

/// The values that are taken from the signed bytes. They must not depend on the content type, which is not signed:
/// otherwise a copy with another content type would get another idempotency key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Signed {
    /// The default key of the webhook.
    pub(crate) key: String,
    /// What Slack wants back when it checks the address.
    pub(crate) challenge: Option<String>,
}

/// What the headers of a request state.
#[derive(Default)]
struct Stated<'h> {
    id: Option<&'h str>,
    /// Seconds since the epoch, as they were written.
    time: Option<&'h str>,
    signatures: Vec<Vec<u8>>,
}

/// Checks that one of the secrets has signed this body, and not too long ago.
pub(crate) fn verify(
    scheme: &Scheme,
    secrets: &[String],
    (headers, body): (&Headers, &[u8]),
    now: Timestamp,
) -> Result<Signed, Refusal> {
    let stated = stated(scheme, headers)?;
    let has_signed = |secret: &String| {
        let mac = mac(scheme, secret, &stated, body);
        // `verify_slice` compares in constant time.
        let is_right = |given: &Vec<u8>| mac.clone().verify_slice(given).is_ok();
        stated.signatures.iter().any(is_right)
    };
    if !secrets.iter().any(has_signed) {
        let detail =
            "the signature does not match; check the secret, and that no proxy changes the body";
        return Err(Refusal::new(RefusalReason::BadSignature, detail));
    }
    if let Some(time) = stated.time {
        check_time(time, now)?;
    }
    Ok(signed(scheme, stated.id, body))
}

/// Adds the headers with which the sender would send this body. An id that they have already is kept.
pub(crate) fn sign(
    scheme: &Scheme,
    secret: &str,
    (headers, body): (&mut Headers, &[u8]),
    new_id: &str,
    now: Timestamp,
) {
    let [id_header, time_header, signature_header] = STANDARD_HEADERS;
    let id = headers.get(id_header).cloned();
    let id = id.unwrap_or_else(|| new_id.to_owned());
    let time = (now.as_millis() / 1_000).to_string();
    let stated = Stated {
        id: Some(&id),
        time: Some(&time),
        signatures: Vec::new(),
    };
    let bytes = mac(scheme, secret, &stated, body).finalize().into_bytes();
    let hex = hex::encode(bytes);
    let added = match scheme {
        Scheme::Standard => vec![
            (id_header, id),
            (time_header, time),
            (signature_header, format!("v1,{}", STANDARD.encode(bytes))),
        ],
        Scheme::Stripe => vec![(STRIPE, format!("t={time},v1={hex}"))],
        Scheme::Github => vec![(GITHUB, format!("sha256={hex}"))],
        Scheme::Slack => vec![(SLACK_TIME, time), (SLACK, format!("v0={hex}"))],
        Scheme::Hmac(header) => vec![(header.as_str(), hex)],
    };
    for (name, value) in added {
        headers.insert(name.to_owned(), value);
    }
}

/// Whether a header has a signature or a credential. Whoever may read runs could use it, so no expression sees it.
pub(crate) fn is_private(scheme: &Scheme, header: &str) -> bool {
    header.contains("signature")
        || header.ends_with("authorization")
        || header == "cookie"
        || matches!(scheme, Scheme::Hmac(own) if own == header)
}

fn stated<'h>(scheme: &Scheme, headers: &'h Headers) -> Result<Stated<'h>, Refusal> {
    let header = |name: &str| match headers.get(name).map(|value| value.trim()) {
        Some(value) if !value.is_empty() => Ok(value),
        Some(_) | None => Err(unsigned(format!("the header {name} is missing"))),
    };
    let hex_behind = |prefix: &str, text: &str| from_hex(text.trim().strip_prefix(prefix)?);
    let mut stated = Stated::default();
    match scheme {
        Scheme::Standard => {
            let has_all = |names: &[&str; 3]| names.iter().all(|name| headers.contains_key(*name));
            let names = [STANDARD_HEADERS, SVIX_HEADERS].into_iter().find(has_all);
            let [id, time, signatures] = names.unwrap_or(STANDARD_HEADERS);
            (stated.id, stated.time) = (Some(header(id)?), Some(header(time)?));
            let given = header(signatures)?.split(' ');
            let read = |one: &str| from_base64(one.strip_prefix("v1,")?.trim_end_matches(','));
            stated.signatures.extend(given.filter_map(read));
        }
        Scheme::Stripe => {
            let parts = header(STRIPE)?.split(',');
            let time = parts
                .clone()
                .find_map(|part| part.trim().strip_prefix("t="));
            let no_time = || unsigned(format!("the header {STRIPE} has no time t="));
            stated.time = Some(time.ok_or_else(no_time)?);
            stated.signatures = parts.filter_map(|part| hex_behind("v1=", part)).collect();
        }
        Scheme::Github => stated
            .signatures
            .extend(hex_behind("sha256=", header(GITHUB)?)),
        Scheme::Slack => {
            stated.signatures.extend(hex_behind("v0=", header(SLACK)?));
            stated.time = Some(header(SLACK_TIME)?);
        }
        Scheme::Hmac(name) => {
            let given = header(name)?;
            let given = given.strip_prefix("sha256=").unwrap_or(given);
            stated
                .signatures
                .extend(from_hex(given).or_else(|| from_base64(given)));
        }
    }
    Ok(stated)
}

fn unsigned(problem: String) -> Refusal {
    let detail = problem + "; check that the sender signs as hook.verify says";
    Refusal::new(RefusalReason::NoSignature, detail)
}

fn mac(scheme: &Scheme, secret: &str, stated: &Stated<'_>, body: &[u8]) -> Hmac<Sha256> {
    let (id, time) = (stated.id.unwrap_or(""), stated.time.unwrap_or(""));
    let (decoded, before) = match scheme {
        Scheme::Standard => {
            let key = from_base64(secret.strip_prefix("whsec_").unwrap_or(secret));
            (key.filter(|key| !key.is_empty()), format!("{id}.{time}."))
        }
        Scheme::Stripe => (None, format!("{time}.")),
        Scheme::Slack => (None, format!("v0:{time}:")),
        Scheme::Github | Scheme::Hmac(_) => (None, String::new()),
    };
    let key = decoded.as_deref().unwrap_or(secret.as_bytes());
    keyed(key).chain_update(before).chain_update(body)
}

/// An HMAC with a key of any length (RFC 2104).
fn keyed(key: &[u8]) -> Hmac<Sha256> {
    let mut block = [0; 64];
    match block.get_mut(..key.len()) {
        Some(start) => start.copy_from_slice(key),
        None => block[..32].copy_from_slice(&Sha256::digest(key)),
    }
    Hmac::<Sha256>::new(&block.into())
}

fn check_time(written: &str, now: Timestamp) -> Result<(), Refusal> {
    let refuse = |detail: String| Err(Refusal::new(RefusalReason::OldTimestamp, detail));
    let Ok(time) = written.parse::<u64>() else {
        return refuse("the signed timestamp is not a number of seconds".to_owned());
    };
    let (now, most) = (now.as_millis() / 1_000, limits::HOOK_TOLERANCE.as_secs());
    let apart = now.abs_diff(time);
    if apart <= most {
        return Ok(());
    }
    let side = if time < now { "past" } else { "future" };
    refuse(format!(
        "the signed timestamp is {apart} s in the {side}, and the limit is {most} s; sign again, or check the clocks"
    ))
}

fn signed(scheme: &Scheme, id: Option<&str>, body: &[u8]) -> Signed {
    /// The members by which Stripe and Slack describe an event.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Envelope {
        id: Value,
        event_id: Value,
        r#type: Value,
        challenge: Value,
    }
    let envelope = || serde_json::from_slice::<Envelope>(body).unwrap_or_default();
    let text = |value: &Value| {
        value
            .as_str()
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
    };
    let (key, challenge) = match scheme {
        Scheme::Standard => (id.map(str::to_owned), None),
        Scheme::Stripe => (text(&envelope().id), None),
        Scheme::Slack => {
            let event = envelope();
            let challenge = text(&event.challenge).filter(|_| event.r#type == "url_verification");
            (text(&event.event_id), challenge)
        }
        // GitHub's id of a delivery is not signed.
        Scheme::Github | Scheme::Hmac(_) => (None, None),
    };
    let key = key.unwrap_or_else(|| hex::encode(Sha256::digest(body)));
    Signed { key, challenge }
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text).ok()
}

fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000_000);
    const BODY: &[u8] = br#"{"id":"evt_1","event_id":"Ev1"}"#;

    fn schemes() -> [Scheme; 5] {
        let plain = Scheme::Hmac("x-proof".to_owned());
        [
            Scheme::Standard,
            Scheme::Stripe,
            Scheme::Slack,
            Scheme::Github,
            plain,
        ]
    }

    fn sent(scheme: &Scheme, at: Timestamp) -> Headers {
        let mut headers = Headers::new();
        sign(scheme, "whsec_c2VjcmV0", (&mut headers, BODY), "msg_1", at);
        headers
    }

    fn key(scheme: &Scheme, headers: &Headers, body: &[u8]) -> Result<String, RefusalReason> {
        let secrets = ["earlier".to_owned(), "whsec_c2VjcmV0".to_owned()];
        let verified = verify(scheme, &secrets, (headers, body), NOW);
        verified.map(|it| it.key).map_err(|refusal| refusal.reason)
    }

    #[test]
    fn the_default_key_is_signed_data() {
        let hash = hex::encode(Sha256::digest(BODY));
        let keys = ["msg_1", "evt_1", "Ev1", &hash, &hash];
        for (scheme, wanted) in schemes().iter().zip(keys) {
            assert_eq!(key(scheme, &sent(scheme, NOW), BODY).unwrap(), wanted);
        }
    }

    #[test]
    fn refuses_any_change_of_what_is_signed() {
        for scheme in &schemes() {
            let headers = sent(scheme, NOW);
            assert_eq!(
                key(scheme, &headers, b"{}"),
                Err(RefusalReason::BadSignature)
            );
            for (name, value) in &headers {
                let mut changed = headers.clone();
                for other in [
                    format!("{value}0"),
                    value[..value.len() - 3].to_owned(),
                    "é".to_owned(),
                ] {
                    changed.insert(name.clone(), other);
                    assert!(key(scheme, &changed, BODY).is_err(), "{changed:?}");
                }
                changed.remove(name);
                assert_eq!(key(scheme, &changed, BODY), Err(RefusalReason::NoSignature));
            }
        }
    }

    #[test]
    fn a_signed_time_counts_for_five_minutes_in_both_directions() {
        for scheme in &schemes()[..3] {
            for (seconds, wanted) in [(300, None), (301, Some(RefusalReason::OldTimestamp))] {
                let apart = Duration::from_secs(seconds);
                for at in [NOW.before(apart), NOW.after(apart)] {
                    assert_eq!(key(scheme, &sent(scheme, at), BODY).err(), wanted);
                }
            }
        }
    }
}
