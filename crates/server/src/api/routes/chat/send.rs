//! Carries out a chat page's POST in either protocol: it decides approvals, answers a question, or starts or replaces a
//! *turn*, which is one run of the chat's thread. The page's *pass* is its token for that thread. A new message *passes
//! over* the open approvals that the page may decide, which means that it rejects them.
//!
//! ```text
//!   answers to approvals ────────────────────────────> their run continues
//!   a known message ──┬─ the same, or an old copy ───> nothing
//!                     └─ edited, or to regenerate ───> a turn in place of the latest one
//!   a message that was erased or has expired ────────> nothing
//!   a new message ────┬─ a question is open ─────────> it is the answer
//!                     └──────────────────────────────> a new turn, and open approvals are rejected
//! ```
//!
//! A request that is refused leaves no run, no file and no rejected approval.

use crane_actors::chat::of_kept;
use crane_actors::passes::Pass;
use crane_actors::runtime::{Irreplaceable, SentTurn, ThreadRefusal};
use crane_api_types::ErrorType;
use crane_core::approvers::Sender;
use crane_core::file::FileRef;
use crane_core::run::view::chat::{Message, UserMessage, open_question};
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Address, Json, RunId, Timestamp, ToolName, limits};
use crane_router::{ErrorKind, RouteError, View};
use serde_json::json;

use super::access::{check_valid, covered, holder_of};
use super::attachments::Attachments;
use super::posted::{Posted, PostedMessage, Target, is_message_id};
use super::{decide, history, refusal};
use crate::api::http::error::ApiError;
use crate::api::state::Api;

/// Why a message with a known id is refused.
pub(super) const OTHER_CONTENT: &str = "the chat has another message with this id; reload it, use a new id, or ask \
                                        for an edit with messageId (AI SDK) or forwardedProps.regenerate (AG-UI)";

/// Carries out what a page posted, and returns the turn that the response streams; `None` if there is none.
pub(super) async fn act(
    api: &Api,
    pass: &Pass,
    posted: Posted,
) -> Result<Option<Target>, ApiError> {
    // The thread may have been erased while a long body arrived.
    check_valid(api, &pass.thread, pass.until, &pass.marks).await?;
    decide::check(&posted.decisions)?;
    let decided = Box::pin(decide::answer(api, pass, &posted.decisions)).await?;
    let target = match (decided, posted.message) {
        (Some(run), _) => Some(Target {
            run,
            message: None,
            has_passed_over: false,
            is_outdated: false,
        }),
        (None, Some(message)) => {
            let mut sending = Sending::new(api, pass, message)?;
            let run = Box::pin(sending.deliver(posted.regenerate, posted.was_received)).await?;
            run.map(|run| Target {
                run,
                message: Some(sending.id),
                has_passed_over: sending.has_passed_over,
                is_outdated: sending.is_outdated,
            })
        }
        (None, None) => None,
    };
    Box::pin(decide::give_up(api, pass, &posted.decisions)).await?;
    Ok(target)
}

fn taken() -> ApiError {
    refusal::conflict(&ThreadRefusal::KnownMessage.to_string())
}

fn irreplaceable(why: Irreplaceable) -> ApiError {
    refusal::conflict(&ThreadRefusal::Irreplaceable(why).to_string())
}

/// The state of delivering one message to its thread. The methods for one attempt return `None` if a concurrent request
/// got there first.
struct Sending<'a> {
    api: &'a Api,
    pass: &'a Pass,
    id: String,
    text: String,
    files: Attachments,
    is_edit: bool,
    has_passed_over: bool,
    is_outdated: bool,
}

impl<'a> Sending<'a> {
    fn new(api: &'a Api, pass: &'a Pass, message: PostedMessage) -> Result<Self, ApiError> {
        let PostedMessage {
            id,
            text,
            files,
            is_edit,
        } = message;
        let most = limits::MESSAGE_ID_BYTES;
        if !is_message_id(&id) {
            let problem = format!(
                "the id of a message must have 1 to {most} bytes, and no control characters"
            );
            return Err(refusal::invalid("id", problem));
        }
        if text.trim().is_empty() && files.is_empty() {
            return Err(refusal::invalid(
                "text",
                "the message is empty; give it a text or a file",
            ));
        }
        let files = Attachments::read(files)?;
        Ok(Self {
            api,
            pass,
            id,
            text,
            files,
            is_edit,
            has_passed_over: false,
            is_outdated: false,
        })
    }

