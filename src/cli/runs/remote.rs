//! `crane runs --server`: the same commands, for the runs of a server.

use std::cell::Cell;

use crane_api_types::{ErrorType, Run};
use crane_client::{Asker, Client, Error, RunQuery};
use crane_core::limits::PAGE_RUNS;
use crane_core::payload::is_left_out;
use crane_core::{RunId, RunStatus, StepStatus};
use serde_json::Value;

use super::super::failure::Failure;
use super::super::format::{Format, Shape, raw};
use super::super::remote::{Remote, attend};
use super::super::screen::Screen;
use super::super::watch;
use super::reference::{Reference, only};
use super::send::{Message, Sending};
use super::show::{self, Row};
use super::{Events, List, Listing, Retry, Show, require_cancellable, require_retryable, waiting};
use crate::live::Live;
use crate::output;

pub(super) async fn list(arguments: &List, client: &Client) -> Result<Listing, Failure> {
    let mut query = RunQuery {
        parent: None,
        statuses: arguments.status.clone(),
        labels: arguments.labels.clone(),
        tool: arguments.tool.clone(),
        text: arguments.text.clone(),
        paused: arguments.paused,
        unknown_outcomes: arguments.unknown_outcomes,
        waiting_for: arguments.waiting_for.clone(),
        limit: usize::from(arguments.limit),
        offset: arguments.offset,
        before: arguments.before,
        since: arguments.since,
        until: arguments.until,
        ..RunQuery::default()
    };
    attend(async {
        if let Some(parent) = &arguments.parent {
            query.parent = Some(find(client, parent).await?);
        }
        match arguments.output {
            Format::Json => {
                let page = client.runs(&query).await?;
                Ok(Listing {
                    total: page.total,
                    rows: Vec::new(),
                    json: page.runs.iter().map(raw).collect::<Result<_, _>>()?,
                    next: page.next,
                    note: None,
                })
            }
            Format::Table | Format::Ids => {
                let page = client.summaries(&query).await?;
                Ok(Listing {
                    total: page.total,
                    rows: page.runs.into_iter().map(Row::from).collect(),
                    json: Vec::new(),
                    next: page.next,
                    note: None,
                })
            }
        }
    })
    .await
}

/// The newest runs of a server, among which the beginning of an id is looked up.
const LOOKED_UP: usize = 1_000;

/// The id of the run that the user means.
pub(super) async fn find(client: &Client, reference: &Reference) -> Result<RunId, Failure> {
    let (prefix, most) = match reference {
        Reference::Id(id) => return Ok(*id),
        Reference::Last => ("", 1),
        Reference::Prefix(prefix) => (prefix.as_str(), LOOKED_UP),
    };
    let mut ids: Vec<RunId> = Vec::new();
    while ids.len() < most {
        let query = RunQuery {
            limit: PAGE_RUNS.min(most),
            offset: ids.len(),
            ..RunQuery::default()
        };
        let page = client.summaries(&query).await?;
        ids.extend(page.runs.iter().map(|run| run.run_id));
        if page.runs.len() < query.limit {
            break;
        }
    }
    match ids.as_slice() {
        [] => Err(Failure::failed("no runs found")),
        _ if ids.len() == LOOKED_UP && !ids.iter().any(|id| id.to_string().starts_with(prefix)) => {
            Err(Failure::failed(format!(
                "none of the newest {LOOKED_UP} runs starts with {prefix}; use the whole id"
            )))
        }
        _ => only(prefix, ids.into_iter()),
    }
}

async fn get(client: &Client, id: RunId) -> Result<Run, Failure> {
    client.run(id).await.map_err(watch::about(id))
}

