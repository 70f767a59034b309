//! Finds the ISO dates and times in a text of a model request, such as `2026-03-01T09:30:15.25+01:00` and its shorter
//! forms. A replayed request may match a recorded one that differs only in the current time. The run decides whether a
//! time was "now".

use std::ops::Range;

use crane_core::proxy::WrittenTime;
use jiff::civil::Date;
use jiff::tz::Offset;

/// A date without a time counts only after one of these phrases.
const TODAY: [&str; 2] = ["today", "current date"];
/// Most characters between those words and the date.
const TODAY_CHARS: usize = 30;
const MINUTE_MS: i64 = 60_000;

/// The times of a text in their order, each with its place.
pub(super) fn find(text: &str) -> Vec<(Range<usize>, WrittenTime)> {
    let mut found: Vec<(Range<usize>, WrittenTime)> = Vec::new();
    for (dash, _) in text.match_indices('-') {
        let free = found.last().map_or(0, |(place, _)| place.end);
        let start = dash.checked_sub(4).filter(|start| *start >= free);
        found.extend(start.and_then(|start| at(text, start)));
    }
    found
}

fn at(text: &str, start: usize) -> Option<(Range<usize>, WrittenTime)> {
    let bytes = text.as_bytes();
    let mut rest = Rest(&bytes[start..]);
    let (year, month, day) = (rest.digits(4)?, rest.after(b"-")?, rest.after(b"-")?);
    let date = Date::new(
        year.try_into().ok()?,
        month.try_into().ok()?,
        day.try_into().ok()?,
    )
    .ok()?;
    let midnight = Offset::UTC
        .to_timestamp(date.at(0, 0, 0, 0))
        .ok()?
        .as_millisecond();
    let (since_ms, width_ms, zone_ms) = match rest.attempt(Rest::time) {
        Some((since_ms, width_ms)) => (since_ms, width_ms, rest.attempt(Rest::zone)),
        None if follows_today(&text[..start]) => (0, 24 * 60 * MINUTE_MS, None),
        None => return None,
    };
    let place = start..bytes.len() - rest.0.len();
    let neighbors = bytes[..start].last().into_iter().chain(rest.0.first());
    let is_alone = !neighbors.into_iter().any(u8::is_ascii_digit);
    is_alone.then(|| {
        let time = WrittenTime {
            text: text[place.clone()].into(),
            from_ms: midnight + since_ms - zone_ms.unwrap_or(0),
            width_ms,
            has_zone: zone_ms.is_some(),
        };
        (place, time)
    })
}

fn follows_today(before: &str) -> bool {
    TODAY.into_iter().any(|words| {
        let window = before.char_indices().rev().take(TODAY_CHARS + words.len());
        let start = window.last().map_or(0, |(start, _)| start);
        before[start..].to_ascii_lowercase().contains(words)
    })
}

/// What is not read yet of a text.
#[derive(Clone, Copy)]
struct Rest<'a>(&'a [u8]);

impl Rest<'_> {
    /// Runs the parser `read`, and consumes nothing if it fails.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut copy = *self;
        let value = read(&mut copy)?;
        *self = copy;
        Some(value)
    }

    fn one_of(&mut self, marks: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        marks.contains(first).then(|| {
            self.0 = rest;
            *first
        })
    }

    fn digits(&mut self, count: usize) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        digits.iter().all(u8::is_ascii_digit).then(|| {
            self.0 = rest;
            (digits.iter()).fold(0, |number, digit| number * 10 + i64::from(digit - b'0'))
        })
    }

    /// Two digits behind one of these marks.
    fn after(&mut self, marks: &[u8]) -> Option<i64> {
        self.attempt(|rest| rest.one_of(marks).and_then(|_| rest.digits(2)))
    }

    /// The milliseconds since midnight, and the precision. Fractions of a second are passed over.
    fn time(&mut self) -> Option<(i64, i64)> {
        let (hour, minute) = (self.after(b"T ")?, self.after(b":")?);
        let second = self.after(b":");
        if second.is_some()
            && self
                .attempt(|rest| rest.one_of(b".,").and_then(|_| rest.digits(1)))
                .is_some()
        {
            while self.digits(1).is_some() {}
        }
        let since_ms = (hour * 60 + minute) * MINUTE_MS + second.unwrap_or(0) * 1_000;
        let width_ms = second.map_or(MINUTE_MS, |_| 1_000);
        (hour < 24 && minute < 60 && second <= Some(60)).then_some((since_ms, width_ms))
    }

    /// How far the zone is ahead of UTC, in milliseconds.
    fn zone(&mut self) -> Option<i64> {
        if self.one_of(b"Z").is_some() {
            return Some(0);
        }
        let sign = if self.one_of(b"+-")? == b'+' { 1 } else { -1 };
        let hours = self.digits(2)?;
        let minutes = self.after(b":").or_else(|| self.digits(2)).unwrap_or(0);
        (hours <= 14 && minutes < 60).then_some(sign * (hours * 60 + minutes) * MINUTE_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The start of 1 March 2026 in UTC.
    const MARCH: i64 = 1_772_323_200_000;

    #[test]
    fn reads_each_form_with_its_precision_and_zone() {
        let at = |minutes: i64, seconds: i64| MARCH + minutes * MINUTE_MS + seconds * 1_000;
        for (before, text, from_ms, width_ms, has_zone) in [
            ("", "2026-03-01 00:30", at(30, 0), MINUTE_MS, false),
            ("é", "2026-03-01T00:30:15", at(30, 15), 1_000, false),
            (
                "at ",
                "2026-03-01 00:30:15.123456",
                at(30, 15),
                1_000,
                false,
            ),
            ("", "2026-03-01T00:30:15.123Z", at(30, 15), 1_000, true),
            ("", "2026-03-01T06:00:15+05:30", at(30, 15), 1_000, true),
            ("", "2026-02-28T16:30-0800", at(30, 0), MINUTE_MS, true),
            ("Today's date is ", "2026-03-01", MARCH, 86_400_000, false),
            ("The CURRENT DATE: ", "2026-03-01", MARCH, 86_400_000, false),
        ] {
            let time = WrittenTime {
                text: text.into(),
                from_ms,
                width_ms,
                has_zone,
            };
            let place = before.len()..before.len() + text.len();
            assert_eq!(find(&format!("{before}{text}. Go")), [(place, time)]);
        }
    }

    #[test]
    fn a_bare_date_counts_only_shortly_behind_today() {
        let count = |gap: usize| find(&format!("today{}2026-03-01", "é".repeat(gap))).len();
        assert_eq!([count(30), count(31)], [1, 0]);
        for text in [
            "due on 2026-03-01",
            "today 2026-02-30",
            "today 12026-03-01",
            "today 2026-03-011",
            "2026-03-01 25:00",
            "ééé-03-01 09:30 - -",
        ] {
            assert_eq!(find(text), [], "{text}");
        }
    }
}
