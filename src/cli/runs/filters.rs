//! The options by which commands select runs: one for each filter that [`RunSelection`] declares.

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Args, Command, Error, FromArgMatches};
use crane_api_types::{FilterKind, FilterScope, RunFilter, RunSelection};
use crane_client::{Client, RunQuery};

use super::reference::Reference;
use crate::cli::failure::Failure;

/// The id of `--workflow`, which is another name of the filter `plan`.
const WORKFLOW: &str = "workflow";

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Filters {
    given: RunSelection,
    /// The filters that name a run, which may have to be looked up.
    runs: Vec<(&'static str, Reference)>,
}

impl Filters {
    /// The id of the group of all these options.
    pub(crate) const GROUP: &str = "Filters";

    /// Whether this is the id of an option that [`RunSelection`] declares.
    pub(crate) fn is_declared(id: &str) -> bool {
        offered().any(|filter| filter.name == id)
    }

    /// The query with these filters, and without a page.
    pub(crate) async fn query(&self, client: &Client) -> Result<RunQuery, Failure> {
        let mut query = RunQuery {
            selection: self.given.clone(),
            ..RunQuery::default()
        };
        for (name, run) in &self.runs {
            let id = run.find(client).await?.to_string();
            query.selection.add(name, &id).map_err(Failure::usage)?;
        }
        Ok(query)
    }
}

fn offered() -> impl Iterator<Item = &'static RunFilter> {
    RunSelection::filters(FilterScope::Stored)
}

fn option(filter: &'static RunFilter) -> Arg {
    // clap needs `'static` names. Leaking is fine, since a process builds its command once.
    let long: &str = filter.name.replace('_', "-").leak();
    let option = Arg::new(filter.name).long(long).help(filter.description);
    let (value_name, action) = match filter.kind {
        FilterKind::Flag => return option.action(ArgAction::SetTrue),
        FilterKind::Run => {
            return option
                .value_name("ID")
                .value_parser(str::parse::<Reference>);
        }
        FilterKind::Status => ("STATUS", ArgAction::Append),
        FilterKind::Wait => ("KIND", ArgAction::Append),
        FilterKind::Label => ("NAME=VALUE", ArgAction::Append),
        FilterKind::Score => ("CONDITION", ArgAction::Append),
        FilterKind::Time => ("TIME", ArgAction::Set),
        FilterKind::Name => ("NAME", ArgAction::Set),
        _ => ("STRING", ArgAction::Set),
    };
    let check = move |text: &str| {
        let mut alone = RunSelection::default();
        match alone.add(filter.name, text) {
            Err(problem) => Err(format!("it {problem}")),
            // An empty shell variable must not select all runs.
            Ok(()) if alone == RunSelection::default() => Err("it must not be empty".to_owned()),
            Ok(()) => Ok(text.to_owned()),
        }
    };
    let option = option.value_name(value_name).action(action);
    option.value_parser(check)
}

impl Args for Filters {
    fn augment_args(command: Command) -> Command {
        let group = ArgGroup::new(Self::GROUP).multiple(true);
        let group = group
            .args(offered().map(|filter| filter.name))
            .arg(WORKFLOW);
        let workflow = offered()
            .filter(|filter| filter.name == "plan")
            .map(|plan| {
                let option = option(plan).id(WORKFLOW).long(WORKFLOW);
                option
                    .help("Only runs of this workflow")
                    .conflicts_with(plan.name)
            });
        command
            .args(workflow)
            .args(offered().map(option))
            .group(group)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Filters {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut filters = Self::default();
        // Statuses come last and together, so that `held` is refused beside another status or a wait in any order.
        let mut ordered = Vec::from_iter(offered());
        ordered.sort_by_key(|filter| matches!(filter.kind, FilterKind::Status));
        for &RunFilter { name, kind, .. } in ordered {
            let mut add = |text: &str| filters.given.add(name, text);
            let added = match kind {
                FilterKind::Flag if matches.get_flag(name) => add("true"),
                FilterKind::Flag => continue,
                FilterKind::Run => {
                    let run = matches.get_one::<Reference>(name);
                    filters.runs.extend(run.map(|run| (name, run.clone())));
                    continue;
                }
                FilterKind::Status => match matches.get_many::<String>(name) {
                    Some(texts) => add(&Vec::from_iter(texts.cloned()).join(",")),
                    None => continue,
                },
                _ if name == "plan" && matches.contains_id(WORKFLOW) => matches
                    .get_one::<String>(WORKFLOW)
                    .map_or(Ok(()), |text| add(text)),
                _ => (matches.get_many::<String>(name).into_iter().flatten())
                    .try_for_each(|text| add(text)),
            };
            let invalid = |problem| format!("the filter {name} {problem}");
            added.map_err(|problem| Error::raw(ErrorKind::ValueValidation, invalid(problem)))?;
        }
        Ok(filters)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|filters| *self = filters)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(line: &str) -> Result<Filters, Error> {
        let command = Filters::augment_args(Command::new("list")).no_binary_name(true);
        Filters::from_arg_matches(&command.try_get_matches_from(line.split(' '))?)
    }

    #[test]
    fn options_become_the_filters_of_the_api() {
        let line = "--retrying --unknown-outcomes --status failed,running --status pending --label a=b,c --parent last";
        let filters = parse(line).unwrap();
        let given = json!({
            "status": ["failed", "running", "pending"], "label": ["a=b,c"], "retrying": true, "unknown_outcomes": true,
        });
        assert_eq!(json!(filters.given), given);
        assert_eq!(filters.runs, [("parent", Reference::Last)]);
    }

    #[test]
    fn a_wrong_or_empty_value_is_refused() {
        for (line, words) in [
            ("--status=done", "it must be one of"),
            ("--status=", "it must not be empty"),
            ("--waiting-for=,", "it must not be empty"),
            ("--workflow=a --plan=b", "cannot be used with"),
            ("--label=team", "NAME=VALUE"),
            ("--since=today", "2026-01-31T08:00:00Z"),
            ("--tool=a --tool=b", "multiple times"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(words), "{line}: {error}");
        }
    }
}
