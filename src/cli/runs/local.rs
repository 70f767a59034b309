//! `crane runs` on a data directory, with a node in this process that resumes no run on its own.

use std::cell::Cell;

use crane_actors::runtime::ChangeError;
use crane_core::plan::Finding;
use crane_core::run::view::{Lineage, Search, ValueBudget, event_views, run_view, run_view_as};
use crane_core::{Record, Run, RunId, RunStatus};
use crane_router::RouteError;
use crane_router::render;
use crane_store::{Filter, Page, codec};

use super::super::door::user;
use super::super::failure::Failure;
use super::super::format::{Format, Shape, raw};
use super::super::place::Data;
use super::super::screen::Screen;
use super::super::{request, session, watch};
use super::reference::{Reference, only};
use super::send::Sending;
use super::show::{self, Row};
use super::{Events, List, Listing, Retry, Show, require_retryable};
use crate::config::LOCAL_NAME;
use crate::live::Live;
use crate::node::Node;
use crate::output;

pub(super) async fn list(arguments: &List, data: &Data) -> Result<Listing, Failure> {
    let mut filter = Filter {
        statuses: arguments.status.clone(),
        labels: arguments.labels.clone(),
        since: arguments.since,
        until: arguments.until,
        waits: Vec::new(),
        lineage: Lineage::TopLevel,
        ..Filter::default()
    };
    let mut page = Page::new(arguments.offset, usize::from(arguments.limit));
    let (total, next, unfinished, runs) = session::with_existing(data, async |node: &Node| {
        if let Some(parent) = &arguments.parent {
            filter.lineage = Lineage::ChildrenOf(find(node, parent).await?);
        }
        if let Some(id) = arguments.before {
            let run = node.runtime().summary(id).await?;
            let run = run.ok_or_else(|| watch::not_found(id))?;
            page.before = Some((run.created_at, id));
        }
        let (listing, next) = Box::pin(search(node, arguments, filter, page)).await?;
        let mut runs = Vec::with_capacity(listing.runs.len());
        for (id, summary) in &listing.runs {
            match node.runtime().load(*id).await {
                Ok(Some(run)) => runs.push((run.status(), run)),
                // The run was removed in between because its retention ended.
                Ok(None) => {}
                // A damaged run must not hide the others.
                Err(error) if error.is_damage() => {
                    tracing::error!(run_id = %id, %error, "a listed run cannot be read");
                    let run = render::unread(*id, &summary.into());
                    runs.push((summary.status, run));
                }
                Err(error) => return Err(error.into()),
            }
        }
        if matches!(arguments.output, Format::Json) {
            let values = runs
                .iter_mut()
                .flat_map(|(_, run)| run.shown_values())
                .collect();
            node.runtime()
                .payloads()
                .show(values, &mut ValueBudget::default())
                .await?;
        }
        Ok((
            listing.total,
            next,
            node.runtime().unfinished_at_start(),
            runs,
        ))
    })
    .await?;
    let is_listed = runs.iter().any(|(status, _)| !status.is_ended());
    let rows = runs.iter().map(|(status, run)| Row::of(run, *status));
    let json = runs
        .iter()
        .map(|(status, run)| raw(&run_view_as(run, *status, LOCAL_NAME)));
    Ok(Listing {
        total,
        rows: rows.collect(),
        json: json.collect::<Result<_, _>>()?,
        next,
        note: is_listed.then(|| not_executed(unfinished, &data.option())),
    })
}

/// The page of the runs that match, and where a search continues that has not read all runs.
async fn search(
    node: &Node,
    arguments: &List,
    filter: Filter,
    page: Page,
) -> Result<(crane_store::Listing, Option<RunId>), Failure> {
    let search = Search {
        tool: arguments.tool.clone().filter(|tool| !tool.is_empty()),
        text: arguments.text.clone().filter(|text| !text.is_empty()),
        paused: arguments.paused.then_some(true),
        unknown_outcomes: arguments.unknown_outcomes.then_some(true),
        waiting_for: arguments.waiting_for.clone(),
        ..Search::default()
    };
    if search == Search::default() {
        return Ok((node.runtime().list(filter, page).await?, None));
    }
    let found = node.router().search(filter, &search, page).await;
    let (found, next) = found.map_err(|error| Failure::failed(error.to_string()))?;
    let mut runs = Vec::with_capacity(found.runs.len());
    for run in &found.runs {
        let summary = node.runtime().summary(run.id).await?;
        runs.extend(summary.map(|summary| (run.id, summary)));
    }
    let total = found.total;
    Ok((crane_store::Listing { total, runs }, next))
}