    /// Delivers the message, and returns the turn that has it; `None` if the thread received it earlier and it is gone.
    async fn deliver(
        &mut self,
        mut regenerate: bool,
        was_received: bool,
    ) -> Result<Option<RunId>, ApiError> {
        let (api, pass) = (self.api, self.pass);
        for _ in 0..limits::POSTED_TRIES {
            // Read the current turn first. If the message answers that turn's question in the meantime, one of the
            // later reads shows it.
            let holder = holder_of(api, pass).await?;
            let known = api.node.runtime().memory().reading(self.known()).await?;
            let run = match known {
                Some((turn, is_equal)) => {
                    Box::pin(self.again(&turn, is_equal, holder, regenerate)).await?
                }
                None if was_received && regenerate => {
                    return Err(irreplaceable(Irreplaceable::Gone));
                }
                None if was_received => return Ok(None),
                None => Box::pin(self.first(holder)).await?,
            };
            if run.is_some() {
                return Ok(run);
            }
            // A concurrent request already started the new answer.
            regenerate = false;
        }
        // The message's run exists, but the thread no longer lists it.
        Err(taken())
    }

    /// Looks up the turn that has a message with this id. Returns it without its values, and whether that message has
    /// the same content.
    async fn known(&mut self) -> Result<Option<(SentTurn, bool)>, ApiError> {
        let (api, pass) = (self.api, self.pass);
        let known = api.node.runtime().sent_turn(&pass.thread, &self.id).await;
        let Some(mut turn) = known.map_err(refusal::of)? else {
            return Ok(None);
        };
        if turn.workflow.as_ref().map(ToolName::as_str) != Some(&*pass.workflow) {
            return Err(taken());
        }
        let is_equal = match self.earlier(&turn).await? {
            Some(earlier) => {
                let store = api.node.runtime().files();
                self.files.recognize(&store, &earlier.files).await? && earlier.text == self.text
            }
            None => true,
        };
        (turn.input, turn.result) = (None, None);
        Ok(Some((turn, is_equal)))
    }

    /// Handles a message whose id the thread already knows: a repeat, an outdated copy, an edit or a request to
    /// regenerate.
    async fn again(
        &mut self,
        turn: &SentTurn,
        is_equal: bool,
        holder: Option<RunId>,
        regenerate: bool,
    ) -> Result<Option<RunId>, ApiError> {
        let (api, pass) = (self.api, self.pass);
        if !is_equal && !regenerate && !self.is_edit {
            let is_own = turn.message_id.as_deref() == Some(&self.id);
            if !is_own || turn.run == pass.thread.run_of_message(&self.id, None) {
                return Err(refusal::conflict(OTHER_CONTENT));
            }
            // A page that reconnects must not undo an edit that another page made.
            self.is_outdated = true;
            return Ok(Some(turn.run));
        }
        if is_equal && !regenerate {
            // The first request may have been cut off before it rejected the open approvals.
            if !turn.status.is_ended() && holder != Some(turn.run) {
                self.has_passed_over |= decide::pass_over(api, pass, turn.run).await?;
            }
            return Ok(Some(turn.run));
        }
        if !pass.regenerate {
            let detail = "this pass may not edit a message or have it answered anew; send a message with a new id, \
                          or make the pass with regenerate";
            return Err(ApiError::new(ErrorType::Forbidden, detail));
        }
        self.check(Some(turn.run))?;
        Box::pin(self.make_way(turn, holder)).await?;
        self.submit(Some(turn.run)).await
    }

    /// The message as the thread has it; `None` for the answer to a question whose run is gone.
    async fn earlier(&self, turn: &SentTurn) -> Result<Option<UserMessage>, ApiError> {
        let own = |messages: &[Message]| {
            messages.iter().find_map(|message| match message {
                Message::User(message) if message.id == self.id => Some(message.clone()),
                _ => None,
            })
        };
        if turn.message_id.as_deref() == Some(&self.id) {
            return Ok(own(&of_kept(turn)));
        }
        let Some(run) = covered(self.api, self.pass, Some(turn.run)).await? else {
            return Ok(None);
        };
        Ok(own(&history::recorded(self.api, self.pass, &run).await?))
    }

    /// Checks that a turn may be replaced, and cancels it. The thread repeats these checks at the submission, but by
    /// then the turn is already stopped.
    async fn make_way(&self, turn: &SentTurn, holder: Option<RunId>) -> Result<(), ApiError> {
        let (api, pass) = (self.api, self.pass);
        let refuse = |why| Err(irreplaceable(why));
        let Some(run) = covered(api, pass, Some(turn.run)).await? else {
            return refuse(Irreplaceable::Gone);
        };
        if run.joined().is_some() || !run.sent_answers().is_empty() {
            return refuse(Irreplaceable::Shared);
        }
        let latest = Box::pin(api.node.runtime().sent_turns(&pass.thread, None, 1)).await;
        let (latest, _) = latest.map_err(refusal::of)?;
        if latest.into_iter().any(|latest| latest.run != run.id) {
            return refuse(Irreplaceable::NotLatest);
        }
        if holder.is_some_and(|holder| holder != run.id) {
            return refuse(Irreplaceable::Busy);
        }
        if run.has_begun_at_most_once() {
            return refuse(Irreplaceable::AtMostOnce);
        }
        if run.status().is_ended() {
            return Ok(());
        }
        let router = api.node.router();
        match router.cancel(run.id, Some(pass.name())).await {
            Err(error) if error.kind != ErrorKind::Conflict => return Err(refusal::of(error)),
            Ok(_) | Err(_) => {}
        }
        let wait = api.wait(api.config.request_timeout / 2);
        let ended = Box::pin(router.wait_for(run.id, wait, View::Outcome)).await;
        ended.map_err(refusal::of)?;
        let summary = api
            .node
            .runtime()
            .summary(run.id)
            .await
            .map_err(refusal::of)?;
        if summary.is_some_and(|summary| !summary.status.is_ended()) {
            let detail = "the answer is still being stopped; send the same request again";
            return Err(ApiError::new(ErrorType::Unavailable, detail));
        }
        Ok(())
    }

