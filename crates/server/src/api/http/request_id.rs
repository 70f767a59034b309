//! The header `x-request-id`, which names a request in its response and in the log.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::http::{HeaderMap, HeaderName, HeaderValue};

/// The header, in both directions.
pub(in crate::api) const HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// Longest id that is taken over from a client, in bytes.
const LONGEST: usize = 128;

/// The client's request id if it is valid, and otherwise a new one.
pub(in crate::api) fn of(headers: &HeaderMap) -> HeaderValue {
    let given = headers.get(HEADER).filter(|id| is_id(id));
    given.cloned().unwrap_or_else(new)
}

fn is_id(id: &HeaderValue) -> bool {
    let bytes = id.as_bytes();
    (1..=LONGEST).contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_graphic)
}

/// An id that no other request of this or another process has: a random start and a count, each of
/// 16 hexadecimal digits.
fn new() -> HeaderValue {
    static START: OnceLock<[u8; 16]> = OnceLock::new();
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let start = START.get_or_init(|| {
        let mut random = [0; 8];
        if getrandom::fill(&mut random).is_err() {
            // Two processes may then generate the same ids, but nothing depends on their being unique.
            random = u64::from(std::process::id()).to_be_bytes();
        }
        digits(u64::from_be_bytes(random))
    });
    let mut text = [b'-'; 33];
    text[..16].copy_from_slice(start);
    text[17..].copy_from_slice(&digits(COUNT.fetch_add(1, Ordering::Relaxed)));
    HeaderValue::from_bytes(&text).unwrap_or_else(|_| HeaderValue::from_static("unnamed"))
}

fn digits(number: u64) -> [u8; 16] {
    std::array::from_fn(|place| {
        let digit = number >> (60 - 4 * place) & 0xf;
        b"0123456789abcdef"[digit as usize]
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_id_of_a_client_and_makes_one_otherwise() {
        let given = |id: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(HEADER, HeaderValue::from_str(id).unwrap());
            of(&headers)
        };
        assert_eq!(given("a-1"), "a-1");
        assert_ne!(given("two words"), "two words");
        assert_ne!(given(&"x".repeat(129)).len(), 129);
        let (one, other) = (new(), new());
        assert_ne!(one, other);
        assert_eq!(one.to_str().unwrap().split('-').next().unwrap().len(), 16);
        assert_eq!(digits(0x0123_4567_89ab_cdef), *b"0123456789abcdef");
    }
}