/// Why listed runs make no progress: no process works on the data directory.
fn not_executed(count: usize, option: &str) -> String {
    let (runs, them) = match count {
        1 => ("1 unfinished run is".to_owned(), "it"),
        count => (format!("{count} unfinished runs are"), "them"),
    };
    format!("{runs} not being executed; to continue {them}: crane run --resume{option}")
}

/// Ids read from the store's list at a time.
const PAGE: usize = 1_000;

/// The id of the run that the user means.
pub(in super::super) async fn find(node: &Node, reference: &Reference) -> Result<RunId, Failure> {
    let prefix = match reference {
        Reference::Id(id) => return Ok(*id),
        Reference::Last => {
            let newest = Page {
                offset: 0,
                limit: 1,
                before: None,
            };
            let listing = node
                .runtime()
                .list(
                    Filter {
                        lineage: Lineage::TopLevel,
                        ..Filter::default()
                    },
                    newest,
                )
                .await?;
            let last = listing.runs.first().map(|(id, _)| *id);
            return last.ok_or_else(|| Failure::failed("no runs found"));
        }
        Reference::Prefix(prefix) => prefix,
    };
    let mut ids = Vec::new();
    loop {
        let page = Page {
            offset: ids.len(),
            limit: PAGE,
            before: None,
        };
        let listing = node.runtime().list(Filter::default(), page).await?;
        ids.extend(listing.runs.iter().map(|(id, _)| *id));
        if listing.runs.len() < PAGE {
            return only(prefix, ids.into_iter());
        }
    }
}

pub(super) async fn load(data: &Data, run: &Reference) -> Result<Run, Failure> {
    session::with_existing(data, async |node: &Node| {
        let run = loaded(node, find(node, run).await?).await?;
        watch::with_values(node, run).await
    })
    .await
}

pub(super) async fn loaded(node: &Node, id: RunId) -> Result<Run, Failure> {
    let run = node.runtime().load(id).await?;
    run.ok_or_else(|| watch::not_found(id))
}

/// The fork that repeats the unknown calls of a run, if it exists and can be read.
async fn repeating_fork(node: &Node, run: &Run) -> Option<(RunId, RunStatus)> {
    let id = super::fork_key::default_id(run)?;
    Some((id, node.runtime().summary(id).await.ok()??.status))
}

pub(super) async fn show(arguments: &Show, data: &Data) -> Result<u8, Failure> {
    let Some(address) = &arguments.step else {
        let (run, fork) = Box::pin(session::with_existing(data, async |node: &Node| {
            let run = loaded(node, find(node, &arguments.one.id).await?).await?;
            let fork = Box::pin(repeating_fork(node, &run)).await;
            Ok((watch::with_values(node, run).await?, fork))
        }))
        .await?;
        let code = print_run(&run, arguments.one.output)?;
        if matches!(arguments.one.output, Format::Table) {
            watch::advise(&run, &data.option(), fork);
            if run.is_queued() {
                output::note(&super::waiting::how_to_find_holder(&data.option()));
            }
        }
        return Ok(code);
    };
    let run = session::with_existing(data, async |node: &Node| {
        let mut run = loaded(node, find(node, &arguments.one.id).await?).await?;
        let step = run.find(address);
        for value in run.shown_values_of(step.as_slice()) {
            *value = node.runtime().payloads().whole(value).await?;
        }
        Ok(run)
    })
    .await?;
    show::print_step(&run, address, arguments.one.output)
}

fn print_run(run: &Run, format: Format) -> Result<u8, Failure> {
    match format {
        Format::Table => output::print(&show::run(run))?,
        Format::Json => output::print_json(&run_view(run, LOCAL_NAME))?,
        Format::Ids => output::print(&run.id.to_string())?,
    }
    Ok(0)
}

pub(super) async fn events(arguments: &Events, data: &Data) -> Result<u8, Failure> {
    let (run, records) = session::with_existing(data, async |node: &Node| {
        stored_events(node, find(node, &arguments.one.id).await?).await
    })
    .await?;
    let views: Result<Vec<_>, _> = event_views(&run, &records).map(|view| raw(&view)).collect();
    super::print_events(&views?, arguments.one.output)?;
    if arguments.follow && !run.status().is_ended() {
        let (id, option) = (run.id, data.option());
        output::note(&format!(
            "the run is {} and no process executes it, so there will be no new events; to resume \
             it: crane run --resume {id}{option}",
            run.status().as_str()
        ));
    }
    Ok(0)
}

