//! Splits a connection string, either a URL or `key=value` pairs, into a list of options.
//!
//! No error repeats a part of the string: any part may belong to a password.

use percent_encoding::percent_decode_str;

/// Options in the order in which they are written. Values are bytes, since a password need not be UTF-8.
pub(super) type Pairs = Vec<(String, Vec<u8>)>;

/// Reads either form. `is_option` recognizes the names of options.
pub(super) fn pairs(text: &str, is_option: fn(&str) -> bool) -> Result<Pairs, String> {
    let schemes = ["postgres://", "postgresql://"];
    match schemes.iter().find_map(|scheme| text.strip_prefix(scheme)) {
        Some(rest) => url(rest, is_option),
        None => keywords(text),
    }
}

/// `user:password@host:port,host:port/database?key=value&key=value`
fn url(text: &str, is_option: fn(&str) -> bool) -> Result<Pairs, String> {
    let mut pairs = Pairs::new();
    let mut add = |key: &str, value: &str| {
        pairs.push((key.to_owned(), percent_decode_str(value).collect()));
    };
    // A password may have `/` and `?` as they are, and an option may have `@`.
    let has_options = |before: &str| {
        let query = before.split_once('?').map(|(_, query)| query);
        let first = query.and_then(|query| query.split_once('='));
        first.is_some_and(|(key, _)| is_option(key))
    };
    let credentials = text.split_once('@');
    let credentials = credentials.filter(|(before, _)| !has_options(before));
    let (credentials, rest) = credentials.unwrap_or(("", text));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    add("user", user);
    add("password", password);
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
    if hosts.contains('@') {
        return Err("it has two @; write the one in the user or password as %40".to_owned());
    }
    for host in hosts.split(',').filter(|host| !host.is_empty()) {
        let (host, port) = host_and_port(host).ok_or("an IPv6 address is not of the form [::1]")?;
        add("host", host);
        add("port", if port.is_empty() { "5432" } else { port });
    }
    add("dbname", database);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=').ok_or("an option has no =")?;
        add(&percent_decode_str(key).decode_utf8_lossy(), value);
    }
    Ok(pairs)
}

fn host_and_port(text: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = text.strip_prefix('[') else {
        return Some(text.split_once(':').unwrap_or((text, "")));
    };
    match bracketed.split_once(']')? {
        (host, "") => Some((host, "")),
        (host, rest) => Some((host, rest.strip_prefix(':')?)),
    }
}

/// `key=value key = 'a value'`; a backslash takes the next character as it is.
fn keywords(text: &str) -> Result<Pairs, String> {
    let (mut pairs, mut rest) = (Pairs::new(), text.trim_start());
    while !rest.is_empty() {
        let pair = rest.split_once('=');
        let pair = pair.map(|(key, value)| (key.trim_end(), value.trim_start()));
        let is_name = |key: &str| key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let Some((key, after)) = pair.filter(|(key, _)| is_name(key)) else {
            return Err(format!(
                "option {} is not of the form key=value (put a value with spaces in single quotes)",
                pairs.len() + 1
            ));
        };
        let inside = after.strip_prefix('\'');
        let (mut value, mut chars) = (String::new(), inside.unwrap_or(after).chars());
        loop {
            match (chars.next(), inside.is_some()) {
                (Some('\\'), _) => value.extend(chars.next()),
                (Some('\''), true) | (None, false) => break,
                (Some(space), false) if space.is_whitespace() => break,
                (Some(other), _) => value.push(other),
                (None, true) => return Err("a quote is not closed".to_owned()),
            }
        }
        pairs.push((key.to_owned(), value.into_bytes()));
        rest = chars.as_str().trim_start();
    }
    Ok(pairs)
}
