//! The address of an `http` call, without the parts that may be secret.

use super::step::without_credentials;
use crate::Json;
use crate::ids::StepIndex;
use crate::run::Run;

/// Scheme, host and port of an `http` call that runs or waits; never credentials, a path or a query.
/// `None` for other steps, and for an input that is stored as a payload.
pub fn http_origin(run: &Run, step: StepIndex) -> Option<String> {
    let state = run.step(step).filter(|state| state.is_active())?;
    if run.tool(step)?.as_str() != "http" {
        return None;
    }
    origin_of(state.input.as_ref()?.to_value()["url"].as_str()?)
}

/// The input of a step for a message that may end up in a log: without credentials, and of the address of an `http`
/// call only the origin and the path. `?…` marks a query that is left out.
pub fn input_for_logs(run: &Run, step: StepIndex) -> Option<Json> {
    let input = without_credentials(run.step(step)?.input.as_ref()?);
    if run.tool(step)?.as_str() != "http" {
        return Some(input.into_owned());
    }
    let mut input = input.to_value();
    let fields = input.as_object_mut()?;
    let has_query = fields
        .shift_remove("query")
        .is_some_and(|query| !query.is_null());
    let url = fields.get_mut("url")?;
    *url = url.as_str().and_then(|url| redacted(url, has_query)).into();
    Some(Json::from_value(&input))
}

/// Origin and path, with a marker if the URL has a query or the call adds one.
fn redacted(url: &str, adds_query: bool) -> Option<String> {
    let rest = url.split_once("://")?.1.split('#').next()?;
    let has_query = adds_query || rest.contains('?');
    let marker = if has_query { "?…" } else { "" };
    let rest = rest.split('?').next()?;
    let path = rest.find('/').map_or("", |slash| &rest[slash..]);
    Some(origin_of(url)? + path + marker)
}

fn origin_of(url: &str) -> Option<String> {
    let (scheme, rest) = url.trim().split_once("://")?;
    let authority = rest.split(['/', '\\', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?;
    // What looks like a port may be the beginning of a password with a slash.
    let port = host.rsplit(']').next()?.split_once(':');
    let has_valid_port = port.is_none_or(|(_, port)| port.parse::<u16>().is_ok());
    let origin = format!("{scheme}://{host}").to_lowercase();
    let is_http = origin.starts_with("http://") || origin.starts_with("https://");
    (is_http && has_valid_port && !host.is_empty()).then_some(origin)
}

#[cfg(test)]
mod tests {
    use super::{origin_of, redacted};

    #[test]
    fn keeps_the_path_without_credentials_and_query() {
        for (url, adds_query, shown) in [
            ("https://ada:pw@bank/7?key=a/b#c", false, "https://bank/7?…"),
            ("https://bank/pay/7", true, "https://bank/pay/7?…"),
            ("https://bank/pay/7#c?d", false, "https://bank/pay/7"),
        ] {
            assert_eq!(redacted(url, adds_query).as_deref(), Some(shown));
        }
    }

    #[test]
    fn leaves_out_credentials_path_and_query() {
        for (url, origin) in [
            ("https://Bank.example/pay?t=1", Some("https://bank.example")),
            ("http://ada:p@ss@bank:81?t=a@b", Some("http://bank:81")),
            ("http://[::1]:81#t", Some("http://[::1]:81")),
            ("http://[::1]/", Some("http://[::1]")),
            ("http://ada:pa/ss@bank", None),
            ("bank?t=1&next=http://shop", None),
            ("secret://URL", None),
        ] {
            assert_eq!(origin_of(url).as_deref(), origin, "{url}");
        }
    }
}
