//! Budgets: how much a run or a step may use. The accounts are kept by the run (`run/budget`).

use std::ops::{Index, IndexMut};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::money::Usd;
use crate::names::named;
use crate::plan::{Finding, nearest, parse_duration};

pub use crate::codec::causes::{DAILY_BUDGET, EXHAUSTED, NO_PRICE};

/// What a budget limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BudgetKind {
    /// Money for models, in billionths of a dollar.
    Usd,
    /// Input and output of models.
    Tokens,
    /// Requests to models, without those that a provider has refused.
    ModelCalls,
    /// Calls of all other tools; further attempts of a call do not count.
    ToolCalls,
    /// Time in microseconds, excluding periods spent waiting only for people.
    Time,
}

named!(BudgetKind);

impl BudgetKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [
        Self::Usd,
        Self::Tokens,
        Self::ModelCalls,
        Self::ToolCalls,
        Self::Time,
    ];

    /// The kind as users write it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Usd => "usd",
            Self::Tokens => "tokens",
            Self::ModelCalls => "model_calls",
            Self::ToolCalls => "tool_calls",
            Self::Time => "time",
        }
    }

    /// An amount as users write it.
    pub fn write(self, amount: u64) -> Value {
        match self {
            Self::Usd => json!(Usd(amount)),
            Self::Tokens | Self::ModelCalls | Self::ToolCalls => json!(amount),
            Self::Time => {
                let millis = amount / 1_000;
                let units = [
                    (86_400_000, "d"),
                    (3_600_000, "h"),
                    (60_000, "m"),
                    (1_000, "s"),
                ];
                let fits = |(length, _): &(u64, &str)| millis > 0 && millis.is_multiple_of(*length);
                let (length, unit) = units.into_iter().find(fits).unwrap_or((1, "ms"));
                Value::String(format!("{}{unit}", millis / length))
            }
        }
    }

    /// An amount for a sentence, such as `$0.50` or `40`.
    pub fn describe(self, amount: u64) -> String {
        match (self, self.write(amount)) {
            (Self::Usd, _) => Usd(amount).to_string(),
            (_, Value::String(time)) => time,
            (_, number) => number.to_string(),
        }
    }

    fn read(self, written: &Value) -> Result<u64, String> {
        let (amount, wanted) = match self {
            Self::Usd => {
                let amount = written.as_f64().and_then(Usd::from_dollars);
                (amount.map(|usd| usd.0), "a number of dollars such as 0.50")
            }
            Self::Tokens | Self::ModelCalls | Self::ToolCalls => {
                (written.as_u64(), "a whole number from 0")
            }
            Self::Time => {
                let time = written.as_str().map(parse_duration).transpose()?;
                let micros = time.and_then(|time| u64::try_from(time.as_millis() * 1_000).ok());
                (micros, "a duration such as \"15m\"")
            }
        };
        amount.ok_or_else(|| format!("must be {wanted}, not {:.80}", written.to_string()))
    }
}

/// What happens when a call does not fit into a budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnExhausted {
    /// The run or step that has the budget fails.
    #[default]
    Fail,
    /// Agents give one last answer without tools.
    Finish,
    /// A person is asked for more.
    Ask,
}

named!(OnExhausted);

impl OnExhausted {
    /// All choices.
    pub const ALL: [Self; 3] = [Self::Fail, Self::Finish, Self::Ask];

    /// The choice as users write it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Finish => "finish",
            Self::Ask => "ask",
        }
    }
}

/// An amount of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts([u64; 5]);

impl Amounts {
    /// This much of one kind.
    pub fn of(kind: BudgetKind, amount: u64) -> Self {
        let mut amounts = Self::default();
        amounts[kind] = amount;
        amounts
    }

    /// One call of a model.
    pub fn of_call(tokens: u64, usd: Option<Usd>) -> Self {
        Self([usd.unwrap_or_default().0, tokens, 1, 0, 0])
    }

    /// The sum.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(BudgetKind::ALL.map(|kind| self[kind].saturating_add(other[kind])))
    }

    /// The difference, and 0 where `other` is larger.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self(BudgetKind::ALL.map(|kind| self[kind].saturating_sub(other[kind])))
    }
}

impl Index<BudgetKind> for Amounts {
    type Output = u64;

    fn index(&self, kind: BudgetKind) -> &u64 {
        &self.0[kind as usize]
    }
}

impl IndexMut<BudgetKind> for Amounts {
    fn index_mut(&mut self, kind: BudgetKind) -> &mut u64 {
        &mut self.0[kind as usize]
    }
}

/// The limits of a run or a step; by default none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    limits: [Option<u64>; 5],
    on_exhausted: Option<OnExhausted>,
}

impl Budget {
    /// A budget as users write it.
    ///
    /// # Errors
    /// Everything that is wrong; a path is the name of a field, or empty.
    pub fn read(written: &Value) -> Result<Self, Vec<Finding>> {
        let finding = |path: &str, message| Finding {
            path: format!("{path:.64}"),
            message,
        };
        let Some(fields) = written.as_object() else {
            return Err(vec![finding(
                "",
                "must be an object such as {usd: 0.50}".to_owned(),
            )]);
        };
        let mut budget = Self::default();
        let fields = fields.iter().filter(|(_, value)| !value.is_null());
        let wrong =
            fields.filter_map(|(name, value)| Some(finding(name, budget.set(name, value).err()?)));
        let findings: Vec<_> = wrong.take(crate::limits::FINDINGS).collect();
        findings.is_empty().then_some(budget).ok_or(findings)
    }

