//! The address of an `http` call, without the parts that may be secret.

use super::super::Run;
use super::without_credentials;
use crate::Json;
use crate::ids::StepIndex;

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
/// call only the origin and the path.
pub fn input_for_logs(run: &Run, step: StepIndex) -> Option<Json> {
    let input = without_credentials(run.step(step)?.input.as_ref()?);
    if run.tool(step)?.as_str() != "http" {
        return Some(input.into_owned());
    }
    let mut input = input.to_value();
    let fields = input.as_object_mut()?;
    fields.shift_remove("query");
    let url = fields.get_mut("url")?;
    *url = url.as_str().and_then(origin_and_path).into();
    Some(Json::from_value(&input))
}

fn origin_and_path(url: &str) -> Option<String> {
    let rest = url.split_once("://")?.1.split(['?', '#']).next()?;
    let path = rest.find('/').map_or("", |slash| &rest[slash..]);
    Some(origin_of(url)? + path)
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
    use super::{origin_and_path, origin_of};

    #[test]
    fn keeps_the_path_without_credentials_and_query() {
        let shown = origin_and_path("https://ada:pw@bank/pay/7?key=a/b#c");
        assert_eq!(shown.as_deref(), Some("https://bank/pay/7"));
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
