//! The trait that the client of a provider implements, and the settings of models.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crane_core::model::{Completion, Grounded, ModelFailure, ModelRequest, ModelSpec, PriceTier};
use crane_core::money::Usd;
use crane_core::tool::ToolError;
use crane_core::trace::TraceContext;
use crane_core::{Timestamp, limits};
use futures_util::future::BoxFuture;

use crate::ports::wires::{ParsedRequest, ProxyResponse, Wires};

/// Receives the text of an answer in pieces, as they arrive.
pub type OnText<'a> = &'a mut (dyn FnMut(&str) + Send);

/// A language model at its provider.
pub trait Model: fmt::Debug + Send + Sync + 'static {
    /// Where the model is, for operators.
    fn location(&self) -> ModelLocation;

    /// Longest time of one request; the caller ends it then.
    fn timeout(&self) -> Duration {
        limits::MODEL_REQUEST_TIME
    }

    /// Longest time of a request of the model proxy whose client waits so long.
    fn timeout_for(&self, _client: Duration) -> Duration {
        self.timeout()
    }

    /// The tiers that replace the price in its [`ModelSpec`] for large requests. They have no effect without that price.
    fn price_tiers(&self) -> &[PriceTier] {
        &[]
    }

    /// How many times a refusal has taught this client to send requests in another form. If the number grows while a
    /// request is refused, the caller sends that request again.
    fn lessons(&self) -> u64 {
        0
    }

    /// What it sends differently for this request because of those lessons, in words for a person.
    fn adaptations(&self, _request: &ModelRequest) -> Vec<String> {
        Vec::new()
    }

    /// What its user can do about an error of [`Model::complete`], given the names of the `headers` in its entry.
    #[doc(hidden)]
    fn advice(&self, _error: &ToolError, _headers: &[&str]) -> Option<Advice> {
        None
    }

    /// The headers, in lower case, whose values a caller of the model proxy passes on in place of those of the model.
    /// [`Model::forward`] finds them among those of its request.
    fn forward_headers(&self) -> &[String] {
        &[]
    }

    /// Whether [`Model::forward`] sends the [`ParsedRequest::earlier_messages`]. If not, it gets all messages as JSON.
    fn forwards_earlier_messages(&self) -> bool {
        false
    }

    /// Sends exactly one request. The future may be dropped at any await. The caller hides secrets in the
    /// result, and shortens errors.
    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>>;

    /// Sends exactly one request for a chat. The reasoning before the text goes to `on_reasoning` as it arrives, and
    /// the reply [carries](crane_core::model::Reply::carry) its *grounds*, which are its reasoning and sources. The
    /// default implementation provides none.
    fn complete_with_grounds<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
        _on_reasoning: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        self.complete(request, context, on_text)
    }

    /// As [`Model::complete_with_grounds`], with the grounds beside the answer. The runtime calls this one.
    #[doc(hidden)]
    fn complete_for_chat<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
        on_reasoning: OnText<'a>,
    ) -> BoxFuture<'a, Result<Grounded<Completion>, ModelFailure>> {
        let answer = self.complete_with_grounds(request, context, on_text, on_reasoning);
        Box::pin(async { answer.await.map(Grounded::from_released_completion) })
    }

    /// Sends a request of the model proxy, with the limit of each answer lowered to `max_output`. It returns at the
    /// head of the response, whatever its status, and fails only if none has come. The future may be dropped at any
    /// await.
    fn forward<'a>(
        &'a self,
        _request: &'a ParsedRequest,
        _max_output: Option<u64>,
        _context: ModelContext<'a>,
    ) -> BoxFuture<'a, Result<Box<dyn ProxyResponse + 'a>, ModelFailure>> {
        Box::pin(async {
            Err(ModelFailure {
                error: ToolError::permanent("this model does not serve the model proxy"),
                is_billed: false,
            })
        })
    }
}

/// Why a request to a model failed, and what to change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Advice {
    /// The likely cause.
    pub cause: String,
    /// The setting of the model's entry, such as `wire` or `body.top_p`, if one helps.
    pub setting: Option<String>,
    /// What to do.
    pub change: String,
}

/// Where a model is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ModelLocation {
    /// The format of requests and answers.
    pub wire: String,
    /// The provider's URL.
    pub url: String,
    /// The provider's name for the model.
    pub model: String,
}

/// What a request is sent with.
#[derive(Clone, Copy, Default)]
pub struct ModelContext<'a> {
    /// The key of the account, if the model has one.
    pub key: Option<&'a str>,
    /// The headers of the model, with the values of their secrets.
    pub headers: &'a [(String, String)],
    /// The span of the call, to pass on as `traceparent`, if the run has a trace.
    pub trace: Option<TraceContext>,
    /// When the request starts.
    pub now: Timestamp,
}

impl fmt::Debug for ModelContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ModelContext").finish_non_exhaustive()
    }
}

/// How a node uses a model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSettings {
    /// What runs need to know about it.
    pub spec: ModelSpec,
    /// The name of the secret that is its key.
    pub key: Option<String>,
    /// Further headers for each request.
    pub headers: ModelHeaders,
    /// Most requests that this node starts in any minute.
    pub requests_per_minute: Option<u64>,
    /// Most tokens of the requests that this node starts in any minute.
    pub tokens_per_minute: Option<u64>,
}

/// Headers by their names in lower case. A value may contain `secret://NAME`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ModelHeaders(pub Vec<(String, String)>);

impl fmt::Debug for ModelHeaders {
    /// Without the values, which may be credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.0.iter().map(|(name, _)| name);
        f.debug_list().entries(names).finish()
    }
}

/// The limit for all runs that have the same value of a label.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LabelBudget {
    /// What their model calls may cost in a day (UTC).
    pub usd_per_day: Option<Usd>,
    /// Whether a run without the label is refused.
    pub required: bool,
}

/// The models that a node is started with.
#[derive(Clone, Debug, Default)]
pub struct ModelOptions {
    /// By the name that plans use.
    pub models: BTreeMap<Arc<str>, (ModelSettings, Arc<dyn Model>)>,
    /// The models of a step that names none, in the order of failover.
    pub default: Vec<Arc<str>>,
    /// The models that make plans of prompts, if any do.
    pub planner: Option<crate::ports::planner::ModelPlanner>,
    /// The formats of the providers, without which the model proxy serves nothing.
    pub wires: Option<Arc<dyn Wires>>,
    /// Budgets by the name of their label.
    pub labels: BTreeMap<String, LabelBudget>,
}
