//! Decides which runs of a thread (*turns*) a chat response streams, and in which order. That list is the response's
//! `Plan`, which has nothing to do with the plan of a run. A *snapshot* replaces all of the page's messages, and only
//! some protocols have one. A turn that has *joined* another one handed its message over, and gets no answer of its
//! own.

use std::collections::VecDeque;

use crane_actors::passes::Pass;
use crane_actors::runtime::SentTurn;
use crane_core::run::view::chat::{Message, Status};
use crane_core::{RunId, limits};

use crate::api::http::error::ApiError;
use crate::api::routes::chat::difference::Baseline;
use crate::api::routes::chat::encoder::Reach;
use crate::api::routes::chat::posted::Target;
use crate::api::routes::chat::{access, history};
use crate::api::state::Api;

/// The turns that a response streams, and what the page already has.
#[derive(Debug, Default)]
pub(in crate::api::routes::chat) struct Plan {
    /// The turns, in their order.
    pub(in crate::api::routes::chat) turns: VecDeque<Wanted>,
    /// What the page has of the first answer, if that is known.
    pub(in crate::api::routes::chat) baseline: Option<Baseline>,
    /// Whether the page answered approvals. The responses to messages that were queued behind those approvals have
    /// already ended, so this response has to stream the answers to these messages.
    pub(in crate::api::routes::chat) has_decided: bool,
    /// Whether the message made an earlier answer on the page continue, which the page can get only by resuming.
    pub(in crate::api::routes::chat) lacks_earlier: bool,
}

/// A turn that a response is to follow.
#[derive(Clone, Debug)]
pub(in crate::api::routes::chat) struct Wanted {
    pub(super) run: RunId,
    /// Its number in the thread, if that is known.
    pub(super) number: Option<u64>,
    /// The answer with which the response begins.
    pub(in crate::api::routes::chat) answer: Which,
}

/// One of the answers of a turn.
#[derive(Clone, Debug)]
pub(in crate::api::routes::chat) enum Which {
    First,
    Last,
    /// The answer after this message of the user, or the last answer if the turn does not show that message.
    After(String),
    /// The one with this id.
    Named(String),
}

impl From<Target> for Wanted {
    fn from(target: Target) -> Self {
        Self {
            run: target.run,
            number: None,
            answer: target.message.map_or(Which::Last, Which::After),
        }
    }
}

impl Wanted {
    pub(super) fn new(run: RunId, answer: Which) -> Self {
        Self {
            run,
            number: None,
            answer,
        }
    }

    fn of(turn: &SentTurn, answer: Which) -> Self {
        Self {
            run: turn.run,
            number: Some(turn.number),
            answer,
        }
    }
}

impl Plan {
    /// Adds those of `turns` that are unfinished. They are the turns that a snapshot shows after the current one.
    pub(super) fn add_unfinished(&mut self, turns: &[(RunId, Vec<Message>)]) {
        let is_finished = |message: &Message| matches!(message, Message::Answer(it) if it.status.is_at_rest() && it.status != Status::Asking);
        let latest = turns.len().saturating_sub(limits::CHAT_RESUMED_TURNS);
        for (run, messages) in &turns[latest..] {
            let is_planned = self.turns.iter().any(|turn| turn.run == *run);
            if !is_planned && !messages.last().is_some_and(is_finished) {
                self.turns.push_back(Wanted::new(*run, Which::First));
            }
        }
    }
}

/// The plan for a page that reconnects: the thread's current turn or else its latest, and the turns queued after it.
/// Without snapshots it also has the turns that the current one waited for, since the page may have missed their ends.
pub(in crate::api::routes::chat) async fn resume(
    api: &Api,
    pass: &Pass,
    reach: Reach,
) -> Result<Plan, ApiError> {
    let most = limits::CHAT_RESUMED_TURNS;
    let (mut turns, older) = history::turns(api, pass, None, 2 * most + 1).await?;
    let (answer, earlier) = match reach {
        Reach::Snapshots(_) => (Which::Last, 0),
        Reach::Answer | Reach::Answers => (Which::First, most),
    };
    let latest = turns.last().map(|turn| turn.joined.unwrap_or(turn.run));
    turns.retain(|turn| turn.joined.is_none());
    let open = turns.iter().position(|turn| !turn.status.is_ended());
    let current = open.or_else(|| turns.iter().position(|turn| Some(turn.run) == latest));
    let mut plan = Plan::default();
    let Some(current) = current else {
        let turn = latest.map(|run| Wanted::new(run, answer));
        plan.turns.extend(turn);
        return Ok(plan);
    };
    // With this many open turns, the current turn may be older than all that were read.
    if open == Some(0) && older.is_some() {
        let holder = access::holder_of(api, pass).await?;
        let holder = holder.filter(|holder| turns.iter().all(|turn| turn.run != *holder));
        plan.turns
            .extend(holder.map(|run| Wanted::new(run, answer.clone())));
    }
    let created_at = turns[current].created_at;
    let was_open = |turn: &&SentTurn| turn.completed_at.is_some_and(|at| at > created_at);
    let before = &turns[current.saturating_sub(earlier)..current];
    let all = before.iter().filter(was_open).chain(&turns[current..]);
    plan.turns
        .extend(all.map(|turn| Wanted::of(turn, answer.clone())));
    Ok(plan)
}

/// The turns of chat messages that were queued behind `run`, and that get answers of their own.
pub(super) async fn behind(api: &Api, pass: &Pass, run: RunId) -> Result<Vec<Wanted>, ApiError> {
    let (turns, _) = history::turns(api, pass, None, limits::CHAT_RESUMED_TURNS + 1).await?;
    let mut turns = turns.iter().skip_while(|turn| turn.run != run);
    let ended_at = turns.next().and_then(|turn| turn.completed_at);
    let has_waited = |turn: &&SentTurn| {
        let is_own = turn.message_id.is_some() && turn.joined.is_none();
        is_own && ended_at.is_none_or(|at| turn.created_at < at)
    };
    let waited = turns.filter(has_waited);
    Ok(waited.map(|turn| Wanted::of(turn, Which::First)).collect())
}
