//! URLs without their passwords.

/// The URL of a database without the password that may be in it.
pub(super) fn url(url: &str) -> String {
    // A password may also be a parameter; then the whole URL is hidden.
    let elsewhere = |text: &str| text.to_ascii_lowercase().contains("password");
    let Some((scheme, rest)) = url.split_once("://") else {
        return if elsewhere(url) { "***" } else { url }.to_owned();
    };
    // The last @, because a password may contain one that is not encoded.
    let (user, place) = match rest.rsplit_once('@') {
        Some((user, place)) => (user, place),
        None => ("", rest),
    };
    if elsewhere(place) {
        return "***".to_owned();
    }
    match user.split_once(':') {
        Some((user, _)) => format!("{scheme}://{user}:***@{place}"),
        None if user.is_empty() => format!("{scheme}://{place}"),
        None => format!("{scheme}://{user}@{place}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Hidden;

    #[test]
    fn a_url_is_shown_without_its_password() {
        for (given, shown) in [
            ("postgres://db/x", "postgres://db/x"),
            ("postgres://crane@db/x", "postgres://crane@db/x"),
            ("postgres://crane:s3cret@db/x", "postgres://crane:***@db/x"),
            (
                "postgres://crane:s3c@ret@db:1/x",
                "postgres://crane:***@db:1/x",
            ),
            ("postgres://db/x?password=s3cret", "***"),
            ("host=db user=crane", "host=db user=crane"),
            ("host=db password=s3cret", "***"),
        ] {
            assert_eq!(url(given), shown);
        }
        assert_eq!(format!("{:?}", Hidden::new("s3cret")), "***");
    }
}
