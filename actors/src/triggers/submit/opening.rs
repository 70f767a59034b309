//! Computes a new run's `Opening`, the facts that are recorded in addition to its request: its delay, its thread, the
//! people involved, and its *lineage* (what it inherits to stay safe after the restore of a backup, which is called a
//! *rewind*).
//!
//! A request's `terms` are its rarely used options, and its `order` is the parent's instruction to a child run. A
//! thread's `line` is its id.

use crane_core::concurrency::thread::{Opening, Thread};
use crane_core::event::RequestHash;
use crane_core::limits;
use crane_core::run::{Lineage, Rewound, Submission};
use crane_store::ClusterFeature;

use super::claims::parameters;
use crate::mail::submit::{Derived, Request, SubmitError};
use crate::support::error::{ThreadRefusal, finding};
use crate::triggers::services::Services;

/// The opening of a checked request; `None` for most runs.
pub(crate) fn opening(
    services: &Services,
    request: &Request,
    submission: &Submission,
    rewound: Option<Rewound>,
    request_hash: Option<RequestHash>,
) -> Result<Option<Box<Opening>>, SubmitError> {
    let invalid = |path, problem| SubmitError::Invalid(vec![finding(path, problem)]);
    let mut opening = Opening::default();
    opening.rewound = rewound;
    opening.request_hash = request_hash;
    opening.thread = thread(services, request, submission)
        .transpose()
        .map_err(|problem| invalid("thread.key", problem))?;
    if let Some(terms) = &request.terms {
        opening.people.clone_from(&terms.people);
        opening.changed_value.clone_from(&terms.changed_value);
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
        if let Some((line, sent)) = &terms.message {
            if opening.thread.as_ref().map(Thread::line) != Some(*line) {
                return Err(ThreadRefusal::OtherThread.into());
            }
            let (size, most) = (sent.id.len(), limits::MESSAGE_ID_BYTES);
            if !(1..=most).contains(&size) {
                let problem = format!("the id of a message has 1 to {most} bytes, not {size}");
                return Err(invalid("id", problem));
            }
            if opening.at.is_some() || !submission.accepted.claims.is_empty() {
                let problem = "the message of a page cannot wait for a time or a concurrency key";
                return Err(invalid("", problem.to_owned()));
            }
            opening.sent = Some(sent.clone());
        }
    }
    let is_needed = opening.thread.is_some()
        || opening.at.is_some()
        || opening.people.is_some()
        || opening.changed_value.is_some()
        || rewound.is_some()
        || request_hash.is_some();
    Ok(is_needed.then(|| Box::new(opening)))
}

/// Adds a lineage to a request, unless a node of an earlier release could receive it. A rewound lineage needs no check,
/// since no run is rewound while such a node is in the cluster.
pub(crate) async fn hand_on(
    services: &Services,
    request: &mut Request,
    lineage: Lineage,
) -> Result<(), crane_store::Error> {
    if lineage.rewound.is_some()
        || lineage.seed.is_some() && services.store.supports(ClusterFeature::Additions).await?
    {
        request.terms.get_or_insert_default().lineage = lineage;
    }
    Ok(())
}

/// The thread for which the run is a message. Forks, replays and child runs join no thread.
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
