//! `GET /chat/messages`, and the paged reading of a thread's runs (*turns*), which streams use too. The page's token
//! (its *pass*) names the thread and its workflow. The messages are built only from stored events, so they lack text
//! that is still streaming.

use axum::extract::{RawQuery, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use crane_actors::chat::{Transcript, of_kept};
use crane_actors::memory::{clients, is_large};
use crane_actors::passes::Pass;
use crane_actors::runtime::SentTurn;
use crane_core::run::view::chat::{CallState, Message, Part};
use crane_core::{Json, Run, RunId, limits};
use futures_util::future::try_join_all;
use serde_json::Value;

use super::access::Holder;
use super::{ag_ui, ai_sdk, files, refusal};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, query};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(get_messages))
}

/// The protocol whose form messages have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Format {
    AiSdk,
    AgUi,
}

/// The messages of some turns, oldest first.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) turns: Vec<(RunId, Vec<Message>)>,
    /// The `before` of the older page.
    next: Option<u64>,
}

/// Lists the messages of the latest turns, oldest first, as the client of a protocol takes them.
///
/// A text that is still being written is missing, and comes when the page resumes. Large values make a page shorter.
#[utoipa::path(
    get, path = "/chat/messages", tag = "chat", operation_id = "list_chat_messages",
    params(
        ("format" = Option<String>, Query, pattern = "^(ai-sdk|ag-ui)$", description = "`ai-sdk`, the default, or `ag-ui`"),
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 200, description = "The messages of at most this many turns; 50 by default"),
        ("before" = Option<u64>, Query, description = "For older turns: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<Object>, description = "The messages",
        headers(("x-next" = u64, description = "The `before` of the older page, if there may be one")))),
)]
async fn get_messages(
    State(api): State<Api>,
    Holder(pass): Holder,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let [format, limit, before] = query::values(query.as_deref(), ["format", "limit", "before"])?;
    let format = match format.as_deref() {
        None | Some("ai-sdk") => Format::AiSdk,
        Some("ag-ui") => Format::AgUi,
        Some(_) => return Err(ApiError::parameter("format", "must be ai-sdk or ag-ui")),
    };
    let most = limits::CHAT_PAGE_MAX;
    let limit = query::number(limit, limits::CHAT_PAGE).filter(|it| (1..=most).contains(it));
    let wrong = || ApiError::parameter("limit", format!("must be a number from 1 to {most}"));
    let limit = limit.ok_or_else(wrong)?;
    let number = |text| {
        let number = query::number(Some(text), 0).map(|number| number as u64);
        number.ok_or_else(|| ApiError::parameter("before", "must be x-next of the last response"))
    };
    let before = before.map(number).transpose()?;
    let read = async {
        let page = Page::read(&api, &pass, before, limit).await?;
        let next = page.next;
        let messages = page.encode(&api, &pass, format).await?;
        answer::json(StatusCode::OK, &messages).map(|response| (response, next))
    };
    let (mut response, next) = api.node.runtime().memory().reading(read).await?;
    if let Some(next) = next {
        let headers = response.headers_mut();
        headers.insert("x-next", HeaderValue::from(next));
    }
    Ok(response)
}

/// The latest turns of the pass's workflow below the number `before`, oldest first, and the `before` for the next older
/// page.
pub(super) async fn turns(
    api: &Api,
    pass: &Pass,
    mut before: Option<u64>,
    limit: usize,
) -> Result<(Vec<SentTurn>, Option<u64>), ApiError> {
    let (runtime, mut found, mut wanted) = (api.node.runtime(), Vec::new(), limit);
    for _ in 0..limits::CHAT_PAGE_READS {
        let read = Box::pin(runtime.sent_turns(&pass.thread, before, wanted)).await;
        let (mut turns, next) = read.map_err(refusal::of)?;
        let all = turns.len();
        turns.retain(|turn| is_shown(pass, turn));
        // If no turn of another workflow was filtered out, the page can be short only because of large values, so stop
        // reading.
        let is_enough = all > 0 && turns.len() == all;
        found.extend(turns.into_iter().rev());
        before = next;
        let values = found
            .iter()
            .flat_map(|turn: &SentTurn| turn.input.iter().chain(&turn.result));
        let is_full = values.map(Json::size).sum::<usize>() > limits::THREAD_PAGE_BYTES;
        if is_enough || is_full || before.is_none() || found.len() >= limit {
            break;
        }
        wanted = limit.max(limits::THREAD_PAGE);
    }
    if found.len() > limit {
        found.truncate(limit);
        before = found.last().map(|turn| turn.number);
    }
    found.reverse();
    Ok((found, before))
}

