//! The messages around `crane tools reset` and `crane models reset`: a hint on when to use them, and a report of the
//! circuit breakers they closed and the rate-limit pauses they ended.

use crane_api_types::{Breaker, LanguageModel, Tool};
use crane_core::Timestamp;
use crane_core::breaker::{Mode, State};

use crate::cli::format::host_of;
use crate::cli::place::quoted_word;
use crate::cli::target::Target;
use crate::output;

/// The breakers that a reset changes and the pauses that it ends, by the names of their tools, hosts or models.
#[derive(Debug, Default)]
pub(in crate::cli) struct ResetEffect {
    breakers: Vec<String>,
    pauses: Vec<String>,
}

impl ResetEffect {
    /// The effect on a tool in this state. A reset of `llm` or `agent` also resets all `models`.
    pub(super) fn on_tool(tool: &Tool, models: &[LanguageModel]) -> Self {
        let mut effect = Self::default();
        if matches!(tool.name.as_str(), "llm" | "agent") {
            for model in models {
                let name = format!("model {}", model.name);
                effect.add(&name, &model.breaker, model.paused_until.is_some());
            }
        } else {
            for host in &tool.origins {
                effect.add(
                    host_of(&host.origin),
                    &host.breaker,
                    host.paused_until.is_some(),
                );
            }
        }
        // A tool's breaker only mirrors those of its hosts, unless it is forced as a whole.
        if tool.breaker.mode != Mode::Auto {
            effect.breakers.clear();
        }
        if effect.breakers.is_empty() && is_changed(&tool.breaker) {
            effect.breakers.push(tool.name.clone());
        }
        if effect.pauses.is_empty() && tool.paused_until.is_some() {
            effect.pauses.push(tool.name.clone());
        }
        effect
    }

    /// The effect on the model with this name, given the state of all `models`.
    pub(in crate::cli) fn on_model(name: &str, models: &[LanguageModel]) -> Self {
        let mut effect = Self::default();
        if let Some(model) = models.iter().find(|model| model.name == name) {
            effect.add(name, &model.breaker, model.paused_until.is_some());
        }
        effect
    }

    fn add(&mut self, name: &str, breaker: &Breaker, is_paused: bool) {
        if is_changed(breaker) {
            self.breakers.push(name.to_owned());
        }
        if is_paused {
            self.pauses.push(name.to_owned());
        }
    }

    /// Prints the effect of the reset of `name`, and a hint if steps may still sleep.
    pub(in crate::cli) fn print(&self, name: &str, target: &Target) -> std::io::Result<()> {
        let steps = match target.is_local() {
            true => "steps that sleep keep their times",
            false => "steps that slept through it continue",
        };
        for name in &self.pauses {
            output::print(&format!("ended the pause of {name}; {steps}"))?;
        }
        for name in &self.breakers {
            output::print(&format!("the breaker of {name} is closed"))?;
        }
        if self.pauses.is_empty() && self.breakers.is_empty() {
            output::print(&format!("{name} had no open breaker and no pause"))?;
        }
        if target.is_local() || self.pauses.is_empty() {
            let option = target.option();
            output::note(&format!(
                "hint: to start a sleeping step now: crane runs try-now ID STEP{option}"
            ));
        }
        Ok(())
    }
}

/// Why `subject` is paused, and the command that ends the pause: the reset of `name` among the `tools` or `models`.
pub(in crate::cli) fn pause_hint(
    subject: &str,
    until: Timestamp,
    (group, name): (&str, &str),
    option: &str,
) -> String {
    let (until, name) = (output::seconds(until), quoted_word(name));
    format!(
        "hint: {subject} is paused until {until} after a 429, and steps then continue spread over time; to end the \
         pause: crane {group} reset {name}{option}"
    )
}

/// Whether a reset changes the state or the mode of this breaker.
fn is_changed(breaker: &Breaker) -> bool {
    breaker.state != State::Closed || breaker.mode != Mode::Auto
}
