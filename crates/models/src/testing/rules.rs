//! The rules by which the fake provider refuses requests that today's real models refuse, as their providers' libraries
//! describe them. `table` lists the rules, and `checks` has the tests that they apply to a request.

mod checks;
mod table;

use serde_json::Value;

use super::script::Asked;
use crate::Wire;
pub(super) use checks::{binding, thinks};

/// How the names of real models begin. Any other name is invented.
const FAMILIES: [&str; 4] = ["claude-", "gpt-", "gemini-", "gemma-"];

/// A kind of request that some models refuse with the status 400.
#[derive(Debug)]
pub struct Rule {
    /// What is refused.
    pub name: &'static str,
    /// The wires on which it holds.
    pub wires: &'static [Wire],
    /// The library that describes it, and where.
    pub source: &'static str,
    models: Models,
    /// The words of the refusal. `{place}` stands for the number of the first message with stale reasoning.
    message: &'static str,
    is_broken: fn(&Asked, &Value) -> bool,
}

/// The models that have a rule, by the beginnings of their names.
#[derive(Debug)]
enum Models {
    All,
    Only(&'static [&'static str]),
    /// These, and all with invented names, which stand for current models.
    Current(&'static [&'static str]),
}

impl Rule {
    /// All rules. A request that breaks several is refused by the first.
    pub fn all() -> &'static [Self] {
        table::RULES
    }

    /// The rule with this name; panics if there is none.
    #[track_caller]
    pub fn named(name: &str) -> &'static Self {
        let rule = Self::all().iter().find(|rule| rule.name == name);
        rule.expect("the name of a rule")
    }

    /// The text of the refusal, without the request position that some messages begin with.
    pub fn words(&self) -> &'static str {
        let rest = self.message.strip_prefix("messages.{place}.content.0: ");
        rest.unwrap_or(self.message)
    }

    /// Whether a model of this name has the rule without being told to.
    pub fn holds_for(&self, model: &str) -> bool {
        let is_in = |names: &[&str]| names.iter().any(|name| model.starts_with(name));
        match self.models {
            Models::All => true,
            Models::Only(names) => is_in(names),
            Models::Current(names) => is_in(names) || !is_in(&FAMILIES),
        }
    }

    /// The first rule of its model, or of the `enforced` ones, that a request breaks.
    pub(super) fn broken_by(
        asked: &Asked,
        body: &Value,
        enforced: &[&Self],
    ) -> Option<&'static Self> {
        Self::all().iter().find(|rule| {
            let is_enforced = enforced.iter().any(|other| other.name == rule.name);
            rule.wires.contains(&asked.wire)
                && (is_enforced || rule.holds_for(&asked.model))
                && (rule.is_broken)(asked, body)
        })
    }

    /// The message with which a request is refused.
    pub(super) fn refusal(&self, asked: &Asked, body: &Value) -> String {
        let place = checks::first_stale(asked, body).unwrap_or_default();
        self.message.replace("{place}", &place.to_string())
    }

    /// Whether a request that it refuses has reasoning which cannot be sent again.
    pub(super) fn costs_reasoning(asked: &Asked, body: &Value) -> bool {
        checks::first_stale(asked, body).is_some()
    }
}
