//! `crane run --plan-only`: prints the plan for a prompt in a form that `crane run` reads.

use crane_actors::submit::Request;
use crane_api_types::NewRun;

use super::super::failure::Failure;
use super::super::remote::{Found, attend};
use super::super::supervised::WorkOptions;
use super::super::{request, session};
use super::Order;
use crate::live::harmless;
use crate::{output, plan_view};

pub(super) async fn print(order: Order, place: &Found, work: &WorkOptions) -> Result<u8, Failure> {
    let Order {
        prompt,
        input,
        labels,
        ..
    } = order;
    match place {
        Found::Data(data) => {
            let request = Request {
                prompt,
                input,
                labels,
                ..Request::default()
            };
            let planned = session::with_workers(data, work, async |node, _| {
                node.runtime()
                    .plan_only(&request)
                    .await
                    .map_err(|error| request::refused(error, None))
            });
            let plan = planned
                .await?
                .map_err(|reason| Failure::failed(harmless(&reason.to_string())))?;
            output::print_json(&plan_view::as_in_run(plan))?;
        }
        Found::Server(server) => {
            let run = NewRun {
                prompt,
                input,
                labels,
                ..NewRun::default()
            };
            output::print_json(&attend(async { Ok(server.client.plan_only(&run).await?) }).await?)?;
        }
    }
    Ok(0)
}
