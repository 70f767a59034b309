//! A person's order to run the undos of an ended run. A call in doubt is first looked up once more, in the run and in its
//! children, so that nothing is refunded that was never paid.
//!
//! | the look-up | the call's undo |
//! |---|---|
//! | finds a result | runs, with that result |
//! | shows that the call had no effect | is skipped |
//! | fails, or finds nothing | is withheld and counts as failed, unless the person wants it anyway |

use std::sync::Arc;

use bytes::Bytes;
use crane_actors::runtime::UndoOrder;
use crane_core::run::{LateFinding, Precondition, Repetition};
use crane_core::{Address, Round, RunCommand, RunId, StepIndex, limits};
use futures_util::{StreamExt as _, stream};
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use super::Router;
use crate::error::{ErrorKind, RouteError};
use crate::protocol::Request;

/// How a person wants the undos of a run to be run.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct UndoRequest {
    /// Whether to refuse the whole request if it would repeat or withhold an undo because of a doubt.
    pub is_guarded: bool,
    /// Whether to undo a call that is still in doubt after its look-up.
    pub anyway: bool,
}

/// A call in doubt whose undo is owed.
struct Doubted {
    run: RunId,
    step: StepIndex,
    address: Address,
    /// What its look-up has come to; `None` if the call is no longer in doubt.
    finding: Option<LateFinding>,
}

impl Router {
    /// Repeats the undos of an ended run that have failed, or starts those that it has kept back. Returns the run.
    ///
    /// # Errors
    /// As [`Router::command`]; a conflict if the request is guarded, and a call or an undo is in doubt.
    #[doc(hidden)]
    pub async fn undo(
        &self,
        id: RunId,
        request: UndoRequest,
        by: Option<Arc<str>>,
    ) -> Result<Bytes, RouteError> {
        if request.is_guarded {
            self.guard_undos(id).await?;
        }
        let Some((round, calls)) = self.calls_to_look_up(id).await? else {
            return self.command(id, RunCommand::Undo, by).await;
        };
        let until = Instant::now() + limits::REQUESTED_LOOK_UP_WAIT + limits::HELD_SWEEP;
        let looks = stream::iter(calls).map(|call| Box::pin(self.look_up(call, until)));
        let calls: Vec<_> = looks.buffered(limits::PARALLEL_LOOK_UPS).collect().await;
        if request.is_guarded && !request.anyway {
            refuse_unsettled(id, &calls)?;
        }
        for call in calls {
            let order = match call.finding {
                None => continue,
                Some(LateFinding::Found(_)) => UndoOrder::AsFound,
                Some(LateFinding::Problem(_)) if request.anyway => UndoOrder::Anyway,
                Some(LateFinding::Problem(_)) => UndoOrder::Withhold,
            };
            let prepared = (self.runtime).prepare_undo((call.run, call.step), order, by.clone());
            Box::pin(prepared).await?;
        }
        // A settlement may have let the undos go on by themselves meanwhile.
        let undo = Request::CommandIf(Precondition::EndedIn(round), RunCommand::Undo, by);
        match self.change(id, undo).await {
            Err(error) if error.kind == ErrorKind::Conflict => {
                self.change(id, Request::load()).await
            }
            changed => changed,
        }
    }

    /// The round of an ended run, and the calls in doubt that it or its children would undo; `None` if there are none, or
    /// some node could not record what their look-ups find.
    async fn calls_to_look_up(
        &self,
        id: RunId,
    ) -> Result<Option<(Round, Vec<Doubted>)>, RouteError> {
        let (mut round, mut calls, mut unread) = (None, Vec::new(), vec![id]);
        while let Some(id) = unread.pop() {
            let run = Box::pin(self.runtime.load_with_late_results(id)).await?;
            let Some(run) = run.filter(|run| run.status().is_ended()) else {
                continue;
            };
            // An order to a completed run is for its own clean-ups, and does not reach its children.
            let reaches_children = round.is_some() || run.status().is_reopenable();
            round.get_or_insert(run.round);
            let steps = run.calls_to_look_up_before_undo().into_iter();
            calls.extend(steps.filter_map(|step| {
                Some(Doubted {
                    run: id,
                    step,
                    address: run.address(step)?,
                    finding: None,
                })
            }));
            if reaches_children {
                let children = run.repeated_children(Repetition::Undo).into_iter();
                unread.extend(children.map(|(_, child, _)| child));
            }
        }
        if calls.is_empty() || !self.runtime.settles_ended_calls().await? {
            return Ok(None);
        }
        Ok(round.map(|round| (round, calls)))
    }

    /// Has the owner of a call look it up, and reads what that has come to.
    async fn look_up(&self, mut call: Doubted, until: Instant) -> Doubted {
        let look = self.try_now(call.run, call.address.clone(), None);
        let looked = timeout_at(until, Box::pin(look)).await;
        let read = Box::pin(self.runtime.load_with_late_results(call.run)).await;
        let problem = |text: &str| Some(LateFinding::Problem(text.into()));
        call.finding = match (read, looked) {
            (Ok(Some(run)), _) if !run.has_ended_in_doubt(call.step) => None,
            (Ok(Some(run)), Ok(Ok(_))) => (run.last_finding(call.step).cloned())
                .or_else(|| problem("the look-up has found nothing")),
            (_, Ok(Err(error))) => problem(&format!("the look-up has failed: {}", error.message)),
            _ => problem("the look-up has not answered"),
        };
        call
    }
}

/// Refuses a guarded request if a look-up has left a call in doubt.
fn refuse_unsettled(id: RunId, calls: &[Doubted]) -> Result<(), RouteError> {
    let unsettled = Vec::from_iter(calls.iter().filter_map(|call| match &call.finding {
        Some(LateFinding::Problem(problem)) => Some((call, problem)),
        Some(LateFinding::Found(_)) | None => None,
    }));
    let Some((first, problem)) = unsettled.first() else {
        return Ok(());
    };
    let mut subject = first.address.to_string();
    if first.run != id {
        subject += &format!(" of the child run {}", first.run);
    }
    let message = format!(
        "the call {subject} is still in doubt ({problem}), so nothing was undone; settle it, or set \"anyway\" to undo it all the same"
    );
    let listed = (unsettled.iter()).map(
        |(call, problem)| json!({ "run_id": call.run, "step": call.address, "problem": problem }),
    );
    let details = json!({ "calls_in_doubt": Vec::from_iter(listed) });
    Err(RouteError::new(ErrorKind::Conflict, message).with(details))
}
