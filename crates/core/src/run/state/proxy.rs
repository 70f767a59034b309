//! The state of the model calls that a workflow's function makes through the model proxy.
//!
//! A function may use its own model client, whose HTTP requests go to Crane's proxy. Crane records each answer among
//! the workflow's calls (its *record*). When the function is replayed, it sends the same requests again, and must get
//! the recorded answers instead of paying twice. The requests have no call ids, so they are matched by hashes of their
//! content, which `RequestTerms` has.
//!
//! A function may send the same request twice and get two answers. So on each *occasion*, that is, in each execution of
//! the function or of a step in its process (a *local call*), a recorded call answers only one request, which *claims*
//! it. `Proxy` has the recorded calls, and is folded from events. `Requests` has the claims, and exists only in the
//! actor's memory. `docs/internals/proxied-calls.md` has the rules.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use super::provider_errors::{ProviderErrors, SentRequest};
use crate::event::{Divergence, ProxySession, RequestMatch, RequestTerms};
use crate::ids::{Attempt, Seq, StepIndex};
use crate::model::ToolCall;
use crate::proxy::{Prompts, ProxyInput};
use crate::time::Timestamp;

/// The id of the local call in which requests are made; `None` for the function itself.
pub(in crate::run) type Caller = Option<Arc<str>>;

/// The proxied calls of a workflow. They are among the calls of its record, but the function knows none of them by an id.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Proxy {
    /// The current execution of the function, with the event that opened the proxy for it.
    pub(in crate::run) session: Option<(Seq, Arc<ProxySession>)>,
    /// The hashes of the keys in the proxy URLs of earlier executions in the same attempt.
    pub(in crate::run) ended_keys: HashSet<u128>,
    /// Whether the proxy is closed (*fenced*): this attempt of the function gets no new call, and ends as soon as it
    /// can.
    pub(in crate::run) is_closed: bool,
    pub(in crate::run) requests: BTreeMap<StepIndex, RecordedRequest>,
    /// The calls by their ids, with which they refer to each other.
    pub(in crate::run) ids: HashMap<Arc<str>, StepIndex>,
    pub(in crate::run) by_caller: HashMap<Caller, Vec<StepIndex>>,
    /// The call that stores each message, by the hash of that message and all before it ([`RequestTerms::links`]).
    /// Each request repeats the conversation so far, so a later call refers to these instead of storing them again.
    pub(in crate::run) links: HashMap<u128, StepIndex>,
    /// The call that stores each *head*, the part of a request with its instructions and tools, by the head's hash.
    pub(in crate::run) heads: HashMap<u128, StepIndex>,
    /// The call of each response, by the provider's id for it, with the number of tokens that a request reads if it
    /// continues that response.
    pub(in crate::run) responses: HashMap<Box<str>, (StepIndex, u64)>,
    /// The calls that neither run nor have an answer, by [`RequestTerms::exact`].
    pub(in crate::run) unanswered: BTreeSet<(u128, StepIndex)>,
    /// The calls with a recorded error after which the function has made no further call. If the function fails, these
    /// errors are forgotten, or each retry would get them again.
    pub(in crate::run) unread: Vec<StepIndex>,
    /// The provider errors that were not caused by their requests, by the caller that got them.
    pub(in crate::run) errors: HashMap<Caller, ProviderErrors>,
    /// The number of proxied calls that are running.
    pub(in crate::run) running: u32,
    /// The latest event that has started or ended a proxied call.
    pub(in crate::run) changed: Seq,
    /// How many calls wait until a person raises a budget.
    pub(in crate::run) held: u32,
    /// Whether a budget has cut the latest answer off. The next request is then not shortened to fit, since that would
    /// only use up what is left.
    pub(in crate::run) is_cut_off: bool,
    /// The [plain names](plain_name) of the workflow's other calls. They help to tell whether a tool that a model has
    /// called ran as a step.
    pub(in crate::run) step_names: HashSet<String>,
    /// The [edits](RequestMatch::edit) with which requests have taken recorded answers.
    pub(in crate::run) edits: HashSet<u128>,
}

/// The request of a proxied call.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct RecordedRequest {
    pub(in crate::run) terms: Arc<RequestTerms>,
    /// The occasion on which the request was last sent.
    pub(in crate::run) asked: Occasion,
    /// The event of that try.
    pub(in crate::run) sent: Seq,
    /// How many times it was sent on that occasion.
    pub(in crate::run) tries: u32,
    /// The hash of the client's id for that try.
    pub(in crate::run) id: Option<u128>,
    /// The code version of that try, those of its `matches`, and those that have adopted it.
    pub(in crate::run) versions: Vec<Option<Arc<str>>>,
    /// Whether that try was made in an attempt of the function or of a local call that has failed.
    pub(in crate::run) is_of_failure: bool,
    /// Whether it is from before a fork or the retry of a failed run, and the function has not asked for it since.
    pub(in crate::run) is_inherited: bool,
    /// The *matches* of this call: the requests with an edited prompt that have taken its answer.
    pub(in crate::run) matches: Vec<Arc<RequestMatch>>,
}

/// One execution of a caller: the event that opened the proxy for an execution of the function, and the attempt of a
/// local call in it. On each occasion, a recorded call answers one request.
pub(in crate::run) type Occasion = (Seq, Attempt);

