//! Checks the input of `crane plans run NAME` when the name is a workflow. A node checks a workflow's parameters only
//! if the request has the field `workflow`. This command must send `plan_name` instead, since that field is part of the
//! request that an idempotency key identifies. So the check is made in a separate request.

use crane_api_types::{ErrorType, NewRun};
use crane_client::{Client, Error};

use crate::output;

/// Fails if `plan_name` names a workflow that refuses the input. Every other problem is left to the submission.
pub(super) async fn check(
    client: &Client,
    request: &NewRun,
    key: Option<&str>,
) -> Result<(), Error> {
    let Some(name) = &request.plan_name else {
        return Ok(());
    };
    // A stored plan takes precedence over a workflow of the same name.
    if !client
        .plan(name)
        .await
        .is_err_and(|error| error.is(ErrorType::NotFound))
    {
        return Ok(());
    }
    let named = NewRun {
        plan_name: None,
        workflow: Some(name.clone()),
        ..request.clone()
    };
    let Some(error) = client
        .plan_only_json(&named)
        .await
        .err()
        .filter(is_about_input)
    else {
        return Ok(());
    };
    if request.delay.is_some() || request.at.is_some() {
        output::note(&format!(
            "warning: the run fails unless code that accepts its input is deployed before it starts: {error}"
        ));
        return Ok(());
    }
    // If a run has the key, the node reports that conflict first, and the command is to follow that run.
    if key.is_some()
        && !client
            .submit(&named, key)
            .await
            .is_err_and(|error| is_about_input(&error))
    {
        return Ok(());
    }
    Err(error)
}

fn is_about_input(error: &Error) -> bool {
    matches!(error, Error::Refused(refusal) if refusal.findings.iter().any(|found| found.path.starts_with("input")))
}
