//! What a new run has beside its request: its delay, and its thread.

use crane_core::concurrency::thread::{Opening, Thread};
use crane_core::limits;
use crane_core::run::Submission;

use super::claims::parameters;
use crate::mail::submit::{Derived, Request, SubmitError};
use crate::support::error::finding;
use crate::tools::services::Services;

/// The opening of a checked request; `None` for most runs.
pub(crate) fn opening(
    services: &Services,
    request: &Request,
    submission: &Submission,
) -> Result<Option<Opening>, SubmitError> {
    let invalid = |path, problem| SubmitError::Invalid(vec![finding(path, problem)]);
    let mut opening = Opening::default();
    opening.thread = thread(services, request, submission)
        .transpose()
        .map_err(|problem| invalid("thread.key", problem))?;
    if let Some(terms) = &request.terms {
        let now = services.clock.now();
        let at = terms.at.or(terms.delay.map(|delay| now.after(delay)));
        opening.at = at.filter(|at| *at > now);
        if let Some((thread, state)) = &terms.state {
            let state = services.secrets.mask_json(state.clone(), &[]);
            let (size, most) = (state.size(), limits::THREAD_STATE_BYTES);
            if size > most {
                let problem = format!("state too large: {size} bytes, the limit is {most}");
                return Err(invalid("state", problem));
            }
            (opening.thread, opening.state) = (Some(thread.clone()), Some(state));
        }
    }
    Ok((opening.thread.is_some() || opening.at.is_some()).then_some(opening))
}

/// The thread that the run is a message for. Forks, replays and child runs join no line.
fn thread(
    services: &Services,
    request: &Request,
    submission: &Submission,
) -> Option<Result<Thread, String>> {
    let is_message = request.order.is_none()
        && matches!(
            request.derived.as_deref(),
            None | Some(Derived::Delivery { .. })
        );
    let name = submission.plan.as_ref()?.same_as_workflow()?;
    let workflow = services.tasks.workflow(name).filter(|_| is_message)?;
    let (spec, accepted) = (workflow.thread.as_ref()?, &submission.accepted);
    let input = parameters(Some(&workflow), &accepted.input);
    Some(spec.thread_of(&input, accepted.tenant.as_deref()))
}
