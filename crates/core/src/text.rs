//! The text of a file as editors and shells save it: with a byte order mark, or as UTF-16, which the `>` of Windows
//! PowerShell writes. Everything that reads a file of a user passes its bytes through here.

use std::io;

/// The bytes without a byte order mark, and UTF-16 as UTF-8. Other bytes stay as they are, valid or not.
///
/// # Errors
/// For UTF-32 and for damaged UTF-16, with what to do.
pub fn to_utf8(mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let damaged = || invalid("it is damaged UTF-16; save it as UTF-8");
    let text = match bytes.as_slice() {
        [0xef, 0xbb, 0xbf, ..] => {
            bytes.drain(..3);
            None
        }
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(invalid("it is UTF-32; save it as UTF-8"));
        }
        [0xff, 0xfe, rest @ ..] => Some(utf16(rest, u16::from_le_bytes).ok_or_else(damaged)?),
        [0xfe, 0xff, rest @ ..] => Some(utf16(rest, u16::from_be_bytes).ok_or_else(damaged)?),
        // Without a mark, the zeros of the first two characters show it.
        [1..=0xff, 0, 1..=0xff, 0, ..] => {
            utf16(&bytes, u16::from_le_bytes).filter(|text| is_plain(text))
        }
        [0, 1..=0xff, 0, 1..=0xff, ..] => {
            utf16(&bytes, u16::from_be_bytes).filter(|text| is_plain(text))
        }
        _ => None,
    };
    Ok(text.map_or(bytes, String::into_bytes))
}

/// The text in these bytes.
///
/// # Errors
/// When they are neither UTF-8 nor UTF-16, with what to do. It does not repeat them: they may be a secret.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(to_utf8(bytes)?).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = before.split(|byte| *byte == b'\n').count();
        invalid(&format!("line {line} is not UTF-8 text; save it as UTF-8"))
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks() else {
        return None;
    };
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    characters.collect::<Result<_, _>>().ok()
}

fn is_plain(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || c.is_whitespace())
}

fn invalid(problem: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_utf8_and_utf16_with_and_without_a_mark() {
        let text = "a: grüß 😀\r\n";
        for written in [text.to_owned(), format!("\u{feff}{text}")] {
            let units = || written.encode_utf16();
            for bytes in [
                written.as_bytes().to_vec(),
                units().flat_map(u16::to_le_bytes).collect(),
                units().flat_map(u16::to_be_bytes).collect(),
            ] {
                assert_eq!(decode(bytes).unwrap(), text);
            }
        }
    }

    #[test]
    fn leaves_other_bytes_alone() {
        for bytes in [&b""[..], b"a\0b", b"a\0b\0\x01\0", b"caf\xe9"] {
            assert_eq!(to_utf8(bytes.to_vec()).unwrap(), bytes);
        }
    }

    #[test]
    fn names_what_it_cannot_read() {
        for (bytes, problem) in [
            (&b"\xff\xfea\0b"[..], "it is damaged UTF-16"),
            (b"\xfe\xff\xd8\x3d", "it is damaged UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "it is UTF-32"),
            (b"a\ncaf\xe9", "line 2 is not UTF-8 text"),
        ] {
            let error = decode(bytes.to_vec()).unwrap_err();
            assert_eq!(error.to_string(), format!("{problem}; save it as UTF-8"));
        }
    }
}