pub(super) async fn show(arguments: &Show, remote: &Remote) -> Result<u8, Failure> {
    let client = &remote.client;
    attend(async {
        let id = find(client, &arguments.one.id).await?;
        if let Some(step) = &arguments.step {
            let mut run = with_step(client, id, step)
                .await
                .map_err(watch::about(id))?;
            if matches!(arguments.one.output, Format::Table) {
                waiting::add(&mut run, client)
                    .await
                    .map_err(watch::about(id))?;
            }
            return show::print_step(&run, step, arguments.one.output);
        }
        match arguments.one.output {
            Format::Table => {
                let mut run = client.folded(id).await.map_err(watch::about(id))?;
                waiting::add(&mut run, client)
                    .await
                    .map_err(watch::about(id))?;
                output::print(&show::run(&run))?;
                let fork = Box::pin(repeating_fork(client, &run)).await;
                watch::advise(&run, &remote.option, fork);
                Box::pin(waiting::print_hints(&run, remote)).await;
            }
            Format::Json => output::print_json(&get(client, id).await?)?,
            Format::Ids => output::print(&get(client, id).await?.run_id.to_string())?,
        }
        Ok(0)
    })
    .await
}

/// The fork that repeats the unknown calls of a run, if it exists and the request succeeds.
async fn repeating_fork(client: &Client, run: &crane_core::Run) -> Option<(RunId, RunStatus)> {
    let id = super::fork_key::default_id(run)?;
    Some((id, client.summary(id).await.ok()?.status))
}

/// The run, with the whole input and output of one step.
async fn with_step(client: &Client, id: RunId, address: &str) -> Result<crane_core::Run, Error> {
    let mut run = client.folded(id).await?;
    if let Some(state) = run
        .find(address)
        .and_then(|step| run.steps.get_mut(step.position()))
    {
        if state.input.as_ref().is_some_and(is_left_out) {
            state.input = Some(client.step_input(id, address).await?);
        }
        // That of a loop may have items that were left out.
        if state.status == StepStatus::Completed {
            state.output = Some(client.step_output(id, address).await?);
        }
    }
    Ok(run)
}

pub(super) async fn result(run: &Reference, client: &Client) -> Result<u8, Failure> {
    let run = attend(async {
        let mut run = get(client, find(client, run).await?).await?;
        if run.result.as_ref().is_some_and(is_left_out) {
            run.result = Some(client.result(run.run_id).await?);
        }
        if !run.unknown_outcomes.is_empty() {
            watch::print_unknown_calls(&Box::pin(client.folded(run.run_id)).await?, false);
        }
        Ok(run)
    })
    .await?;
    let result = match (run.result, run.status) {
        (None, RunStatus::Completed) => Some(Value::Null),
        (result, _) => result.map(|result| result.to_value()),
    };
    super::print_result(run.run_id, run.status, result, run.error.as_deref())
}

pub(super) async fn cancel(
    run: &Reference,
    format: Format,
    client: &Client,
) -> Result<u8, Failure> {
    attend(async {
        let id = find(client, run).await?;
        let before = get(client, id).await?;
        require_cancellable(id, before.status)?;
        match client.cancel(id).await {
            Ok(()) => {}
            // The run has ended meanwhile, perhaps by an earlier attempt whose response was lost.
            Err(error) if error.is(ErrorType::Conflict) => {
                let now = get(client, id).await?;
                if now.status != RunStatus::Cancelled {
                    require_cancellable(id, now.status)?;
                    return Err(error.into());
                }
            }
            Err(error) => return Err(watch::about(id)(error)),
        }
        let run = watch::remote_to_the_end(client, id, before.seq, None).await?;
        match format {
            Format::Table => {
                output::print(&format!("run {id} is {}", watch::state(&run)))?;
                Ok(0)
            }
            Format::Json => {
                output::print_json(&get(client, id).await?)?;
                Ok(0)
            }
            Format::Ids => {
                output::print(&id.to_string())?;
                Ok(0)
            }
        }
    })
    .await
}

