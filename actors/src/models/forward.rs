//! Forwards a request that a workflow's code sent through the model proxy to its provider. Like any other call of that
//! model, it needs a permit and a reservation in the budgets. A call is *put off* if it leaves the queue for its permit
//! early, because the wait is too long (`Sleep`) or the node ended it (`Withdrawn`).

use std::sync::Arc;
use std::time::Duration;

use crane_core::limits;
use crane_core::model::{ModelCall, ModelFailure};
use crane_core::proxy::{Forwarded, StoredAnswer};
use crane_core::run::Outcome;
use crane_core::tool::{ErrorKind, ToolError};
use tokio::time::Instant;

use super::call::{Calling, admit_and_reserve, named, report};
use super::scripted;
use crate::models::proxy::caller::own_secrets;
use crate::models::proxy::calls::ProxyWork;
use crate::models::proxy::relay::{Relayed, relay};
use crate::models::proxy::{Refusal, RefusalKind, ResponseHead};
use crate::models::services::Services;
use crate::ports::model::OnText;
use crate::support::term::ShardTerm;
use crate::tools::entry::{PutOff, Refused};

/// Waits until the model may be called, and relays the request. Returns the outcome, and the time of the request.
pub(crate) async fn forward(
    services: &Services,
    term: Option<&ShardTerm>,
    (call, work): (&ModelCall, &ProxyWork),
    how: Calling<'_>,
    on_text: OnText<'_>,
) -> (Outcome, Duration) {
    let Refused { error, put_off } =
        match admit_and_relay(services, term, (call, work), &how, on_text).await {
            Ok(ended) => return ended,
            Err(refused) => refused,
        };
    // An SDK hides the node's own refusals and resends the request. A program that falls back to another model must see
    // the failure, so it is reported as the provider's.
    let falls_back = call.has_fallback
        && error.kind == ErrorKind::Unavailable
        && put_off != Some(PutOff::Withdrawn);
    if put_off == Some(PutOff::Sleep) && !falls_back {
        // A run cannot sleep while its client's request is open, so pause here. Otherwise each quick repeat of the
        // request would be another attempt.
        let pause = error.retry_after.unwrap_or_default();
        tokio::time::sleep(pause.min(limits::PROXY_GATE_WAIT)).await;
    }
    work.response.settle(Err(match falls_back {
        true => Refusal::new(RefusalKind::Provider, &*error.message),
        false => Refusal::of_unsent(&error),
    }));
    let is_billed = false;
    (
        Outcome::Unanswered(ModelFailure { error, is_billed }),
        Duration::ZERO,
    )
}

async fn admit_and_relay(
    services: &Services,
    term: Option<&ShardTerm>,
    (call, work): (&ModelCall, &ProxyWork),
    how: &Calling<'_>,
    on_text: OnText<'_>,
) -> Result<(Outcome, Duration), Refused> {
    let (name, secrets) = (&call.model, &services.secrets);
    let entry = services.tools.model(name);
    let entry = entry.ok_or_else(|| ToolError::permanent(format!("unknown model \"{name}\"")))?;
    let settings = scripted::settings(services, &entry, None, how.origin);
    let credentials = secrets.credentials(&settings).await;
    let credentials = credentials.map_err(|error| named(name, &error))?;
    let (permit, mut reservation) =
        admit_and_reserve(services, term, &entry, call, how, work.request.timeout).await?;
    reservation.spend();
    let (counted, mut begun) = (entry.metrics.begin(), Some(Instant::now()));
    let mut first_token = || {
        if let Some(begun) = begun.take() {
            entry.metrics.first_token.record(begun.elapsed());
        }
    };
    let mut on_piece = |piece: &str| {
        first_token();
        on_text(piece);
    };
    let context = credentials.context(how.trace, services.clock.now());
    let (head, mut result) = match relay(
        services,
        &*entry.model,
        work,
        context,
        &mut on_piece,
        how.reasoning,
    )
    .await
    {
        Ok(Relayed { head, result }) => (Some(head), result),
        Err(failure) => (None, Err(failure)),
    };
    match &mut result {
        Ok(completion) => {
            first_token();
            secrets.mask_reply(&mut completion.reply);
            secrets.mask_receipt(&mut completion.receipt);
        }
        Err(failure) => failure.error = named(name, &secrets.mask_error(failure.error.clone())),
    }
    counted.end(&result, entry.price.as_ref());
    let is_personal = result.as_ref().is_err_and(|failure| {
        is_about_account(head.as_ref(), &failure.error)
            && !own_secrets(&*entry.model, &work.request.parsed.request).is_empty()
    });
    let took = report(permit, call, &result, is_personal);
    reservation.settle(Some(&result)).await;
    let outcome = match (head, result) {
        (None, Err(failure)) => {
            let is_timeout = failure.error.kind == ErrorKind::Timeout;
            services.metrics.timeouts.increment(u64::from(is_timeout));
            let broken = Refusal::new(RefusalKind::Provider, &*failure.error.message);
            work.response.settle(Err(broken));
            Outcome::Unanswered(failure)
        }
        (head, result) => {
            work.response.settle(Ok(()));
            let answer = stored(work, &head.unwrap_or_default());
            Outcome::Forwarded(Arc::new(Forwarded { answer, result }))
        }
    };
    Ok((outcome, took))
}

/// Whether the provider refuses the key or the project of a request, and may well serve others.
fn is_about_account(head: Option<&ResponseHead>, error: &ToolError) -> bool {
    matches!(error.kind, ErrorKind::RateLimited | ErrorKind::OutOfMoney)
        || head.is_some_and(|head| matches!(head.status, 401 | 403))
}

fn stored(work: &ProxyWork, head: &ResponseHead) -> StoredAnswer {
    let content_type = head.headers.iter().find(|(name, _)| name == "content-type");
    let content_type = content_type.map_or("application/json", |(_, value)| value);
    let pack = |body: &[u8]| work.request.wires.pack(head.status, content_type, body);
    work.response.with_body(pack)
}