    /// Handles a message that is new to the thread: it answers the open question, or else starts a turn.
    async fn first(&mut self, holder: Option<RunId>) -> Result<Option<RunId>, ApiError> {
        if let Some(run) = covered(self.api, self.pass, holder).await? {
            if run.has_sent(&self.id) {
                return Ok(Some(run.id));
            }
            if let Some(question) = open_question(&run) {
                return Box::pin(self.answer(run.id, question)).await;
            }
        }
        self.check(None)?;
        let run = self.submit(None).await?;
        // If there was no current turn before, one that started since has no approval that the user could have seen.
        if let Some((run, _)) = run.zip(holder) {
            self.has_passed_over |= decide::pass_over(self.api, self.pass, run).await?;
        }
        Ok(run)
    }

    async fn answer(
        &self,
        run: RunId,
        (step, since): (Address, Timestamp),
    ) -> Result<Option<RunId>, ApiError> {
        let (api, pass) = (self.api, self.pass);
        if !self.files.is_empty() {
            let problem =
                "this message answers a question, which takes only text; send the files afterwards";
            return Err(refusal::invalid("files", problem));
        }
        let signal = Signal {
            to: SignalTo::Question(step, since),
            data: Json::from_value(&json!(self.text)),
            by: Some(pass.name()),
            key: None,
            kind: SignalKind::Data,
            sender: Sender {
                message: Some(pass.sent(&self.id, None)),
                ..Sender::default()
            },
        };
        match api.node.router().signal(run, signal).await {
            Ok(_) => Ok(Some(run)),
            Err(error) if decide::is_over(&error) => Ok(None),
            Err(error) if error.kind == ErrorKind::Invalid => {
                let problem = "this message answers a question, which does not take such an answer; write another";
                Err(refusal::invalid("text", problem))
            }
            Err(error) => Err(refusal::of(error)),
        }
    }

    fn request(&self, replaces: Option<RunId>, files: &[FileRef]) -> crane_actors::submit::Request {
        let files = files.iter().map(FileRef::to_value).collect();
        self.pass
            .request(self.pass.sent(&self.id, replaces), &self.text, files)
    }

    /// Makes all checks of a new turn that do not depend on the thread's other turns.
    fn check(&self, replaces: Option<RunId>) -> Result<(), ApiError> {
        self.api.admit()?;
        let (runtime, files) = (self.api.node.runtime(), self.files.drafts()?);
        if !files.is_empty() && !runtime.takes_files(self.pass) {
            let problem = "this chat takes no files, since its workflow has no parameter \"files\"; send only text";
            return Err(refusal::invalid("files", problem));
        }
        // The submission repeats these checks, so they are needed here only before files are stored or a turn is
        // cancelled.
        if files.is_empty() && replaces.is_none() {
            return Ok(());
        }
        match runtime.findings(&self.request(replaces, &files)).as_slice() {
            [] => Ok(()),
            findings => Err(refusal::of(RouteError::invalid(findings))),
        }
    }

    /// Stores the files, and creates the turn.
    async fn submit(&self, replaces: Option<RunId>) -> Result<Option<RunId>, ApiError> {
        let (router, store) = (self.api.node.router(), self.api.node.runtime().files());
        let mut stored = Vec::new();
        let submitted = async {
            let tenant = self.pass.thread.tenant.as_deref();
            let files = self.files.store(&store, tenant, &mut stored).await?;
            let accepted =
                router.route_submit_as(self.request(replaces, &files), None, View::Outcome);
            match accepted.await {
                Ok(accepted) => Ok(accepted.created.then_some(accepted.id)),
                Err(error) if has_lost_race(&error) => Ok(None),
                Err(error) => Err(refusal::of_submission(error)),
            }
        };
        let submitted = Box::pin(submitted).await;
        let is_unused = match &submitted {
            Ok(run) => run.is_none(),
            // After a server error the run may still be created, so the files stay. A sweep removes them if it is not.
            Err(error) => error.error_type.status() < 500,
        };
        if is_unused && let Err(error) = Box::pin(store.discard(&stored)).await {
            tracing::debug!(%error, "the files of a refused message stay until a sweep");
        }
        submitted
    }
}

/// Whether a submission was refused because another request with the same message id came first.
fn has_lost_race(error: &RouteError) -> bool {
    let has = |detail| error.details.get(detail).is_some();
    error.kind == ErrorKind::Conflict && (has("run_id") || has("is_known"))
}
