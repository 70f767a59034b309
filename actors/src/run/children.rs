//! Sends the orders of a run to its children, and the hint of its end to its parent. The run repeats what is lost.

use crane_core::StepIndex;
use crane_core::run::{ChildOrder, ChildReport, Command};
use ractor::ActorStatus;
use tokio::time::Instant;

use super::RunState;
use crate::mail::queued::Queued;
use crate::mail::run::RunMsg;
use crate::step::services::Services;
use crate::support::background::background;

impl RunState {
    /// The actor stays until the response has come.
    pub(super) fn order_child(&mut self, step: StepIndex, order: Box<ChildOrder>) {
        self.work.open_orders += 1;
        let (services, me) = (self.services.clone(), self.me.clone());
        background(async move {
            let seq = order.order.seq;
            let report = send(&services, order)
                .await
                .unwrap_or(ChildReport::Unreached);
            me.send(RunMsg::Responded(Command::ChildReported(step, seq, report)));
        });
    }

    pub(super) fn responded(&mut self, report: Command) {
        self.work.open_orders -= 1;
        if matches!(report, Command::ChildReported(.., ChildReport::Ended(_))) {
            self.work.worked_at = Some(Instant::now());
        }
        self.queue.push_back(Queued::silent(report));
    }

    /// Saves the next reader a load. This actor must take no further turn.
    pub(super) fn park(&self) {
        // Unless it has written, an append of an earlier actor may have arrived since the run was loaded.
        if self.unsaved.has_written && self.is_saved() && self.memory.is_none() {
            let is_last = || self.shard.actor().get_status() == ActorStatus::Running;
            self.shards.parked.park(&self.run, &self.term, is_last);
        }
    }

    /// The end of the run is durable, or its wait for its parent, or its first call with `reconcile`.
    pub(super) fn notify_parent(&self) {
        if let Some(order) = self.run.parent().cloned()
            && let Some(runs) = self.services.runs()
        {
            if self.run.status().is_ended() {
                self.park();
            }
            background(async move {
                if let Err(error) = runs.notify_parent(order.parent, order.step).await {
                    tracing::debug!(run_id = %order.parent, %error, "a parent was not notified, and will ask");
                }
            });
        }
    }
}

/// `None` without a response.
async fn send(services: &Services, mut order: Box<ChildOrder>) -> Option<ChildReport> {
    if let Some(new) = &mut order.new {
        new.input = match services.payloads.whole(&new.input).await {
            Err(error) if error.is_damage() => {
                return Some(ChildReport::Refused(
                    "its stored input is missing or damaged".into(),
                ));
            }
            input => input.ok()?,
        };
    }
    let (parent, child) = (order.order.parent, order.run);
    let report = services.runs()?.order_child(order).await;
    report.inspect_err(|error| tracing::info!(run_id = %parent, %child, %error, "a child run was not reached, and will be asked again")).ok()
}