pub(super) async fn send(sending: &Sending, client: &Client) -> Result<u8, Failure> {
    let message = &sending.message;
    attend(async {
        let id = Box::pin(super::last::at_server(client, sending)).await?;
        let load = Box::pin(async { client.folded(id).await.map_err(watch::about(id)) });
        let (to, since) = sending.receiver(load).await?;
        let asker = Asker { step: &to, since };
        let sent = match message {
            Message::Decision {
                is_approved: true,
                comment,
                input: Some(input),
            } => {
                client
                    .approve_with(id, asker, input, comment.as_deref())
                    .await
            }
            Message::Decision {
                is_approved: true,
                comment,
                ..
            } => client.approve(id, asker, comment.as_deref()).await,
            Message::Decision {
                is_approved: false,
                comment,
                ..
            } => client.reject(id, asker, comment.as_deref()).await,
            Message::Answer(data) => client.answer(id, asker, data).await,
            Message::Signal(data) => client.signal(id, &to, data, None).await,
        };
        sent.map_err(watch::about(id))?;
        match sending.output {
            Format::Table => output::print(&message.sentence(&to, id))?,
            Format::Json => output::print_json(&get(client, id).await?)?,
            Format::Ids => output::print(&id.to_string())?,
        }
        Ok(0)
    })
    .await
}

pub(super) async fn retry(arguments: &Retry, remote: &Remote) -> Result<u8, Failure> {
    let client = &remote.client;
    let accepted = Cell::new(None);
    let outcome = attend(async {
        let id = find(client, &arguments.id).await?;
        let before = get(client, id).await?;
        let fork = watch::repeat_command(id, &remote.option, &before.unknown_outcomes);
        require_retryable(id, before.status, None, fork.as_deref())?;
        let run = client.folded(id).await.map_err(watch::about(id))?;
        let options = arguments.options(&run, &remote.option)?;
        let retried = client.retry(id, before.seq, &options).await;
        retried
            .map_err(watch::about(id))
            .map_err(super::retry::refused)?;
        accepted.set(Some(id));
        if arguments.detach {
            match arguments.output {
                Shape::Text => output::print(&id.to_string())?,
                Shape::Json => output::print_json(&get(client, id).await?)?,
            }
            return Ok(None);
        }
        let screen = Screen::new(Live::of_one());
        let following = watch::remote_to_the_end(client, id, before.seq, Some(&screen));
        let run = screen.attend_server(remote, Box::pin(following)).await?;
        Ok(Some((run, before.node)))
    })
    .await;
    match outcome {
        Ok(None) => Ok(0),
        Ok(Some((run, node))) => watch::report(&run, &node, arguments.output, &remote.option),
        Err(failure) => {
            if let (Failure::Interrupted, Some(id)) = (&failure, accepted.get()) {
                remote.note_continues(id);
            }
            Err(failure)
        }
    }
}

pub(super) async fn watch(run: &Reference, shape: Shape, remote: &Remote) -> Result<u8, Failure> {
    let client = &remote.client;
    attend(async {
        let id = find(client, run).await?;
        let node = get(client, id).await?.node;
        let screen = Screen::new(Live::of_one());
        let following = Box::pin(watch::join(client, id, &screen));
        let run = screen.watch_server(remote, following).await?;
        drop(screen);
        watch::report(&run, &node, shape, &remote.option)
    })
    .await
}

pub(super) async fn events(arguments: &Events, client: &Client) -> Result<u8, Failure> {
    if arguments.follow {
        return follow(&arguments.one.id, arguments.one.output, client).await;
    }
    let events = attend(async {
        let id = find(client, &arguments.one.id).await?;
        let events = client.events_so_far(id).await;
        events.map_err(watch::about(id))
    })
    .await?;
    let events = events.iter().map(raw).collect::<Result<Vec<_>, _>>()?;
    super::print_events(&events, arguments.one.output)?;
    Ok(0)
}

/// Prints each event as it arrives, until the run has ended.
async fn follow(run: &Reference, format: Format, client: &Client) -> Result<u8, Failure> {
    let mut printer = show::EventPrinter::new(format);
    let followed = attend(async {
        let id = find(client, run).await?;
        let mut events = client.events(id);
        while let Some(event) = events.next().await.map_err(watch::about(id))? {
            printer.print(raw(&event)?.get())?;
        }
        Ok(())
    })
    .await;
    printer.finish()?;
    followed.map(|()| 0)
}
