//! The rate of a cap: an amount per period, written as in `500/1m`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::plan::parse_duration;

/// An amount in a period. It keeps the text that it was read from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Rate {
    pub(super) amount: u64,
    /// At least a millisecond.
    pub(super) period: Duration,
    text: String,
}

impl Rate {
    /// A second's worth, rounded down, but at least 1.
    pub(super) fn in_a_second(&self) -> u64 {
        let amount = u128::from(self.amount) * 1_000_000 / self.period.as_micros();
        u64::try_from(amount).unwrap_or(u64::MAX).max(1)
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = |advice: &str| {
            let shown: String = text.chars().take(40).collect();
            format!("invalid rate {shown:?}; {advice}")
        };
        let form = "use an amount and a period, such as 10/1s, 500/1m or 10000/1d";
        let parts = text.split_once('/').filter(|_| text.len() <= 64);
        let (amount, period) = parts.ok_or_else(|| invalid(form))?;
        let amount: u64 = amount.trim().parse().map_err(|_| invalid(form))?;
        if !(1..=limits::CAP_AMOUNT).contains(&amount) {
            let most = limits::CAP_AMOUNT;
            return Err(invalid(&format!("the amount must be from 1 to {most}")));
        }
        // `10/s` means `10/1s`.
        let period = parse_duration(period)
            .or_else(|error| match period.trim() {
                unit @ ("s" | "m" | "h" | "d") => parse_duration(&format!("1{unit}")),
                _ => Err(error),
            })
            .map_err(|error| invalid(&error))?;
        if period < Duration::from_millis(1) {
            return Err(invalid("the period must be at least 1ms"));
        }
        Ok(Self {
            amount,
            period,
            text: text.split_whitespace().collect(),
        })
    }
}

impl TryFrom<String> for Rate {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Rate> for String {
    fn from(rate: Rate) -> Self {
        rate.text
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
