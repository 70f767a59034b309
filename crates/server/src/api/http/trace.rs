//! The `traceparent` of a request: a new run joins the trace of its caller.

use axum::http::HeaderMap;
use crane_core::trace::TraceContext;

/// The span in a request's `traceparent`; a malformed header counts as none, as its
/// specification (W3C Trace Context, level 1) has it.
pub(in crate::api) fn caller_span(headers: &HeaderMap) -> Option<TraceContext> {
    let mut given = headers.get_all("traceparent").iter();
    let (Some(only), None) = (given.next(), given.next()) else {
        return None;
    };
    parse(only.to_str().ok()?)
}

fn parse(header: &str) -> Option<TraceContext> {
    let header = header.trim();
    let version = header.get(..2)?;
    let (trace, span, flags) = (header.get(3..35)?, header.get(36..52)?, header.get(53..55)?);
    let dashes = [2, 35, 52].iter().all(|at| header.as_bytes()[*at] == b'-');
    let hex = [version, trace, span, flags]
        .iter()
        .all(|part| part.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')));
    let named = [trace, span]
        .iter()
        .all(|part| part.bytes().any(|byte| byte != b'0'));
    // A later version may have more fields after those that this one knows.
    let ends = match (version, &header[55..]) {
        ("ff", _) => false,
        (_, "") => true,
        ("00", _) => false,
        (_, rest) => rest.starts_with('-'),
    };
    TraceContext::from_hex(trace, span).filter(|_| dashes && hex && named && ends)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

    #[test]
    fn a_trace_id_is_taken_from_a_well_formed_header_alone() {
        let good = format!("00-{TRACE}-b7ad6b7169203331-01");
        assert_eq!(parse(&good).unwrap().to_string(), good);
        assert_eq!(parse(&good.replace("00-", "cc-")), parse(&good));
        assert_eq!(parse(&format!("cc{}-more", &good[2..])), parse(&good));
        let zeros = "0".repeat(32);
        for wrong in [
            String::new(),
            "00".to_owned(),
            good.to_uppercase(),
            good.replace("00-", "ff-"),
            format!("{good}-more"),
            format!("cc{}more", &good[2..]),
            good.replace('-', "_"),
            good.replace(TRACE, &zeros),
            good.replace("b7ad6b7169203331", "0000000000000000"),
            good[..54].to_owned(),
            "ü".repeat(40),
        ] {
            assert_eq!(parse(&wrong), None, "{wrong}");
        }
    }
}
