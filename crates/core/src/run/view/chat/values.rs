//! Reads a run's inputs and outputs for the chat view, without doing I/O.
//!
//! A large value is stored apart from the events as a payload, which this crate cannot load. A read of such a value
//! fails with `Wanted`. The caller then loads the payload, *lends* it to the view, and tries again. The view keeps it
//! only while it updates one text or call, and caches the little that it will need again.
//!
//! A *proxied* call is a model request that went through the model proxy. Its *manner* says how the model was asked to
//! answer: as streamed text, as whole text or as data.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::manner::{self, Manner, Start};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::model::grant::Grant;
use crate::model::{FixedArguments, Grounded, Grounds, Reply};
use crate::payload::PayloadHash;
use crate::proxy::StoredAnswer;
use crate::run::Run;

/// The route of a stored request is within this many bytes of its start.
const ROUTE_BYTES: usize = 1 << 10;

/// Reads a provider's answer to a request on this route.
pub type ProxiedReply<'a> = &'a dyn Fn(&str, &StoredAnswer) -> Option<Reply>;

/// A payload that a view needs before it can go on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Wanted {
    /// Its reference.
    pub value: Json,
    /// How many of its first bytes are needed.
    pub bytes: usize,
}

/// The payloads that are lent to a view, and a cache of what it has parsed.
#[derive(Debug, Default)]
pub(super) struct Values {
    /// The beginning of each lent payload, by its hash and the number of bytes that were asked for.
    lent: BTreeMap<(PayloadHash, usize), String>,
    /// What the view needs of the model's task, for each `llm` or `agent` step.
    terms: BTreeMap<StepIndex, Terms>,
    /// The manner of each proxied call that stores its settings itself.
    manners: BTreeMap<StepIndex, Manner>,
    /// The most recently read output of a model step, and its parsed reply with the text and all tool calls.
    reply: Option<(Json, Grounded<Reply>)>,
}

/// The parts of a model's task that the chat view needs.
#[derive(Debug, Default)]
pub(super) struct Terms {
    pub(super) has_schema: bool,
    /// The fixed arguments of each tool that has any.
    pub(super) fixed: BTreeMap<String, FixedArguments>,
}

impl Values {
    pub(super) fn lend(&mut self, wanted: &Wanted, text: String) {
        if let Some(payload) = wanted.value.reference() {
            self.lent.insert((payload.hash, wanted.bytes), text);
        }
    }

    /// Drops what was lent.
    pub(super) fn give_back(&mut self) {
        self.lent.clear();
    }

    /// The JSON text of a value.
    pub(super) fn whole<'a>(&'a self, value: &'a Json) -> Result<&'a str, Wanted> {
        self.start(value, value.size())
    }

    /// At least the first `bytes` bytes of a value's JSON text.
    fn start<'a>(&'a self, value: &'a Json, bytes: usize) -> Result<&'a str, Wanted> {
        let Some(payload) = value.reference() else {
            return Ok(value.as_str());
        };
        let lent = self.lent.get(&(payload.hash, bytes));
        lent.map(String::as_str).ok_or_else(|| Wanted {
            value: value.clone(),
            bytes,
        })
    }

    /// Deserializes a value, or returns the default if it has another shape.
    pub(super) fn read<T: Default + for<'de> Deserialize<'de>>(
        &self,
        value: &Json,
    ) -> Result<T, Wanted> {
        Ok(serde_json::from_str(self.whole(value)?).unwrap_or_default())
    }

    /// The value as a string. For any other type, returns an empty string without loading the whole value.
    pub(super) fn string(&self, value: &Json) -> Result<String, Wanted> {
        match self.start(value, 1)?.starts_with('"') {
            true => self.read(value),
            false => Ok(String::new()),
        }
    }

    /// The API route of a proxied call's request. It is read without loading the conversation that follows it.
    fn route(&self, request: &Json) -> Result<String, Wanted> {
        self.start(request, ROUTE_BYTES).map(manner::route)
    }

