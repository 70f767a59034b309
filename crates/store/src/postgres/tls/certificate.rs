//! Extracts two things from a DER certificate that rustls does not expose: its hash for channel binding, and its common
//! name.
//!
//! Both are read only from certificates that rustls has parsed before.

use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

/// Object identifiers without their last number: the signatures of RSA and of ECDSA, and the hashes of SHA-2.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3];
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];
/// The last number of RSA-PSS, which names its hash in a parameter.
const PSS: u8 = 10;
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The data of the channel binding `tls-server-end-point` (RFC 5929, section 4.1): the certificate, hashed as its
/// signature is, and with SHA-256 in place of MD5 and SHA-1. A signature of Ed25519 has none.
pub(super) fn end_point_hash(der: &[u8]) -> Option<Vec<u8>> {
    let mut algorithm = inside(der, &[0, 1, 0])?.split_last()?;
    if algorithm == (&PSS, RSA) {
        algorithm = inside(der, &[0, 1, 1, 0, 0, 0])?.split_last()?;
    }
    Some(match algorithm {
        (14, RSA) | (1, ECDSA) | (4, SHA2) => Sha224::digest(der).to_vec(),
        (4 | 5 | 11, RSA) | (2, ECDSA) | (1, SHA2) => Sha256::digest(der).to_vec(),
        (12, RSA) | (3, ECDSA) | (2, SHA2) => Sha384::digest(der).to_vec(),
        (13, RSA) | (4, ECDSA) | (3, SHA2) => Sha512::digest(der).to_vec(),
        _ => return None,
    })
}

/// The first common name of the subject of a certificate of version 3.
pub(super) fn common_name(der: &[u8]) -> Option<&str> {
    let mut attributes = elements(inside(der, &[0, 0, 5])?).flat_map(elements);
    let name = attributes.find(|attribute| inside(attribute, &[0]) == Some(COMMON_NAME))?;
    str::from_utf8(inside(name, &[1])?).ok()
}

/// The content of a nested element, by its position at each level.
fn inside<'d>(der: &'d [u8], path: &[usize]) -> Option<&'d [u8]> {
    path.iter()
        .try_fold(der, |content, position| elements(content).nth(*position))
}

/// The contents of consecutive DER elements, each of which is a tag, a length and the content.
fn elements(mut der: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = match *der {
            [_, short @ ..=0x7f, ref rest @ ..] => (usize::from(short), rest),
            [_, 0x81, length, ref rest @ ..] => (usize::from(length), rest),
            [_, 0x82, high, low, ref rest @ ..] => (u16::from_be_bytes([high, low]).into(), rest),
            _ => return None,
        };
        let content;
        (content, der) = rest.split_at_checked(length)?;
        Some(content)
    })
}