/// What the live actor knows of the requests of its run's functions.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct Requests {
    /// By workflow.
    pub(in crate::run) claims: BTreeMap<StepIndex, Claims>,
    /// The requests of each function that wait for a slot, for room in a budget or for a match, oldest first.
    pub(in crate::run) waiting: BTreeMap<StepIndex, VecDeque<ProxyInput>>,
    /// The earliest time at which a waiting request is looked at again, if it waits only for time to pass.
    pub(in crate::run) due: Option<Timestamp>,
    /// The tool calls in each answer, until a request continues that answer. Such a request may name them only by
    /// their ids.
    pub(in crate::run) tool_calls: BTreeMap<StepIndex, Vec<ToolCall>>,
    /// The calls that run or have failed.
    pub(in crate::run) sent: BTreeMap<StepIndex, SentRequest>,
    /// The names in the node's model settings of the models that a fallback has replaced, until the actor takes them.
    pub(in crate::run) replaced_models: BTreeSet<Arc<str>>,
}

/// Which recorded calls one execution of a function has used. That is not stored, or each replay would make the journal
/// grow.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct Claims {
    /// The event that has opened the proxy.
    pub(in crate::run) opened: Seq,
    /// Whether this actor has decided that event, and so has seen all requests since.
    pub(in crate::run) is_complete: bool,
    /// Whether another actor would be unable to rebuild these claims from the events. The run then keeps its actor
    /// while it waits.
    pub(in crate::run) is_needed: bool,
    pub(in crate::run) callers: HashMap<Caller, CallerClaims>,
    /// A description of how the first request without a recorded answer differs from an unused call.
    pub(in crate::run) difference: Option<String>,
    /// When the replay will have been quiet for long enough that no recorded request is expected any more.
    pub(in crate::run) quiet_at: Option<Timestamp>,
    /// Why the function is held when its fenced attempt ends.
    pub(in crate::run) divergence: Option<Arc<Divergence>>,
    /// The routes of its requests, each with what reads its answers.
    pub(in crate::run) routes: BTreeMap<Arc<str>, &'static dyn Prompts>,
}

/// Which recorded calls one caller, the function or a local call in it, has used on one occasion.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct CallerClaims {
    pub(in crate::run) occasion: Occasion,
    /// The recorded calls that no request has claimed yet.
    pub(in crate::run) unused: BTreeSet<StepIndex>,
    /// The unused calls, under each of their hashes.
    pub(in crate::run) by_hash: BTreeSet<(u128, StepIndex)>,
    /// The unused calls, under the hash of each of their [matches](RequestMatch::masked).
    pub(in crate::run) by_match: BTreeSet<(u128, StepIndex)>,
    /// The calls whose answers went to a request with an edited prompt, under [`RequestTerms::masked`]. If the
    /// original request still comes, it finds here that its answer is gone.
    pub(in crate::run) given_away: BTreeSet<(u128, StepIndex)>,
    /// The conversation of each request that looked for an edited prompt, with the hash of that request. The hash
    /// becomes `None` once the conversation has appeared under several prompts, as for a panel of judges.
    pub(in crate::run) prompts: HashMap<u128, Option<u128>>,
    /// The conversations in which a request has taken the answer to another prompt.
    pub(in crate::run) taken: HashMap<u128, Taken>,
    /// The call that has answered each id of a request.
    pub(in crate::run) by_id: HashMap<u128, StepIndex>,
    /// The call that has answered the latest request with each exact hash.
    pub(in crate::run) latest: HashMap<u128, StepIndex>,
    /// How many requests have got the followed error of each call.
    pub(in crate::run) replayed_errors: HashMap<StepIndex, u32>,
    /// The first few recorded calls that a new request did not match, each with a description of the difference.
    pub(in crate::run) passed: Vec<(StepIndex, String)>,
}

/// An answer that has gone to a request with an edited prompt.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) struct Taken {
    pub(in crate::run) call: StepIndex,
    /// The hash of that request.
    pub(in crate::run) by: u128,
    /// The end of a short wait for a request with yet another prompt. That request is a conflict unless the replay has
    /// passed a wait since `call`, and the SDK's report of that may arrive after the request.
    pub(in crate::run) doubted_until: Option<Timestamp>,
}

impl RecordedRequest {
    /// A hash that the same request has in every attempt, even if its prompt contains the current time.
    pub(in crate::run) fn identity(&self) -> u128 {
        self.terms.clocked.unwrap_or(self.terms.exact)
    }

    /// The number of messages in the request, including those that earlier calls store.
    pub(in crate::run) fn messages(&self) -> usize {
        self.terms.shared as usize + self.terms.links.len()
    }
}

impl Requests {
    /// Whether the run must keep its actor, because waiting requests or claims would be lost with it.
    pub(in crate::run) fn need_actor(&self) -> bool {
        !self.waiting.is_empty() || self.claims.values().any(|claims| claims.is_needed)
    }
}

/// A name without its namespace, case and separators: `mcp__shop__get_order` and `getOrder` have the same.
pub(in crate::run) fn plain_name(name: &str) -> String {
    let last = name.rsplit(['.', '/', ':']).next().unwrap_or(name);
    let last = last.trim_matches('_').rsplit("__").next().unwrap_or(last);
    let letters = last.chars().filter(|letter| letter.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}
