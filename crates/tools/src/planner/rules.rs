//! The rules planner: it recognizes keywords, in linear time, without backtracking or a model.
//!
//! ```text
//!   prompt ──lower case──> tokens ──"and", "then", punctuation──> segments
//!      segments ──how each one begins──> commands ──> steps ──> plan
//! ```
//!
//! | command | forms |
//! |---|---|
//! | calculate | `calculate\|compute\|evaluate\|math\|solve\|what is` EXPR; bare arithmetic (`5 plus 3`) |
//! | | `add A and B`, `subtract A from B`, `multiply\|divide A by B`, `the sum\|product of A and B` |
//! | add | `add\|create (a) todo\|task (to\|for\|:\|saying)` TEXT; `add` TEXT `as a todo` |
//! | add several | `add tasks: X, Y and Z` |
//! | list | `list\|show\|get\|display (me) (all) (my\|the) todos\|tasks` |
//! | get, complete, delete | `get\|complete\|finish\|mark done\|delete\|remove todo\|task` ID |
//!
//! **Where a prompt is split.** At "and", "then" and punctuation; but the text of a todo ends only
//! where the following words are certainly another command:
//!
//! | prompt | steps |
//! |---|---|
//! | `add a todo to buy milk and bread` | add "buy milk and bread" |
//! | `add a todo to buy milk and list my todos` | add "buy milk"; list |
//! | `add a todo to study and solve math problems` | add "study and solve math problems" |
//! | `add a todo to study and solve 2 + 2` | add "study"; calculate 2 + 2 |
//! | `add a todo to cook and finish task force` | add "cook and finish task force" (ids have digits) |
//! | `add a todo to call mom, 555-1234` | add "call mom, 555-1234" |
//! | `add tasks: x, y and z` | add "x"; add "y"; add "z" |
//! | `add a todo "eat and list todos"` | add "eat and list todos" (quoted) |
//! | `list todos and sing` | error: unknown command "sing" |
//!
//! Pure steps are independent, unless one continues from the last result: `then subtract 15`, `the
//! result`, `the final number`, also in the text of a todo. Each step on the todo store depends on
//! the one before it.

mod arithmetic;
mod command;
mod cursor;
mod operation;
mod results;
mod segments;
mod tokens;

use crane_actors::planner::Planner;
use crane_core::limits::{CALCULATOR_CHARS, PROMPT_CHARS};
use futures_util::future::{BoxFuture, FutureExt, ready};
use serde_json::{Value, json};

use super::PlanError;
use crate::{calculator, todo_store};
use command::Command;

/// The rules planner.
#[derive(Clone, Copy, Debug, Default)]
pub struct RulesPlanner;

impl Planner for RulesPlanner {
    fn plan(&self, prompt: &str) -> BoxFuture<'static, Result<Value, String>> {
        ready(plan(prompt).map_err(|error| error.to_string())).boxed()
    }

    fn is_local(&self) -> bool {
        true
    }

    /// Whether a prompt was mistaken for a calculation, as "Solve my ticket" would be.
    fn is_misread(&self, plan: &Value) -> bool {
        use calculator::CalculatorError::{Syntax, UnknownName};
        let steps = plan["steps"].as_array().into_iter().flatten();
        steps
            .filter_map(|step| step["input"]["expression"].as_str())
            .filter(|expression| !expression.contains("${"))
            .any(|expression| {
                matches!(
                    calculator::evaluate(expression),
                    Err(UnknownName(_) | Syntax { .. })
                )
            })
    }

    fn kind(&self) -> &'static str {
        "rules"
    }
}

/// Turns a prompt into a plan with the steps `step_1`, `step_2` ..., in the order of the prompt.
///
/// # Errors
/// [`PlanError`] quotes the part that was not understood.
///
/// ```
/// let plan = crane_tools::planner::rules::plan("Calculate (10 + 5) * 2").unwrap();
/// assert_eq!(plan["steps"][0]["tool"], "calculator");
/// assert_eq!(plan["steps"][0]["input"]["expression"], "(10 + 5) * 2");
/// ```
pub fn plan(prompt: &str) -> Result<Value, PlanError> {
    if prompt.chars().nth(PROMPT_CHARS).is_some() {
        return Err(PlanError::TooLong);
    }
    let prompt = prompt.trim();
    if prompt.is_empty() {
        return Err(PlanError::Empty);
    }
    let text = results::mark(&prompt.to_lowercase());
    let commands = segments::commands(&text)?;
    if commands.is_empty() {
        return Err(PlanError::NotUnderstood(excerpt(&results::restore(&text))));
    }
    let mut steps = Vec::with_capacity(commands.len());
    let mut last_on_todos = None;
    let mut last_result: Option<String> = None;
    for (index, command) in commands.iter().enumerate() {
        let id = format!("step_{}", index + 1);
        let mut depends_on = Vec::new();
        if command.is_on_todos() {
            depends_on.extend(last_on_todos.replace(id.clone()));
        }
        let (tool, input) = call(command, last_result.as_deref())?;
        if command.uses_result() {
            depends_on.extend(last_result.clone());
        }
        if let Command::Calculate(_) = command {
            last_result = Some(id.clone());
        }
        steps.push(json!({
            "id": id,
            "tool": tool,
            "input": input,
            "depends_on": depends_on,
            "reasoning": reasoning(command),
        }));
    }
    Ok(json!({ "final_goal": prompt, "steps": steps }))
}

/// The tool that executes a command, and its input. `result` is the step with the last result.
fn call(command: &Command, result: Option<&str>) -> Result<(&'static str, Value), PlanError> {
    let template = |text: &str| match result {
        Some(step) => results::template(text, step),
        None => results::escape(&results::restore(text)),
    };
    let on_todo = |action: &str, id: &str| {
        let input = json!({ "action": action, "todo_id": template(id) });
        (todo_store::NAME, input)
    };
    Ok(match command {
        Command::Calculate(expression) => {
            if expression.chars().nth(CALCULATOR_CHARS).is_some() {
                return Err(PlanError::ExpressionTooLong);
            }
            let input = json!({ "expression": template(expression) });
            (calculator::NAME, input)
        }
        Command::Add(text) => {
            let input = json!({ "action": "add", "text": template(text) });
            (todo_store::NAME, input)
        }
        Command::List => (todo_store::NAME, json!({ "action": "list" })),
        Command::Get(id) => on_todo("get", id),
        Command::Complete(id) => on_todo("complete", id),
        Command::Delete(id) => on_todo("delete", id),
    })
}

fn reasoning(command: &Command) -> String {
    let excerpt = |text: &str| excerpt(&results::restore(text));
    match command {
        Command::Calculate(expression) => {
            format!("The prompt asks for the value of {}", excerpt(expression))
        }
        Command::Add(text) => format!("The prompt asks to add the todo \"{}\"", excerpt(text)),
        Command::List => "The prompt asks for the list of todos".to_owned(),
        Command::Get(id) => format!("The prompt asks for the todo {}", excerpt(id)),
        Command::Complete(id) => format!("The prompt asks to complete the todo {}", excerpt(id)),
        Command::Delete(id) => format!("The prompt asks to delete the todo {}", excerpt(id)),
    }
}

/// The first 60 characters of a text, for messages.
fn excerpt(text: &str) -> String {
    const CHARS: usize = 60;
    let text = text.trim();
    match text.char_indices().nth(CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests;
