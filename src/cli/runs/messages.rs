//! `crane runs messages`: the conversation of a step.

use clap::Args;
use crane_api_types::Message;

use super::reference::Reference;
use super::{local, remote};
use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::remote::{Found, Place, attend};
use crate::cli::{session, watch};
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
    let Arguments {
        id,
        step,
        output,
        place,
    } = arguments;
    let messages: Vec<Message> = match place.find()? {
        Found::Data(data) => {
            let found = session::with_existing(&data, async |node| {
                let found = node
                    .router()
                    .conversation(local::find(node, &id).await?, step)
                    .await;
                found.map_err(|error| Failure::failed(error.message))
            });
            serde_json::from_value(found.await?.into_json()).map_err(std::io::Error::from)?
        }
        Found::Server(server) => {
            attend(async {
                let id = remote::find(&server.client, &id).await?;
                server
                    .client
                    .messages(id, &step)
                    .await
                    .map_err(watch::about(id))
            })
            .await?
        }
    };
    match output {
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
