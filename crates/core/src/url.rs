//! The parts of an HTTP URL that may be shown. Tools parse URLs with a library; this only has to be sure that it never
//! shows a credential, so it refuses what it does not understand.

/// An `http` or `https` URL without its credentials, query and fragment.
#[derive(Debug)]
pub(crate) struct HttpUrl<'a> {
    /// Scheme, host and port, in lower case.
    pub(crate) origin: String,
    path: &'a str,
    has_query: bool,
}

impl<'a> HttpUrl<'a> {
    /// Splits a URL from its end: fragment, query, path, then credentials.
    pub(crate) fn parse(url: &'a str) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://")?;
        let rest = rest.split('#').next()?;
        let before_query = rest.split('?').next()?;
        let path = before_query
            .find('/')
            .map_or("", |slash| &before_query[slash..]);
        // Clients take a backslash for a slash.
        let authority = before_query.split(['/', '\\']).next()?;
        let host = authority.rsplit('@').next()?;
        // What looks like a port may be the beginning of a password with a slash.
        let port = host.rsplit(']').next()?.split_once(':');
        let has_valid_port = port.is_none_or(|(_, port)| port.parse::<u16>().is_ok());
        let is_http = ["http", "https"]
            .iter()
            .any(|http| scheme.eq_ignore_ascii_case(http));
        (is_http && has_valid_port && !host.is_empty()).then(|| Self {
            origin: format!("{scheme}://{host}").to_lowercase(),
            path,
            has_query: before_query.len() < rest.len(),
        })
    }

    /// Origin and path, with `?…` if the URL has a query or the call adds one.
    pub(crate) fn redacted(self, adds_query: bool) -> String {
        let marker = if self.has_query || adds_query {
            "?…"
        } else {
            ""
        };
        self.origin + self.path + marker
    }
}

#[cfg(test)]
mod tests {
    use super::HttpUrl;

    #[test]
    fn keeps_the_path_without_credentials_and_query() {
        for (url, adds_query, shown) in [
            ("https://ada:pw@bank/7?key=a/b#c", false, "https://bank/7?…"),
            ("https://bank/pay/7", true, "https://bank/pay/7?…"),
            ("https://bank/pay/7#c?d", false, "https://bank/pay/7"),
        ] {
            assert_eq!(
                HttpUrl::parse(url)
                    .map(|url| url.redacted(adds_query))
                    .as_deref(),
                Some(shown)
            );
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
            assert_eq!(
                HttpUrl::parse(url).map(|url| url.origin).as_deref(),
                origin,
                "{url}"
            );
        }
    }
}
