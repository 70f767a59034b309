//! `crane runs messages`: the conversation of a step.

use clap::Args;
use crane_api_types::Message;

use super::reference::Reference;
use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::target::Place;
use crate::live::harmless;
use crate::output::{self, COLORS};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// The step, such as `solve` or `ticket.3.solve`
    #[arg(value_name = "STEP")]
    step: String,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

pub(super) async fn print(arguments: Arguments) -> Result<u8, Failure> {
    let (target, step) = (arguments.place.find()?, &arguments.step);
    let read = arguments
        .id
        .read(&target, async |client, id| client.messages(id, step).await);
    let messages = read.await?;
    match arguments.output {
        Shape::Json => output::print_json(&messages)?,
        Shape::Text if messages.is_empty() => output::note("no messages yet"),
        Shape::Text => output::print(&messages.iter().map(text).collect::<Vec<_>>().join("\n"))?,
    }
    Ok(0)
}

/// The content is indented, so that it cannot pose as another message.
fn text(message: &Message) -> String {
    let head = match (&message.call_id, message.error) {
        (Some(call), Some(true)) => COLORS.bad(format!("error of {call}")),
        (Some(call), _) => COLORS.bold(format!("result of {call}")),
        (None, _) => COLORS.bold(&message.role),
    };
    let calls = message
        .calls
        .iter()
        .map(|call| format!("{}: {} {}", call.id, call.name, call.arguments));
    let content: Vec<String> = message.text.iter().cloned().chain(calls).collect();
    format!(
        "{head}\n  {}",
        harmless(content.join("\n").trim()).replace('\n', "\n  ")
    )
}