async fn stored_events(node: &Node, id: RunId) -> Result<(Run, Vec<Record>), Failure> {
    let image = node.store().load(id).await?;
    let run = node.runtime().load(id).await?;
    let (image, run) = image.zip(run).ok_or_else(|| watch::not_found(id))?;
    let mut records = codec::decode(&image.events)?;
    let values = records
        .iter_mut()
        .filter_map(|record| record.event.value_mut())
        .collect();
    node.runtime()
        .payloads()
        .show(values, &mut ValueBudget::default())
        .await?;
    Ok((run, records))
}

pub(super) fn refused(error: ChangeError) -> Failure {
    match error {
        ChangeError::NotFound(id) => watch::not_found(id),
        ChangeError::Read(error) => error.into(),
        ChangeError::Invalid(findings) => {
            Failure::Usage(request::errors(findings.iter().map(Finding::to_string)))
        }
        other @ (ChangeError::Rejected(_)
        | ChangeError::Occupied(_)
        | ChangeError::TooMany { .. }
        | ChangeError::Lost(_)
        | ChangeError::Elsewhere(_)
        | ChangeError::NotOwner(_)) => Failure::failed(other.to_string()),
    }
}

pub(super) async fn send(sending: &Sending, data: &Data) -> Result<u8, Failure> {
    let message = &sending.message;
    let (run, to) = session::to_save(data, async |node: &Node| {
        let id = Box::pin(super::last::in_data(node, sending)).await?;
        let (to, since) = sending.receiver(Box::pin(loaded(node, id))).await?;
        let sent = node.runtime().signal(id, message.signal(&to, since)).await;
        let run = sent.map_err(|error| match error {
            // In the words of a server.
            ChangeError::Rejected(rejected) => Failure::failed(RouteError::from(rejected).message),
            error => refused(error),
        })?;
        Ok((watch::with_values(node, run).await?, to))
    })
    .await?;
    match sending.output {
        Format::Table => output::print(&message.sentence(&to, run.id))?,
        format @ (Format::Json | Format::Ids) => return print_run(&run, format),
    }
    if matches!(run.status(), RunStatus::Pending | RunStatus::Running) {
        let (id, option) = (run.id, data.option());
        output::note(&format!(
            "to continue the run: crane run --resume {id}{option}"
        ));
    }
    Ok(0)
}

pub(super) async fn retry(arguments: &Retry, data: &Data) -> Result<u8, Failure> {
    if arguments.detach {
        return Err(Failure::usage(
            "--detach requires --server URL (or CRANE_SERVER)",
        ));
    }
    let option = data.option() + &arguments.work.option();
    let retried = Cell::new(None);
    session::require_existing(data)?;
    let run = session::with_workers(data, &arguments.work, async |node, _| {
        let id = find(node, &arguments.id).await?;
        let before = loaded(node, id).await?;
        let fork = watch::repeat_command(id, &option, &watch::unknown_steps(&before));
        // Checked before the command is sent, since the command wakes the run, and an unfinished
        // run would start its steps.
        require_retryable(id, before.status(), Some(&option), fork.as_deref())?;
        let options = arguments.options(&before, &option)?;
        let screen = Screen::new(Live::of_one());
        retried.set(Some(id));
        let retried = node.runtime().retry_by(id, options, user()).await;
        retried.map_err(refused).map_err(super::retry::refused)?;
        let following = watch::to_the_end(node, id, before.seq, &screen);
        Box::pin(screen.attend(node, data, following)).await
    })
    .await;
    match run {
        Ok(run) => watch::report(&run, LOCAL_NAME, arguments.output, &option),
        Err(failure) => {
            if let (Failure::Interrupted, Some(id)) = (&failure, retried.get()) {
                output::note(&format!("to resume: crane run --resume {id}{option}"));
            }
            Err(failure)
        }
    }
}

pub(super) async fn watch(run: &Reference, shape: Shape, data: &Data) -> Result<u8, Failure> {
    let (run, option) = (load(data, run).await?, data.option());
    Live::of_one().joins(&run);
    match run.status().is_ended() {
        true => watch::report(&run, LOCAL_NAME, shape, &option),
        false => Err(Failure::failed(format!(
            "no process executes the run; to resume it: crane run --resume {}{option}",
            run.id
        ))),
    }
}

pub(super) async fn result(run: &Reference, data: &Data) -> Result<u8, Failure> {
    let run = load(data, run).await?;
    watch::print_unknown_calls(&run, false);
    let result = run.result.as_ref().map(crane_core::Json::to_value);
    super::print_result(run.id, run.status(), result, run.error.as_deref())
}
