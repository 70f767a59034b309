//! `crane run --server`: submits the run to a server and follows its event stream.
//!
//! Without `--key` the request has a random Idempotency-Key, so that it can be sent again when the response was lost,
//! unless the server cannot accept keys at the moment. Ctrl-C stops following, not the run.

use std::cell::OnceCell;

use crane_api_types::{NewRun, Run};
use crane_client::Client;
use crane_core::Seq;

use super::super::failure::Failure;
use super::super::format::Shape;
use super::super::remote::{Remote, attend};
use super::super::screen::Screen;
use super::super::{request, watch};
use super::{Order, note_repeat};
use crate::live::Live;
use crate::output;
use crate::plan_file::Document;

/// Submits the run and follows it to its end; with `detach` it prints the id instead.
pub(super) async fn start(
    order: Order,
    remote: &Remote,
    detach: bool,
    shape: Shape,
    is_verbose: bool,
) -> Result<u8, Failure> {
    let Order {
        prompt,
        plan,
        plan_name,
        input,
        labels,
        key,
    } = order;
    let message = NewRun {
        prompt,
        plan: plan.as_ref().map(|document| document.value.clone()),
        plan_name,
        input,
        labels,
    };
    let accepted = OnceCell::new();
    let outcome = attend(async {
        let client = &remote.client;
        let (run, exists) = submit(client, &message, key.as_deref(), plan.as_ref()).await?;
        let (id, node) = (run.run_id, run.node.clone());
        let _ = accepted.set(id);
        // With a random key, the earlier request was this command's own.
        let is_repeat = exists && key.is_some();
        if is_repeat {
            note_repeat(id, run.status);
        }
        if detach {
            return detached(&run, shape);
        }
        let screen = Screen::new(Live::of_one().verbose(is_verbose));
        let following = Box::pin(async {
            match is_repeat {
                true => Box::pin(watch::join(client, id, &screen)).await,
                false => watch::remote_to_the_end(client, id, Seq(0), Some(&screen)).await,
            }
        });
        let run = screen.attend_server(remote, following).await?;
        drop(screen);
        watch::report(&run, &node, shape, &remote.option)
    })
    .await;
    match (&outcome, accepted.get()) {
        (Err(Failure::Interrupted), Some(id)) => remote.note_continues(*id),
        (Err(Failure::Interrupted), None) => output::note(&format!(
            "interrupted before the server responded; to see whether it accepted the run: \
             crane runs list{}",
            remote.option
        )),
        _ => {}
    }
    outcome
}

async fn submit(
    client: &Client,
    message: &NewRun,
    key: Option<&str>,
    plan: Option<&Document>,
) -> Result<(Run, bool), Failure> {
    let submitted = client.submit_or_find(message, key).await;
    submitted.map_err(|error| match plan {
        Some(document) => request::refused_by_server(error, document),
        None => error.into(),
    })
}

fn detached(run: &Run, shape: Shape) -> Result<u8, Failure> {
    match shape {
        Shape::Text => output::print(&run.run_id.to_string())?,
        Shape::Json => output::print_json(run)?,
    }
    Ok(0)
}
