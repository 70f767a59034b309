//! Encodes the body of a provider's response for storage. A stream repeats its envelope for each token, so a long one
//! is compressed.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crane_core::limits;
use crane_core::proxy::StoredAnswer;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};

const ENCODING: &str = "deflate+base64";
/// A stream shorter than this many bytes is stored uncompressed, so that it stays readable.
const SHORT_BYTES: usize = 1_024;

pub(super) fn pack(status: u16, content_type: &str, body: &[u8]) -> StoredAnswer {
    let is_document = body.trim_ascii_start().starts_with(b"{");
    let (encoding, body) = match str::from_utf8(body) {
        Ok(text) if is_document || text.len() < SHORT_BYTES => (None, text.to_owned()),
        Ok(_) | Err(_) => {
            let mut packed = Vec::new();
            // Nothing fails in compressing from memory to memory.
            let _ = DeflateEncoder::new(body, Compression::new(3)).read_to_end(&mut packed);
            (Some(ENCODING.to_owned()), STANDARD.encode(packed))
        }
    };
    StoredAnswer {
        status,
        content_type: content_type.to_owned(),
        encoding,
        body,
    }
}

/// The provider's bytes; `None` if the answer is damaged.
pub(super) fn unpack(answer: &StoredAnswer) -> Option<Vec<u8>> {
    match answer.encoding.as_deref() {
        None => Some(answer.body.as_bytes().to_vec()),
        Some(ENCODING) => {
            let (packed, mut body) = (STANDARD.decode(&answer.body).ok()?, Vec::new());
            // A person can supply any output for a step, including a decompression bomb.
            let most = 2 * limits::MODEL_RESPONSE_BYTES;
            let mut decoder = DeflateDecoder::new(packed.as_slice()).take(most as u64);
            (decoder.read_to_end(&mut body).ok()? < most).then_some(body)
        }
        Some(_) => None,
    }
}
