//! Orders of operators, parents and children, carried out on this node.

use crane_core::{NodeName, RunId, RunStatus};
use serde::Serialize;

use super::{Answered, Local};
use crate::error::RouteError;
use crate::protocol::{Order, RenderedRun, Response};

impl Local {
    pub(super) async fn order(&self, run: RunId, order: &Order, node: &NodeName) -> Answered {
        match order {
            Order::Control(control, by) => {
                match self.runtime.control(run, *control, by.clone()).await {
                    Ok(run) => self.changed(run, node, false).await,
                    Err(error) => self.of_change(error),
                }
            }
            Order::TryNow(step, by) => {
                match self.runtime.try_now(run, step.clone(), by.clone()).await {
                    Ok(run) => self.changed(run, node, false).await,
                    Err(error) => self.of_change(error),
                }
            }
            Order::ToChild(order) => match self.runtime.order_child(order).await {
                Ok(report) => Ok(for_program(&report)),
                Err(error) => self.of_change(error),
            },
            Order::ToParent(step) => {
                self.runtime.notify_parent(run, step.clone());
                Ok(for_program(&()))
            }
        }
    }
}

/// A response that another run reads, and no user; only its text counts.
fn for_program(value: &impl Serialize) -> Response {
    match serde_json::to_vec(value) {
        Ok(text) => Response::Run(RenderedRun {
            text: text.into(),
            status: RunStatus::Running,
            created: false,
            needs_owner: false,
        }),
        Err(error) => Response::Refused(RouteError::internal(error)),
    }
}
