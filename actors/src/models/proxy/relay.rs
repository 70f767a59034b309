//! Sends one request of the model proxy to its provider, and copies the response, as it arrives, into the buffer from
//! which clients (its *readers*) get it.

use std::time::Duration;

use crane_core::model::{Completion, ModelFailure};
use crane_core::tool::{ErrorKind, ToolError};

use super::caller::own_secrets;
use super::calls::ProxyWork;
use super::hiding::PieceFilter;
use super::live::ResponseHead;
use crate::models::reasoning::ReasoningWriter;
use crate::models::services::Services;
use crate::ports::model::{Model, ModelContext, OnText};
use crate::ports::secrets::Secrets;
use crate::ports::wires::{Piece, ProxyResponse};

/// A response that has arrived completely.
#[derive(Debug)]
pub(crate) struct Relayed {
    pub(crate) head: ResponseHead,
    /// The response, interpreted as a completion or a failure.
    pub(crate) result: Result<Completion, ModelFailure>,
}

/// Relays a request within its timeout. The node's secrets are masked only in what readers get, and not in the returned
/// result. Credentials that the client forwarded are masked in both, since no later code knows them.
///
/// # Errors
/// Why there is no whole response.
pub(crate) async fn relay(
    services: &Services,
    model: &dyn Model,
    work: &ProxyWork,
    context: ModelContext<'_>,
    on_text: OnText<'_>,
    reasoning: Option<&ReasoningWriter>,
) -> Result<Relayed, ModelFailure> {
    let _counted = services.proxy.relays.clone();
    let own = own_secrets(model, &work.request.parsed.request);
    let Some(secrets) = services.secrets.including(own) else {
        let copied = copy(
            services,
            &services.secrets,
            model,
            work,
            context,
            on_text,
            reasoning,
        );
        return within(work.request.timeout, copied).await;
    };
    let mut filter = secrets.text_filter();
    let mut on_piece = |piece: &str| match filter.push(piece) {
        text if text.is_empty() => {}
        text => on_text(&text),
    };
    let copied = copy(
        services,
        &secrets,
        model,
        work,
        context,
        &mut on_piece,
        reasoning,
    );
    let mut relayed = Box::pin(within(work.request.timeout, copied)).await;
    match relayed.as_mut().map(|relayed| &mut relayed.result) {
        Ok(Ok(completion)) => {
            if !filter.rest().is_empty() {
                on_text(filter.rest());
            }
            secrets.mask_reply(&mut completion.reply);
            secrets.mask_receipt(&mut completion.receipt);
        }
        Ok(Err(failure)) | Err(failure) => {
            failure.error = secrets.mask_error(failure.error.clone())
        }
    }
    relayed
}

async fn within(
    timeout: Duration,
    copied: impl Future<Output = Result<Relayed, ModelFailure>>,
) -> Result<Relayed, ModelFailure> {
    let copied = tokio::time::timeout(timeout, copied).await;
    copied.unwrap_or_else(|_| Err(too_slow(timeout)))
}

async fn copy(
    services: &Services,
    secrets: &Secrets,
    model: &dyn Model,
    work: &ProxyWork,
    context: ModelContext<'_>,
    on_text: OnText<'_>,
    reasoning: Option<&ReasoningWriter>,
) -> Result<Relayed, ModelFailure> {
    let mut response = model
        .forward(&work.request.parsed, work.limit, context)
        .await?;
    let headers = response.headers().into_iter();
    let head = ResponseHead {
        status: response.status(),
        headers: headers
            .map(|(name, value)| (name, secrets.mask_text(value)))
            .collect(),
    };
    work.response.begin(head.clone());
    let show = |pieces: Vec<Piece>| {
        for piece in pieces {
            work.response
                .push(&piece.bytes, piece.is_last, &services.memory);
        }
    };
    let mut filter = PieceFilter::new(secrets);
    let mut reasoning = reasoning.map(|writer| (writer, secrets.text_filter()));
    let mut tell_reasoning = |response: &mut dyn ProxyResponse| {
        if let Some((writer, filter)) = &mut reasoning {
            writer.push(&filter.push(response.new_reasoning()));
        }
    };
    tell_reasoning(&mut *response);
    while let Some(mut piece) = response.next().await? {
        tell_reasoning(&mut *response);
        let text = std::mem::take(&mut piece.text);
        let fragments = response.fragments(&piece);
        show(filter.push(piece, fragments));
        if !text.is_empty() {
            on_text(&text);
        }
    }
    let result = response.finish();
    show(filter.finish(result.is_ok()));
    Ok(Relayed { head, result })
}

fn too_slow(timeout: Duration) -> ModelFailure {
    let message = format!(
        "no complete answer within {timeout:?}; if the model needs longer, raise its timeout"
    );
    ModelFailure {
        error: ToolError::new(ErrorKind::Timeout, message),
        is_billed: true,
    }
}
