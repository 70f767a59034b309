//! Which errors prove that a tool did not start or has answered. After any other, an at-most-once call is in doubt.
//!
//! Both SDKs have the same table, and `sdks/tests/frameworks/mcp_errors.json` has the cases for all three.

/// The statuses with which a server or a gateway turns a request away. A gateway may send any other after it has passed
/// the request on, even 408 and 503.
const REFUSING_STATUSES: [u16; 10] = [400, 401, 402, 403, 404, 405, 406, 413, 415, 429];
/// The codes for an unknown method, invalid arguments, wrong headers, a missing capability, an unsupported version and
/// a sign-in that has to come first. Clients make up -32600 and -32700 for responses that they cannot read.
const REFUSING_CODES: [i32; 6] = [-32601, -32602, -32020, -32021, -32022, -32042];
/// How the SDKs of MCP say that they reject what a tool has returned. They use the code for invalid arguments.
const OUTPUT_REFUSED: [&str; 4] = [
    "Output validation error",
    "Invalid tools/call result",
    "Structured content does not match",
    "Failed to validate structured content",
];

pub(super) fn is_refusing_status(status: u16) -> bool {
    REFUSING_STATUSES.contains(&status)
}

/// A code outside of JSON-RPC's own range is the tool's answer. But servers use 0 for any exception, and gateways use
/// statuses as codes.
pub(super) fn is_refusing_code(code: i32) -> bool {
    match code {
        -32768..=-32000 => REFUSING_CODES.contains(&code),
        0 => false,
        400..=599 => u16::try_from(code).is_ok_and(is_refusing_status),
        _ => true,
    }
}

/// Whether the message of an error, or the text of a failed result, says that the tool has run and its output is lost.
pub(super) fn is_output_refused(message: &str) -> bool {
    let words = message.trim_start_matches("MCP error -32602: ");
    OUTPUT_REFUSED.iter().any(|start| words.starts_with(start))
}
