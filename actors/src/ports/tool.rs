//! The trait that every tool implements, and what a call is given.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crane_core::delta::Channel;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::trace::TraceContext;
use crane_core::{Address, Attempt, Json, Round, RunId, Seq, StepIndex, Timestamp, limits};
use crane_store::{Fence, RunStore};
use futures_util::future::BoxFuture;
use serde_json::Value;

use crate::ports::courier::Courier;
use crate::ports::links;
use crate::ports::secrets::GivenSecret;
pub use crate::ports::texts::TextWriter;
use crate::ports::texts::Texts;
use crate::support::hub::{Hub, StepProgress};
use crate::support::memory::Hold;

/// Something that steps can call.
///
/// A call may be dropped at any await (timeout, cancellation) and may be repeated with the same
/// idempotency key after a crash. A panic fails the attempt and nothing else.
pub trait Tool: Send + Sync + 'static {
    /// What the tool declares; read once, when a node gets the tool.
    fn spec(&self) -> ToolSpec;

    /// The service outside this node that a call with this input reaches, such as
    /// `https://api.example.com`. Each has a breaker, permits and a rate of its own, so that one that is
    /// down or slow stops no call to another. `None` where all calls reach the same.
    fn endpoint(&self, _input: &Value) -> Option<String> {
        None
    }

    /// Carries out one call. `input` has passed the tool's schema.
    fn call(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>>;

    /// A tool whose outputs may be large returns itself here, and a node then calls that in place of [`Tool::call`].
    fn downloader(&self) -> Option<&dyn Downloader> {
        None
    }

    /// The tool named `http` returns itself here, to post the messages of subscriptions.
    fn courier(&self) -> Option<&dyn Courier> {
        None
    }
}

/// A tool whose outputs may be large, and which therefore reserves room in the node's [memory](crate::support::memory)
/// budget.
pub trait Downloader: Send + Sync {
    /// As [`Tool::call`]. Before it reads a large value, it adds what that needs to `hold`; waiting for that is not part
    /// of the call's timeout.
    fn download(
        &self,
        input: Value,
        context: CallContext,
        hold: Hold,
    ) -> BoxFuture<'static, Result<Downloaded, ToolError>>;
}

/// What a [`Downloader`] returns.
#[derive(Clone, Debug, PartialEq)]
pub enum Downloaded {
    /// What [`Tool::call`] would.
    Parsed(Outcome),
    /// An output that is too large to be parsed, and what the call has used up.
    Text(Json, Usage),
}

impl From<Downloaded> for Outcome {
    fn from(downloaded: Downloaded) -> Self {
        match downloaded {
            Downloaded::Parsed(outcome) => outcome,
            Downloaded::Text(output, usage) => Self::Done {
                output: output.to_value(),
                usage,
            },
        }
    }
}

/// What a call has used up; counted for each tool (`crane_tool_usage_total`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes sent to a service.
    pub request_bytes: u64,
    /// Bytes received from it.
    pub response_bytes: u64,
}

/// How a call ended that did not fail.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The tool has done its work.
    Done {
        /// What it returns.
        output: Value,
        /// What it has used up.
        usage: Usage,
    },
    /// The work continues outside this node, which waits for [`Runtime::report`] without an actor, also
    /// when it restarts. Without a report within the timeout of the step the attempt fails. Only for
    /// calls with an [`Origin`]: nobody can report on a dry run.
    ///
    /// [`Runtime::report`]: crate::Runtime::report
    Later,
}

impl From<Value> for Outcome {
    fn from(output: Value) -> Self {
        Self::Done {
            output,
            usage: Usage::default(),
        }
    }
}

/// On whose behalf a call is made.
#[derive(Clone)]
pub struct CallContext {
    /// The run, step, round and attempt; `None` for a dry run of the tool.
    pub origin: Option<Origin>,
    /// The tenant of the run. A tool that keeps data keeps that of each tenant apart.
    pub tenant: crane_core::tenant::Tenant,
    /// The node's store, for tools whose data must be as durable as a run.
    pub store: Arc<dyn RunStore>,
    /// The right to write on behalf of the run, where its shard may get another owner.
    pub fence: Option<Fence>,
    /// When the call starts.
    pub now: Timestamp,
    /// The span of the call, to pass on as `traceparent`, if the run has a trace.
    pub trace: Option<TraceContext>,
    /// Where progress goes.
    pub followers: Followers,
    /// The secrets in the input.
    pub secrets: Vec<GivenSecret>,
}

/// The clients that follow a run while a tool works for it. By default there are none.
#[derive(Clone, Debug, Default)]
pub struct Followers(Option<(Arc<Audience>, Seq)>);