    /// The manner of a proxied call. Little more of its request is read than the settings.
    pub(super) fn manner(&mut self, run: &Run, step: StepIndex) -> Result<Manner, Wanted> {
        let known = self.manners.get(&step).copied();
        let (None, Some(call)) = (known, run.recorded_call(step)) else {
            return Ok(known.unwrap_or(Manner::Silent));
        };
        // The settings come before the conversation, which may be huge, but their length is unknown. So read ever
        // longer beginnings of the request until one has all of them.
        let mut bytes = ROUTE_BYTES;
        let manner = loop {
            match Start::read(self.start(&call.input, bytes)?) {
                Some(Start::Own(manner)) => break manner,
                // Equal settings are stored only once, by the first call that had them.
                Some(Start::Like(id)) => {
                    let owner = request_before(run, step, &id);
                    return owner.map_or(Ok(Manner::Silent), |owner| self.manner(run, owner));
                }
                None if bytes < call.input.size() => bytes = call.input.size().min(bytes * 32),
                None => break Manner::Silent,
            }
        };
        self.manners.insert(step, manner);
        Ok(manner)
    }

    /// What the view needs of the input of an `llm` or `agent` step; `None` before the step has begun.
    pub(super) fn terms(&mut self, run: &Run, step: StepIndex) -> Result<Option<&Terms>, Wanted> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Task {
            schema: Option<IgnoredAny>,
            tools: Vec<Grant>,
        }
        let input = run.step(step).and_then(|state| state.input.as_ref());
        if let Some(input) = input.filter(|_| !self.terms.contains_key(&step)) {
            let task: Task = self.read(input)?;
            let tools = task.tools.into_iter().filter(|tool| !tool.input.is_empty());
            let terms = Terms {
                has_schema: task.schema.is_some(),
                fixed: tools.map(|tool| (tool.name, tool.input)).collect(),
            };
            self.terms.insert(step, terms);
        }
        Ok(self.terms.get(&step))
    }

    /// The answer of a model step; `None` unless that has completed.
    pub(super) fn reply(
        &mut self,
        run: &Run,
        step: StepIndex,
        proxied: ProxiedReply<'_>,
    ) -> Result<Option<&Reply>, Wanted> {
        let reply = self.grounded_reply(run, step, proxied)?;
        Ok(reply.map(|reply| &reply.answer))
    }

    /// The reasoning and the sources in the stored response of a proxied call.
    pub(super) fn grounds(
        &mut self,
        run: &Run,
        step: StepIndex,
        proxied: ProxiedReply<'_>,
    ) -> Result<Option<Grounds>, Wanted> {
        let reply = self.grounded_reply(run, step, proxied)?;
        let grounds = reply.and_then(|reply| reply.grounds.clone());
        Ok(grounds.map(Grounds::truncated))
    }

    /// The answer of a model step with its reasoning and sources. The latest one is cached, so that reading its text
    /// and then each of its tool calls parses it only once.
    fn grounded_reply(
        &mut self,
        run: &Run,
        step: StepIndex,
        proxied: ProxiedReply<'_>,
    ) -> Result<Option<&Grounded<Reply>>, Wanted> {
        let Some(output) = run.output(step) else {
            return Ok(None);
        };
        if self.reply.as_ref().is_none_or(|(read, _)| read != output) {
            let call = run.recorded_call(step);
            // The output of a proxied call is the provider's response as it came, and its format depends on the route.
            // Any other model step has a `Reply` as its output.
            let reply = match call.filter(|_| run.executor(step).stores_a_request()) {
                Some(call) => {
                    let route = self.route(&call.input)?;
                    let answer: Option<StoredAnswer> = self.read(output)?;
                    (answer.and_then(|answer| proxied(&route, &answer))).unwrap_or_default()
                }
                None => self.read(output)?,
            };
            self.reply = Some((output.clone(), Grounded::from_released_reply(reply)));
        }
        Ok(self.reply.as_ref().map(|(_, reply)| reply))
    }
}

/// The earlier proxied call of the same workflow with this id. It has to be searched for, because a run that is folded
/// from the event stream has no index of these calls.
fn request_before(run: &Run, step: StepIndex, id: &str) -> Option<StepIndex> {
    let mut earlier = (0..step.position()).map(StepIndex::from_position);
    earlier.find(|other| {
        run.recorded_call(*other)
            .is_some_and(|call| *call.id == *id)
            && run.parent_of(*other) == run.parent_of(step)
            && run.executor(*other).stores_a_request()
    })
}

/// Whether the steps that this one adds are the turns of a model, and the calls that it asks for.
pub(super) fn is_conversation(run: &Run, step: StepIndex) -> bool {
    run.driver(step).is_some_and(|it| it.has_conversation())
}

/// The `llm` or `agent` step that added this step to its conversation, if any.
pub(super) fn conversation_of(run: &Run, step: StepIndex) -> Option<StepIndex> {
    run.added_by(step).filter(|by| is_conversation(run, *by))
}