/// Whether a turn of the pass's thread belongs to the pass's workflow.
pub(super) fn is_shown(pass: &Pass, turn: &SentTurn) -> bool {
    let workflow = turn.workflow.as_ref();
    workflow.is_some_and(|name| name.as_str() == &*pass.workflow)
}

/// The run of a turn; `None` if it is gone. One whose events are damaged counts as gone, so that it blocks no chat.
pub(super) async fn load(api: &Api, run: RunId) -> Result<Option<Run>, ApiError> {
    match Box::pin(api.node.runtime().folded(run)).await {
        Err(error) if error.is_damage() => Ok(None),
        loaded => loaded.map_err(refusal::of),
    }
}

async fn messages_of(
    api: &Api,
    pass: &Pass,
    mut turn: SentTurn,
) -> Result<(SentTurn, Vec<Message>), ApiError> {
    let Some(run) = load(api, turn.run).await? else {
        let messages = of_kept(&turn);
        return Ok((turn, messages));
    };
    (turn.input, turn.result) = (None, None);
    Ok((turn, recorded(api, pass, &run).await?))
}

/// The messages that follow from the record of a run.
pub(super) async fn recorded(api: &Api, pass: &Pass, run: &Run) -> Result<Vec<Message>, ApiError> {
    let mut transcript = Transcript::new(api.node.runtime().clone(), pass.sight.clone());
    let updated = Box::pin(transcript.update(run)).await;
    updated.map_err(refusal::of)?;
    Ok(transcript.messages().to_vec())
}

/// About how many bytes a message has.
pub(super) fn size(message: &Message) -> usize {
    let of_part = |part: &Part| match part {
        Part::Text(text) => {
            let sources = text
                .sources
                .iter()
                .flat_map(|it| it.url.iter().chain(&it.title));
            text.id.len() + text.text.len() + sources.map(String::len).sum::<usize>()
        }
        Part::Call(call) => match &call.state {
            CallState::Done(output) => call.id.len() + call.input.size() + output.size(),
            _ => call.id.len() + call.input.size(),
        },
        _ => 0,
    };
    match message {
        Message::User(message) => message.text.len(),
        Message::Answer(answer) => answer.parts.iter().map(of_part).sum(),
        _ => 0,
    }
}

impl Page {
    /// The latest turns below `before`.
    pub(super) async fn read(
        api: &Api,
        pass: &Pass,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Self, ApiError> {
        let (found, next) = turns(api, pass, before, limit).await?;
        let (count, turns) = (found.len(), Vec::new());
        let (mut page, mut bytes, mut counted) = (Self { turns, next }, 0, 0);
        let mut older = found.into_iter().rev();
        'page: while page.turns.len() < count {
            // Many small values make a large page too.
            if is_large(bytes) {
                clients::room(bytes - std::mem::replace(&mut counted, bytes)).await;
            }
            let reads = older.by_ref().take(limits::CHAT_PAGE_LOADS);
            let reads = Vec::from_iter(reads.map(|turn| Box::pin(messages_of(api, pass, turn))));
            for (turn, messages) in try_join_all(reads).await? {
                bytes += messages.iter().map(size).sum::<usize>();
                page.turns.push((turn.run, messages));
                if bytes > limits::CHAT_PAGE_BYTES && page.turns.len() < count {
                    page.next = Some(turn.number);
                    break 'page;
                }
            }
        }
        page.turns.reverse();
        Ok(page)
    }

    /// Encodes the page's messages in the given protocol.
    pub(super) async fn encode(
        self,
        api: &Api,
        pass: &Pass,
        format: Format,
    ) -> Result<Vec<Value>, ApiError> {
        let mut all = Vec::new();
        for (_, messages) in self.turns {
            for message in &messages {
                let mut urls = Vec::new();
                if let Message::User(message) = message {
                    for file in &message.files {
                        urls.push(files::url(api, pass, file.id).await?);
                    }
                }
                match (format, message) {
                    (Format::AiSdk, Message::User(it)) => all.push(ai_sdk::encode::user(it, &urls)),
                    (Format::AiSdk, Message::Answer(it)) => all.push(ai_sdk::encode::answer(it)),
                    (Format::AgUi, Message::User(it)) => all.push(ag_ui::encode::user(it, &urls)),
                    (Format::AgUi, Message::Answer(it)) => all.extend(ag_ui::encode::answer(it)),
                    _ => {}
                }
            }
        }
        Ok(all)
    }
}
