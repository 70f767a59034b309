//! The proxy variables of the environment, as defaults for the `http` tool.
//!
//! Every program reads them a little differently. Here one proxy serves all requests, `HTTPS_PROXY`
//! before `HTTP_PROXY`, and an entry of `NO_PROXY` stands for the host and all hosts below it.

use std::collections::BTreeMap;

use crane_tools::http::{Allowed, Proxy};

use super::secrets::Variables;
use super::value::Value;

/// Maps the name of a setting to the environment variable that supplies it, and its value.
pub(super) type Ambient = BTreeMap<&'static str, (String, Value)>;

/// Returns the settings that the environment supplies, and a warning if its proxy cannot be used.
pub(super) fn read(variables: &Variables) -> (Ambient, Option<String>) {
    let mut settings = Ambient::new();
    let Some((variable, given)) = find(variables, &["HTTPS_PROXY", "HTTP_PROXY"]) else {
        return (settings, None);
    };
    let no_proxy = find(variables, &["NO_PROXY"]);
    if no_proxy.is_some_and(|(_, hosts)| hosts.trim() == "*") {
        return (settings, None);
    }
    let url = match given.contains("://") {
        true => given.to_owned(),
        false => format!("http://{given}"),
    };
    if let Err(error) = url.parse::<Proxy>() {
        return (
            settings,
            Some(format!(
                "environment variable {variable} has no effect: {error}"
            )),
        );
    }
    settings.insert("tools.http.proxy", (variable.to_owned(), Value::Text(url)));
    if let Some((variable, hosts)) = no_proxy {
        let hosts = hosts.split(',').flat_map(direct).map(Value::Text);
        let hosts = Value::List(hosts.collect());
        settings.insert("tools.http.no_proxy", (variable.to_owned(), hosts));
    }
    (settings, None)
}

/// The first of these variables that is set, in upper or lower case.
fn find<'v>(variables: &'v Variables, names: &[&str]) -> Option<(&'v str, &'v str)> {
    let spelled = names
        .iter()
        .flat_map(|name| [(*name).to_owned(), name.to_ascii_lowercase()]);
    spelled
        .filter_map(|name| variables.get_key_value(&name))
        .find(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.as_str(), value.as_str()))
}

/// The hosts that an entry of `NO_PROXY` stands for; nothing for one that is not a host.
fn direct(entry: &str) -> Vec<String> {
    let entry = entry
        .trim()
        .trim_start_matches("*.")
        .trim_start_matches('.');
    match entry.parse::<Allowed>() {
        Ok(Allowed::Host(host)) => vec![format!("*.{host}"), host],
        Ok(other) => vec![other.to_string()],
        Err(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(given: &[(&str, &str)]) -> Variables {
        let owned = given
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        owned.collect()
    }

    #[test]
    fn reads_the_proxy_variables() {
        let text = |text: &str| Value::Text(text.to_owned());
        let (settings, warning) = read(&variables(&[
            ("HTTP_PROXY", "http://other:1"),
            ("https_proxy", "proxy.internal:3128"),
            ("NO_PROXY", ".corp.example, 10.0.0.0/8,a b"),
        ]));
        assert_eq!(warning, None);
        let (variable, proxy) = &settings["tools.http.proxy"];
        assert_eq!(
            (&**variable, proxy),
            ("https_proxy", &text("http://proxy.internal:3128"))
        );
        let direct = ["*.corp.example", "corp.example", "10.0.0.0/8"].map(text);
        assert_eq!(
            settings["tools.http.no_proxy"].1,
            Value::List(direct.to_vec())
        );
    }

    #[test]
    fn ignores_what_is_not_an_http_proxy() {
        for given in [
            &[("HTTP_PROXY", "")][..],
            &[("NO_PROXY", "a")],
            &[("HTTP_PROXY", "a:1"), ("NO_PROXY", "*")],
        ] {
            assert_eq!(read(&variables(given)), (Ambient::new(), None));
        }
        let (settings, warning) = read(&variables(&[("HTTP_PROXY", "socks5://me:s3cret@a")]));
        assert!(settings.is_empty());
        let warning = warning.unwrap_or_default();
        assert!(
            warning.contains("HTTP_PROXY") && !warning.contains("s3cret"),
            "{warning}"
        );
    }
}
