//! How long a client of the proxy says that it waits for an answer.

use std::time::Duration;

use crane_core::limits;

/// Where the libraries of OpenAI, Anthropic and Google send their timeout, in seconds.
const HEADERS: [&str; 3] = [
    "x-stainless-timeout",
    "x-stainless-read-timeout",
    "x-server-timeout",
];

/// The longest time in these headers, or zero. Other values are no error: Anthropic's library sends `NOT_GIVEN`.
pub(super) fn of_client(header: impl Fn(&str) -> Option<String>) -> Duration {
    let seconds = HEADERS
        .into_iter()
        .filter_map(|name| header(name)?.trim().parse::<f64>().ok());
    // `max` skips what is not a number.
    let longest = seconds.fold(0.0, f64::max);
    Duration::from_secs_f64(longest.min(limits::MODEL_LONGEST_REQUEST.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_the_longest_time_that_a_client_names() {
        for (values, seconds) in [
            (["3600", "", ""], 3_600),
            (["NOT_GIVEN", "1800.0", ""], 1_800),
            (["60", "900.5", "700"], 900),
            (["", "", "1200"], 1_200),
            (["None", "-5", "NaN"], 0),
            (["inf", "1e300", ""], 24 * 3_600),
        ] {
            let header = |name: &str| {
                let place = HEADERS.iter().position(|known| *known == name)?;
                Some(values[place].to_owned())
            };
            assert_eq!(of_client(header).as_secs(), seconds, "{values:?}");
        }
    }
}
