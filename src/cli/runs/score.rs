//! `crane runs score`: attaches a named number, such as a rating, to a run.

use clap::Args;
use crane_api_types::NewScore;
use crane_core::score::{check_name, check_value};

use super::control::{Change, change};
use super::reference::One;
use crate::cli::failure::Failure;
use crate::cli::session::Access;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    one: One,

    /// The name of the score, such as helpful; an earlier score with this name is replaced
    #[arg(value_parser = name)]
    name: String,

    /// Any number, such as 1 for a thumbs-up and 0 for a thumbs-down
    #[arg(value_parser = value, allow_negative_numbers = true)]
    value: f64,

    /// Why you give it; it is saved with your name and the time
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
}

fn name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned())
}

fn value(text: &str) -> Result<f64, String> {
    let value = text.parse().unwrap_or(f64::NAN);
    check_value(value).map(|()| value)
}

pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let Arguments {
        one,
        name,
        value,
        comment,
    } = arguments;
    let (target, score) = (one.place.find()?, NewScore { value, comment });
    let scored = change(&target, Access::Save, one.output, async |connection| {
        let id = one.id.find(&connection.client).await?;
        connection.client.score(id, &name, &score).await?;
        Ok(Change::new(
            id,
            format!("run {id} has the score {name}={value}"),
        ))
    });
    scored.await
}