/// The clients that follow one run, and the channels through which they get its progress and text.
pub(crate) struct Audience {
    hub: Arc<Hub<StepProgress>>,
    texts: Arc<Texts>,
    /// Whether the run has begun a text. Other runs do not look for one.
    has_texts: AtomicBool,
    /// The run's last event that is durable.
    pub(crate) durable: AtomicU64,
}

impl Audience {
    pub(crate) fn new(hub: &Arc<Hub<StepProgress>>, texts: &Arc<Texts>, durable: Seq) -> Arc<Self> {
        Arc::new(Self {
            hub: hub.clone(),
            texts: texts.clone(),
            has_texts: AtomicBool::new(false),
            durable: AtomicU64::new(durable.0),
        })
    }
}

impl Followers {
    /// The followers of an attempt. They see its output only once the run is durable up to the event `start`.
    pub(crate) fn behind(audience: &Arc<Audience>, start: Seq) -> Self {
        Self(Some((audience.clone(), start)))
    }

    /// Shows the end of the text of a tool that has succeeded, if it has written one.
    pub(crate) fn complete_text(&self, run: RunId, step: StepIndex) {
        if let Some((audience, start)) = &self.0
            && audience.has_texts.load(Ordering::Relaxed)
            && let Some(text) = audience
                .texts
                .find(run, step, Channel::Text, *start..=*start)
        {
            audience.texts.complete(&text);
        }
    }

    /// Begins the text of an attempt, which has one at most.
    pub(crate) fn text(&self, origin: &Origin) -> TextWriter {
        self.writer(origin, Channel::Text)
    }

    /// Begins what an attempt streams on this channel.
    pub(crate) fn writer(&self, origin: &Origin, channel: Channel) -> TextWriter {
        let Some((audience, start)) = &self.0 else {
            return TextWriter::default();
        };
        audience.has_texts.store(true, Ordering::Relaxed);
        audience.texts.writer(
            (origin.run, origin.index, *start),
            channel,
            origin.step.clone(),
            origin.attempt,
        )
    }
}

impl fmt::Debug for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Audience")
    }
}

impl CallContext {
    /// Begins the text of this call, which followers get as `step_delta`, also those that connect later. Call it once at
    /// most. The text is stored nowhere; what counts is the output of the call.
    pub fn text(&self) -> TextWriter {
        self.origin
            .as_ref()
            .map(|origin| self.followers.text(origin))
            .unwrap_or_default()
    }

    /// Sends partial output to those who follow the run at the moment. It is stored nowhere, and a
    /// reader that is too slow misses some; what counts is the output of the call. More than
    /// [`limits::PROGRESS_BYTES`] of JSON are not sent.
    pub fn progress(&self, data: impl FnOnce() -> Value) {
        let (Some((audience, start)), Some(origin)) = (&self.followers.0, &self.origin) else {
            return;
        };
        let Audience { hub, durable, .. } = &**audience;
        if !hub.is_watched() || durable.load(Ordering::Acquire) < start.0 {
            return;
        }
        let data = self.mask(data());
        if Json::from_value(&data).size() <= limits::PROGRESS_BYTES {
            hub.send(origin.run, || StepProgress {
                step: origin.step.clone(),
                attempt: origin.attempt,
                data,
            });
        }
    }

    /// Hides the secrets and links of this call. That is done to all that a tool returns; a tool that shortens a text
    /// does it first, since a part of a secret is not recognized.
    pub fn mask(&self, mut value: Value) -> Value {
        links::hide(&mut value);
        self.secrets
            .iter()
            .fold(value, |value, secret| secret.hide_in(value))
    }
}

impl fmt::Debug for CallContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallContext")
            .field("origin", &self.origin)
            .finish_non_exhaustive()
    }
}

/// Which attempt makes a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The run.
    pub run: RunId,
    /// The step, as people name it.
    pub step: Address,
    /// Which call of a poll it is, from 1; `None` for a step that is called once.
    pub turn: Option<u32>,
    /// Its place in the run.
    pub index: StepIndex,
    /// The round whose idempotency key the call uses: the run's, or an earlier one that ended without an
    /// answer to the step's last call.
    pub round: Round,
    /// The attempt of the step.
    pub attempt: Attempt,
}

impl Origin {
    /// The key of the call's effect: the same for all automatic attempts. After a retry of the ended run it
    /// is another one if the last call was answered, and the same if it was not. Each call of a poll has its
    /// own.
    pub fn idempotency_key(&self) -> String {
        self.step.idempotency_key(self.run, self.turn, self.round)
    }
}