    /// Sets one field.
    ///
    /// # Errors
    /// What is wrong with its name or value.
    pub fn set(&mut self, name: &str, value: &Value) -> Result<(), String> {
        if let Some(kind) = BudgetKind::ALL
            .into_iter()
            .find(|kind| kind.as_str() == name)
        {
            self.limits[kind as usize] = Some(kind.read(value)?);
        } else if name == "on_exhausted" {
            let wrong = |_| format!("must be fail, finish or ask, not {:.80}", value.to_string());
            self.on_exhausted = Some(OnExhausted::deserialize(value).map_err(wrong)?);
        } else {
            let known = [
                &BudgetKind::ALL.map(BudgetKind::as_str)[..],
                &["on_exhausted"],
            ]
            .concat();
            let hint = nearest(name, known.iter().copied());
            return Err(format!(
                "unknown field \"{name:.64}\"{hint} (known are {})",
                known.join(", ")
            ));
        }
        Ok(())
    }

    /// The budget with these limits. Time is rounded down to milliseconds, as users see it.
    pub(crate) fn of(
        limit: impl Fn(BudgetKind) -> Option<u64>,
        on_exhausted: Option<OnExhausted>,
    ) -> Self {
        let unit = |kind| if kind == BudgetKind::Time { 1_000 } else { 1 };
        Self {
            limits: BudgetKind::ALL.map(|kind| Some(limit(kind)? / unit(kind) * unit(kind))),
            on_exhausted,
        }
    }

    /// Its limits, with 0 for a kind without one.
    pub(crate) fn amounts(&self) -> Amounts {
        Amounts(self.limits.map(Option::unwrap_or_default))
    }

    /// The limit of one kind.
    pub fn limit(&self, kind: BudgetKind) -> Option<u64> {
        self.limits[kind as usize]
    }

    /// What happens when a call does not fit.
    pub fn on_exhausted(&self) -> OnExhausted {
        self.on_exhausted.unwrap_or_default()
    }

    /// Whether it limits nothing.
    pub fn is_unlimited(&self) -> bool {
        self.limits == [None; 5]
    }

    /// Fills the budget's unset fields from `defaults`.
    #[must_use]
    pub fn or(self, defaults: &Self) -> Self {
        self.merge(defaults, Option::or)
    }

    /// Combines two budgets by taking the lower limit of each kind.
    #[must_use]
    pub fn within(self, other: &Self) -> Self {
        self.merge(other, |own, other| own.into_iter().chain(other).min())
    }

    /// Raises the limits by those of `more`. A kind without a limit stays unlimited.
    #[must_use]
    pub fn plus(self, more: &Self) -> Self {
        Self {
            on_exhausted: more.on_exhausted.or(self.on_exhausted),
            ..self.merge(more, |own, more| {
                Some(own?.saturating_add(more.unwrap_or(0)))
            })
        }
    }

    /// Raises each limit that was exceeded to the amount that was spent.
    pub(crate) fn at_least(self, mut spent: Amounts) -> Self {
        // Users see a limit in whole milliseconds.
        spent[BudgetKind::Time] = spent[BudgetKind::Time] / 1_000 * 1_000;
        Self {
            limits: BudgetKind::ALL.map(|kind| Some(self.limit(kind)?.max(spent[kind]))),
            ..self
        }
    }

    /// The first limit that is higher than a run may ask for.
    pub fn above(&self, most: &Self) -> Option<Finding> {
        BudgetKind::ALL.into_iter().find_map(|kind| {
            let (own, most, name) = (self.limit(kind)?, most.limit(kind)?, kind.as_str());
            (own > most).then(|| Finding {
                path: format!("budget.{name}"),
                message: format!(
                    "{} is more than the {} that a run may have (budgets.max.{name})",
                    kind.describe(own),
                    kind.describe(most)
                ),
            })
        })
    }

    fn merge(self, other: &Self, merge: impl Fn(Option<u64>, Option<u64>) -> Option<u64>) -> Self {
        Self {
            limits: BudgetKind::ALL.map(|kind| merge(self.limit(kind), other.limit(kind))),
            on_exhausted: self.on_exhausted.or(other.on_exhausted),
        }
    }
}

impl Serialize for Budget {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return (self.limits, self.on_exhausted).serialize(serializer);
        }
        let field =
            |kind: BudgetKind| Some((kind.as_str().to_owned(), kind.write(self.limit(kind)?)));
        let mut fields: Map<_, _> = BudgetKind::ALL.into_iter().filter_map(field).collect();
        fields.extend(
            self.on_exhausted
                .map(|choice| ("on_exhausted".to_owned(), json!(choice))),
        );
        fields.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Budget {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            let (limits, on_exhausted) = Deserialize::deserialize(deserializer)?;
            return Ok(Self {
                limits,
                on_exhausted,
            });
        }
        Self::read(&Value::deserialize(deserializer)?).map_err(|findings| {
            let all: Vec<_> = findings.iter().map(Finding::to_string).collect();
            D::Error::custom(format!("invalid budget: {}", all.join("; ")))
        })
    }
}
