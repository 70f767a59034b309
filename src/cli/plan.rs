//! `crane plan`: checks and draws a plan. A data directory or a server is needed only for the stored plans and
//! declared tools that it uses.

mod declared;
mod warnings;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use crane_core::Plan;
use crane_core::plan::{PlanResolver, graph, with_plans};
use serde_json::json;

use super::blocking::block_on;
use super::failure::{Failure, USAGE};
use super::format::Shape;
use super::supervised::WorkOptions;
use super::target::Place;
use super::{plans, request};
use crate::config::Config;
use crate::output::{self, counted};
use crate::plan_file::Document;

/// Check and draw plans
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Check a plan and list all errors, or hints and warnings if it is valid
    Check(Check),
    /// Draw a plan
    Graph(Graph),
}

#[derive(Debug, Args)]
pub(super) struct Check {
    /// Plan file, YAML or JSON (`-` for standard input)
    #[arg(value_name = "PLAN")]
    plan: PathBuf,

    /// How to print the errors
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    work: WorkOptions,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Graph {
    /// Plan file, YAML or JSON (`-` for standard input)
    #[arg(value_name = "PLAN")]
    plan: PathBuf,

    /// Language of the drawing
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t)]
    format: Drawing,

    #[command(flatten)]
    work: WorkOptions,

    #[command(flatten)]
    place: Place,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Drawing {
    /// For terminals: layers of steps, each with the steps it depends on
    #[default]
    Text,
    /// For Markdown
    Mermaid,
    /// For Graphviz
    Dot,
}

/// Executes one of the commands.
pub(super) fn run(command: &Command) -> Result<u8, Failure> {
    match command {
        Command::Check(arguments) => check(arguments),
        Command::Graph(arguments) => draw(arguments),
    }
}

/// Reads a plan with the stored plans that it uses.
fn read(path: &Path, place: &Place, config: &Config) -> Result<Document, Failure> {
    let mut document = request::read_document(path, &config.limits)?;
    if PlanResolver::new(&document.value).wanted().is_none() {
        return Ok(document);
    }
    match block_on(plans::used(&document.value, &place.find()?))? {
        Ok(used) => {
            document.value = with_plans(document.value, used);
            Ok(document)
        }
        Err(problem) => Err(Failure::usage(format!("{}: {problem}", document.file))),
    }
}

fn check(arguments: &Check) -> Result<u8, Failure> {
    let config = arguments.place.config()?;
    let document = read(&arguments.plan, &arguments.place, &config)?;
    let declared = declared::tools(&document, &arguments.work, &arguments.place, &config)?;
    let specs = declared.iter().map(|tool| tool.spec());
    let once: Vec<_> = specs
        .filter(|spec| !spec.idempotent)
        .map(|spec| spec.name)
        .collect();
    let catalog = request::catalog(&config, declared.clone())?;
    let has_tool_limit = |model: &str| {
        let configured = config.models.models.get(model);
        configured.is_some_and(|(_, provider)| provider.wire == crane_models::Wire::OpenAi)
    };
    let warn = |plan: &Plan| {
        let mut all = warnings::of(plan, &document.value, &once);
        all.extend(plan.model_warnings(&catalog, &has_tool_limit));
        for warning in document.locate(&all) {
            output::note(&format!("warning: {}", warning.line_of(&document.file)));
        }
    };
    let has_server = || {
        arguments
            .place
            .find()
            .is_ok_and(|target| !target.is_local())
    };
    match arguments.output {
        Shape::Text => {
            let checked = request::checked_plan(&document, &config, declared);
            let plan = checked.map_err(|failure| request::with_tool_hint(failure, has_server()))?;
            let (file, steps) = (&document.file, counted(plan.root.steps.len(), "step"));
            output::print(&format!("{file} is valid, {steps}"))?;
            for hint in document.locate(&plan.hints()) {
                output::note(&format!("hint: {}", hint.line_of(file)));
            }
            warn(&plan);
            Ok(0)
        }
        Shape::Json => {
            let (steps, findings, hints) = match request::check_plan(&document, &config, declared)?
            {
                Ok(plan) => {
                    warn(&plan);
                    let hints = document.locate(&plan.hints());
                    (Some(plan.root.steps.len()), Vec::new(), hints)
                }
                Err(findings) => (None, findings, Vec::new()),
            };
            output::print_json(&json!({
                "valid": findings.is_empty(),
                "steps": steps,
                "errors": findings,
                "hints": hints,
            }))?;
            if findings
                .iter()
                .any(|finding| request::is_unknown(&finding.message))
            {
                output::note(request::tool_hint(has_server()));
            }
            Ok(if findings.is_empty() { 0 } else { USAGE })
        }
    }
}

fn draw(arguments: &Graph) -> Result<u8, Failure> {
    let config = arguments.place.config()?;
    let document = read(&arguments.plan, &arguments.place, &config)?;
    let declared = declared::tools(&document, &arguments.work, &arguments.place, &config)?;
    let plan = request::checked_plan(&document, &config, declared)?;
    match arguments.format {
        Drawing::Text => output::print(&graph::text(&plan))?,
        Drawing::Mermaid => output::print_data(&graph::mermaid(&plan))?,
        Drawing::Dot => output::print_data(&graph::dot(&plan))?,
    }
    Ok(0)
}
