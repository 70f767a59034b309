//! Scores: numbers that people and programs keep with a run, and the conditions that select runs by them.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::time::Timestamp;

/// The scores of a run, by name.
pub type Scores = BTreeMap<String, Score>;

/// One score of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Score {
    /// The number; see [`check_value`].
    pub value: f64,
    /// Why it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// The name of the person or token that has given it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Arc<str>>,
    /// When it was given.
    pub at: Timestamp,
}

/// Checks the name of a score.
///
/// # Errors
/// The rule that it breaks.
pub fn check_name(name: &str) -> Result<(), String> {
    let most = limits::SCORE_NAME_CHARS;
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    let begins_well = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if begins_well && name.len() <= most && name.chars().all(is_part) {
        return Ok(());
    }
    Err(format!(
        "invalid name of a score \"{name:.most$}\"; use up to {most} ASCII letters, digits, _, - and ., with a letter or digit first"
    ))
}

/// Checks the value of a score.
///
/// # Errors
/// The rule that it breaks.
pub fn check_value(value: f64) -> Result<(), String> {
    let most = limits::SCORE_VALUE;
    match value.abs() <= most {
        true => Ok(()),
        false => Err(format!("must be a number from -{most:e} to {most:e}")),
    }
}

/// How a score is compared with a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    /// `<=`
    AtMost,
    /// `>=`
    AtLeast,
    /// `<`
    Below,
    /// `>`
    Above,
    /// `=`
    Equal,
}

impl Operator {
    /// The longer signs come first, since they begin with shorter ones.
    const ALL: [Self; 5] = [
        Self::AtMost,
        Self::AtLeast,
        Self::Below,
        Self::Above,
        Self::Equal,
    ];

    /// Its sign, which is also that of SQL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::AtMost => "<=",
            Self::AtLeast => ">=",
            Self::Below => "<",
            Self::Above => ">",
            Self::Equal => "=",
        }
    }
}

/// What a score must meet, written `helpful<0.5`. A run without that score does not meet it.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition {
    name: String,
    operator: Operator,
    number: f64,
}

// Its number is never NaN.
impl Eq for Condition {}

impl Condition {
    /// The name of the score.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How the score is compared.
    pub fn operator(&self) -> Operator {
        self.operator
    }

    /// What it is compared with.
    pub fn number(&self) -> f64 {
        self.number
    }

    /// Whether a score with this value meets it.
    pub fn admits(&self, value: f64) -> bool {
        match self.operator {
            Operator::AtMost => value <= self.number,
            Operator::AtLeast => value >= self.number,
            Operator::Below => value < self.number,
            Operator::Above => value > self.number,
            Operator::Equal => value == self.number,
        }
    }
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let malformed = || {
            format!(
                "invalid condition \"{text:.100}\"; write a name, one of <, <=, >, >= and =, and a number, such as helpful<0.5"
            )
        };
        let (name, rest) = text.split_at(text.find(['<', '>', '=']).ok_or_else(malformed)?);
        let split = |operator: Operator| Some((operator, rest.strip_prefix(operator.as_str())?));
        let mut operators = Operator::ALL.into_iter();
        let (operator, number) = operators.find_map(split).ok_or_else(malformed)?;
        let number = number.trim().parse().ok().filter(|n: &f64| n.is_finite());
        let (name, number) = (name.trim(), number.ok_or_else(malformed)?);
        check_name(name)?;
        Ok(Self {
            name: name.to_owned(),
            operator,
            number,
        })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.name, self.operator.as_str(), self.number)
    }
}

impl Serialize for Condition {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_compares_as_it_is_written() {
        for (text, expected) in [
            ("a<0.5", [true, false, false]),
            ("a<=0.5", [true, true, false]),
            ("a=0.5", [false, true, false]),
            ("a>=0.5", [false, true, true]),
            ("a.b-c>0.5", [false, false, true]),
        ] {
            let condition: Condition = text.parse().unwrap();
            assert_eq!([-1.0, 0.5, 1.0].map(|v| condition.admits(v)), expected);
            assert_eq!(condition.to_string(), text);
        }
        assert_eq!(" a >= -1 ".parse::<Condition>(), "a>=-1".parse());
    }

    #[test]
    fn refuses_other_conditions_and_values() {
        for text in ["", "a", "a<", "<1", "a==1", "a<NaN", "a<inf", "é<1", "..<1"] {
            assert!(text.parse::<Condition>().is_err(), "{text}");
        }
        let values = [0.0, -1e15, 2e15, f64::NAN, f64::INFINITY];
        let is_valid = values.map(|value| check_value(value).is_ok());
        assert_eq!(is_valid, [true, true, false, false, false]);
    }
}
