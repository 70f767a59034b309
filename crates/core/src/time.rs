//! Points in time as the domain sees them: microseconds since the Unix epoch, UTC.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Microseconds since the Unix epoch, UTC. Always an argument, never read from a clock here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The point `duration` after this one (saturating).
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        let micros = i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        Self(self.0.saturating_add(micros))
    }

    /// The point `duration` before this one (saturating).
    #[must_use]
    pub fn before(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(Self(0).after(duration).0))
    }

    /// The time from `earlier` until this point; zero when `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }

    /// Whole milliseconds since the Unix epoch (0 for times before it).
    pub fn as_millis(self) -> u64 {
        u64::try_from(self.0 / 1_000).unwrap_or(0)
    }

    /// The text of a time in the years 0 to 9999. A response has two for each step, and filling in a template takes a
    /// fraction of the time of a formatter.
    fn rfc3339(self) -> Option<Rfc3339> {
        let timestamp = jiff::Timestamp::from_microsecond(self.0).ok()?;
        let time = jiff::tz::Offset::UTC.to_datetime(timestamp);
        let year = i32::from(u16::try_from(time.year()).ok()?);
        let micros = time.subsec_nanosecond() / 1_000;
        let mut text = *b"0000-00-00T00:00:00.000000Z";
        let mut put = |at: usize, two_digits: i32| {
            let two_digits = u8::try_from(two_digits).unwrap_or(0);
            text[at] += two_digits / 10;
            text[at + 1] += two_digits % 10;
        };
        put(0, year / 100);
        put(2, year % 100);
        put(5, time.month().into());
        put(8, time.day().into());
        put(11, time.hour().into());
        put(14, time.minute().into());
        put(17, time.second().into());
        put(20, micros / 10_000);
        put(22, micros / 100 % 100);
        put(24, micros % 100);
        Some(Rfc3339(text))
    }
}

struct Rfc3339([u8; 27]);

impl Rfc3339 {
    fn as_str(&self) -> &str {
        str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl fmt::Display for Timestamp {
    /// RFC 3339 in UTC with microseconds, such as `2026-01-02T03:04:05.000006Z`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(text) = self.rfc3339() {
            return f.write_str(text.as_str());
        }
        match jiff::Timestamp::from_microsecond(self.0) {
            Ok(timestamp) => write!(f, "{timestamp:.6}"),
            Err(_) => write!(f, "{}us", self.0),
        }
    }
}

impl Serialize for Timestamp {
    /// RFC 3339 for users, microseconds on disk.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return serializer.serialize_i64(self.0);
        }
        match self.rfc3339() {
            Some(text) => serializer.serialize_str(text.as_str()),
            None => serializer.collect_str(self),
        }
    }
}

impl FromStr for Timestamp {
    type Err = jiff::Error;

    /// Reads RFC 3339 in any offset; what is finer than microseconds is cut off.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let timestamp: jiff::Timestamp = text.parse()?;
        Ok(Self(timestamp.as_microsecond()))
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return i64::deserialize(deserializer).map(Self);
        }
        let text = <Cow<'_, str>>::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// Serde's form of durations: whole microseconds inside and on disk, fractions of milliseconds for
/// users.
pub(crate) mod as_milliseconds {
    use serde::{Deserialize, Deserializer, Serializer};

    #[allow(clippy::trivially_copy_pass_by_ref)] // serde passes fields by reference
    pub(crate) fn serialize<S: Serializer>(micros: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_f64(super::milliseconds(*micros))
        } else {
            serializer.serialize_u64(*micros)
        }
    }

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // saturates, which is meant
    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        if deserializer.is_human_readable() {
            f64::deserialize(deserializer).map(|millis| (millis * 1_000.0).round() as u64)
        } else {
            u64::deserialize(deserializer)
        }
    }
}

/// Microseconds as fractions of milliseconds.
#[allow(clippy::cast_precision_loss)] // exact up to 2^53 us, which is 285 years
pub(crate) fn milliseconds(micros: u64) -> f64 {
    micros as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_prints_as_rfc_3339_in_utc() {
        assert_eq!(
            Timestamp(1_000_006).to_string(),
            "1970-01-01T00:00:01.000006Z"
        );
    }

    #[test]
    fn every_time_prints_as_the_calendar_library_has_it() {
        let (first, last) = (jiff::Timestamp::MIN, jiff::Timestamp::MAX);
        let all = first.as_microsecond()..=last.as_microsecond();
        for micros in all.step_by(123_456_789_012_347).chain([-1, 0, 999_999]) {
            let expected = format!("{:.6}", jiff::Timestamp::from_microsecond(micros).unwrap());
            assert_eq!(Timestamp(micros).to_string(), expected);
            assert_eq!(serde_json::json!(Timestamp(micros)), expected);
        }
    }

    #[test]
    fn a_printed_timestamp_reads_back() {
        for micros in [0, 1_000_006, -1, 1_767_323_045_000_006] {
            let timestamp = Timestamp(micros);
            assert_eq!(timestamp.to_string().parse().ok(), Some(timestamp));
        }
        assert_eq!("1970-01-01T01:00:00+01:00".parse().ok(), Some(Timestamp(0)));
        assert!("yesterday".parse::<Timestamp>().is_err());
    }

    #[test]
    fn differences_never_go_below_zero() {
        assert_eq!(Timestamp(5).since(Timestamp(9)), Duration::ZERO);
        assert_eq!(
            Timestamp(5).after(Duration::from_millis(1)),
            Timestamp(1_005)
        );
    }
}
