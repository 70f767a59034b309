//! `crane models`: lists the language models, asks one outside of any run, and resets its breaker.

mod checks;

use std::time::Duration;

use clap::{Args, Subcommand};
use crane_api_types::{LanguageModel, ModelPrice, ModelPrompt, ModelTrial, PricedModel};
use crane_client::Client;
use crane_core::money::Usd;

use super::failure::{FAILED, Failure};
use super::format::{Format, Shape, print_lines};
use super::session::Access;
use super::target::Place;
use super::tools::reset::{self, ResetEffect};
use crate::model_view;
use crate::output::{self, Table};

/// List and try language models
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:\n  crane models\n  crane models try fast\n  crane models try fast --all\n  \
    crane models try fast --prompt 'What is a crane?' --server http://127.0.0.1:8080"
)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    list: List,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the models with their breakers, pauses and waiting calls (the default)
    List(List),
    /// Ask a model once, to check its URL, name and key
    Try {
        #[command(flatten)]
        model: One,

        /// What to ask; by default a short greeting
        #[arg(long, value_name = "TEXT")]
        prompt: Option<String>,

        /// Check all that workflows and agents need, for a few cents that are announced first: text, a stream, a
        /// schema, parallel tools, changed instructions, a shortened history and the reported usage. Exits with 1
        /// unless all pass
        #[arg(long, conflicts_with = "prompt")]
        all: bool,
    },
    /// Close a model's breaker and end its pause after a 429, so that calls go through again
    Reset(One),
}

#[derive(Debug, Args)]
struct List {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
struct One {
    /// The model, as in the configuration
    #[arg(value_name = "NAME")]
    name: String,

    /// How to print the outcome
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// Executes one of the commands.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    match arguments.command.unwrap_or(Command::List(arguments.list)) {
        Command::List(arguments) => list(arguments).await,
        Command::Try { model, all, .. } if all => checks::run(model).await,
        Command::Try { model, prompt, .. } => try_model(model, ModelPrompt { prompt }).await,
        Command::Reset(model) => reset(model).await,
    }
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let target = arguments.place.find()?;
    let (models, option) = (
        target.call(Access::Inspect, Client::priced_models).await?,
        target.option(),
    );
    match arguments.output {
        Format::Json => output::print_json(&models)?,
        Format::Table if models.is_empty() => output::note(model_view::NO_MODELS),
        Format::Table => {
            output::print(&table(&models))?;
            for hint in models
                .iter()
                .filter_map(|one| pause_hint(&one.model, &option))
            {
                output::note(&hint);
            }
        }
        Format::Ids => print_lines(models.into_iter().map(|one| one.model.name))?,
    }
    Ok(0)
}

/// The cause of a model's pause and how to end it, if it has one.
pub(super) fn pause_hint(model: &LanguageModel, option: &str) -> Option<String> {
    let (subject, name) = (format!("model {}", model.name), model.name.as_str());
    Some(reset::pause_hint(
        &subject,
        model.paused_until?,
        ("models", name),
        option,
    ))
}

/// The rates of input and output, and those of each tier.
fn prices(priced: &PricedModel) -> Option<String> {
    let rates = |price: &ModelPrice| format!("{}/{}", dollars(price.input), dollars(price.output));
    let base = rates(priced.model.price.as_ref()?);
    Some(priced.price_tiers.iter().fold(base, |text, tier| {
        format!("{text}, {} above {} tokens", rates(&tier.price), tier.above)
    }))
}

fn table(models: &[PricedModel]) -> String {
    let mut table = Table::new([
        "NAME",
        "BREAKER",
        "PAUSED UNTIL",
        "WAITING",
        "WIRE",
        "MODEL",
        "PRICE IN/OUT",
        "URL",
    ]);
    for priced in models {
        let (model, price) = (&priced.model, prices(priced));
        table.row([
            model.name.clone() + if model.default { " (default)" } else { "" },
            model.breaker.state.as_str().to_owned(),
            model.paused_until.map(output::seconds).unwrap_or_default(),
            model.waiting.to_string(),
            model.wire.clone(),
            model.model.clone(),
            price.unwrap_or_else(|| "-".to_owned()),
            model.url.clone(),
        ]);
    }
    table.remove_if_empty("PAUSED UNTIL");
    let failing = models
        .iter()
        .map(|priced| &priced.model)
        .filter(|model| model.breaker.failures_in_a_row > 0);
    let errors = failing.filter_map(|model| model.last_error.as_ref());
    errors.fold(table.render(), |text, error| {
        format!("{text}\n{} {}", error.at, error.message)
    })
}

async fn try_model(one: One, prompt: ModelPrompt) -> Result<u8, Failure> {
    let (name, target) = (&one.name, one.place.find()?);
    // Use a node in memory, so that an open breaker in the data directory cannot hide that a changed configuration
    // works.
    let tried = target.call(Access::Memory, async |client| {
        let trial = client.try_model(name, &prompt).await?;
        // The pause of a node in memory ends with this command.
        let models = match trial.success || target.is_local() {
            true => Vec::new(),
            false => client.models().await.unwrap_or_default(),
        };
        let model = models.iter().find(|model| model.name == *name);
        Ok((
            trial,
            model.and_then(|model| pause_hint(model, &target.option())),
        ))
    });
    let (trial, hint) = tried.await?;
    match (one.output, &trial.error) {
        (Shape::Json, _) => output::print_json(&trial)?,
        (Shape::Text, Some(error)) => {
            output::note(&format!("error: {error}"));
            if let Some(hint) = hint {
                output::note(&hint);
            }
        }
        (Shape::Text, None) => {
            output::print(trial.text.as_deref().unwrap_or_default())?;
            output::note(&summary(name, &trial));
        }
    }
    Ok(if trial.success { 0 } else { FAILED })
}

fn summary(name: &str, trial: &ModelTrial) -> String {
    let took = Duration::try_from_secs_f64(trial.duration_ms / 1e3).unwrap_or_default();
    let mut facts = vec![format!("{name} answered in {}", output::duration(took))];
    facts.push(match &trial.usage {
        Some(usage) => format!("{} tokens in, {} out", usage.input, usage.output),
        None => "usage not reported".to_owned(),
    });
    facts.extend(trial.cost_usd.map(dollars));
    facts.extend(
        trial
            .stop
            .iter()
            .filter(|stop| *stop != "end")
            .map(|stop| format!("stopped by {stop}")),
    );
    facts.join(", ")
}

fn dollars(amount: f64) -> String {
    Usd::from_dollars(amount).unwrap_or_default().to_string()
}

async fn reset(one: One) -> Result<u8, Failure> {
    let (name, target) = (&one.name, one.place.find()?);
    let reset =
        async |client: &Client| Ok((client.models().await?, client.reset_model(name).await?));
    let (before, model) = target.call(Access::Inspect, reset).await?;
    match one.output {
        Shape::Json => output::print_json(&model)?,
        Shape::Text => ResetEffect::on_model(name, &before).print(name, &target)?,
    }
    Ok(0)
}
