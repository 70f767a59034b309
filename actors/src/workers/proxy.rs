//! The node's side of the model proxy, through which a workflow's code sends requests to model providers. It parses a
//! request, has the run record it as a call, and returns either the live response or the one that was recorded earlier.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crane_core::model::entry_of;
use crane_core::proxy::{
    self, ProxiedCall, ProxyAnswer, ProxyInput, ReplayedAnswer, RequestDigest, StoredAnswer,
};
use crane_core::run::Command;
use crane_core::tool::ToolCatalog;
use crane_core::{Json, RunId, limits};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::mail::queued::{Queued, Reply};
use crate::models::proxy::caller::{CallerHeaders, own_secrets};
use crate::models::proxy::calls::{Asking, HeldRequest, ProxyWork};
use crate::models::proxy::choice::{ANY, Wanted, choose};
use crate::models::proxy::live::{Chunk, LiveResponse, ResponseHead};
use crate::models::proxy::messages::{AnsweredBy, ProxyCall, ProxySender, Refusal, RefusalKind};
use crate::models::proxy::order::Arrival;
use crate::models::proxy::relay::relay;
use crate::ports::wires::{ParsedRequest, ProxyRequest};
use crate::support::background::blocking;
use crate::support::memory::is_large;
use crate::tasks::token::TaskId;
use crate::triggers::services::Services;
use crate::workers::service::TaskService;

/// How many times its size a request takes in memory: as it came, parsed, and cut into messages.
const REQUEST_COPIES: usize = 4;

impl TaskService {
    /// Checks that the sender of a request has a valid task token of this store, whichever node owns the task's run.
    /// The *seal* verifies the token's signature.
    ///
    /// # Errors
    /// It does not, or the key of the store cannot be read.
    pub async fn check_sender(&self, sender: &ProxySender) -> Result<(), Refusal> {
        let seal = self.seal().await.map_err(|_| RefusalKind::Unavailable)?;
        seal.open(&sender.task).ok_or(RefusalKind::Ended)?;
        Ok(())
    }

    async fn task_of(&self, sender: &ProxySender) -> Result<TaskId, Refusal> {
        let seal = self.seal().await.map_err(|_| RefusalKind::Unavailable)?;
        let opened = self.open(&seal, &sender.task).await;
        Ok(opened
            .map_err(|_| RefusalKind::Unavailable)?
            .ok_or(RefusalKind::Ended)?)
    }

    /// Has a run of this node answer a model request. Returns the step that answers it, and the response. Dropping the
    /// future does not withdraw the request.
    ///
    /// # Errors
    /// Why the request is not made.
    pub async fn proxy(
        &self,
        call: ProxyCall,
    ) -> Result<(Option<AnsweredBy>, LiveResponse), Refusal> {
        let (services, id) = (&self.0.services, self.task_of(&call.sender).await?);
        if services.is_elsewhere(id.run.shard()) {
            return Err(RefusalKind::Elsewhere.into());
        }
        let ProxyCall { sender, origin, .. } = call;
        let parsed = parse(
            services,
            id.run,
            call.request,
            origin,
            sender.headers.clone(),
        );
        let (request, model, digest) = parsed.await?;
        let arrivals = &services.proxy.arrivals;
        let arrival = arrivals.of(&sender, &call.id);
        let follows = match &sender.headers.after {
            Some(earlier) => arrivals.of(&sender, earlier).wait().await,
            None => false,
        };
        let input = ProxyInput {
            ticket: 0,
            step: id.step,
            attempt: id.attempt,
            key_sha256: sender.key_sha256.into(),
            parent: sender.parent.map(Arc::from),
            request_id: Some(call.id.into()),
            is_retry: call.is_retry,
            model,
            digest,
        };
        let (until, mut pause) = (
            Instant::now() + limits::PROXY_KEY_WAIT,
            limits::PROXY_KEY_PAUSE,
        );
        loop {
            let decided = self.decide_request(id, &input, &request, (&arrival, follows));
            return match decided.await? {
                (ProxyAnswer::UnknownKey, _) if Instant::now() < until => {
                    sleep(pause).await;
                    pause = (2 * pause).min(limits::TASK_SWEEP);
                    continue;
                }
                (ProxyAnswer::UnknownKey, _) => Err(RefusalKind::Ended.into()),
                (ProxyAnswer::Refused(refusal), _) => Err(refused(refusal)),
                (ProxyAnswer::Running(_), None) => Err(RefusalKind::Unavailable.into()),
                (ProxyAnswer::Running(call), Some(response)) => {
                    self.warn_of_dropped(
                        id,
                        &call,
                        &entry_of(&input.model).into(),
                        &sender.headers,
                    );
                    Ok((answered_by(call), response))
                }
                (ProxyAnswer::Recorded { call, answer }, _) => {
                    let response = self.recorded(id, &request, &answer).await?;
                    Ok((answered_by(call), response))
                }
                (ProxyAnswer::Allowed, _) => Ok((
                    None,
                    pass_on(services, entry_of(&input.model), request).await?,
                )),
            };
        }
    }

    /// Warns the run about headers of the caller that the proxy does not pass on. The warnings are sent before the
    /// function gets its response.
    fn warn_of_dropped(
        &self,
        id: TaskId,
        call: &ProxiedCall,
        model: &Arc<str>,
        caller: &CallerHeaders,
    ) {
        let services = &self.0.services;
        let Some(entry) = services.tools.model(model) else {
            return;
        };
        let (keys, own) = (&services.proxy.replaced_keys, &entry.settings.headers.0);
        let mut warnings = keys.follow(model, &*entry.model, own, caller);
        for warning in &mut warnings {
            warning.step = Some(call.address.clone());
        }
        if !warnings.is_empty() {
            let queued = Queued::silent(Command::Warn(id.step, warnings.into()));
            self.0.shards.deliver(id.run, queued);
        }
    }

    /// Sends a request to its run, and waits for the decision. If the request `follows` one that the run has already
    /// matched, its key is known to be valid, so its position among the calls is fixed as soon as it is sent.
    async fn decide_request(
        &self,
        id: TaskId,
        input: &ProxyInput,
        request: &Arc<HeldRequest>,
        (arrival, follows): (&Arrival, bool),
    ) -> Result<(ProxyAnswer, Option<LiveResponse>), Refusal> {
        let services = &self.0.services;
        let ticket = services.proxy.tickets.fetch_add(1, Ordering::Relaxed);
        let ((sender, decided), request) = (oneshot::channel(), request.clone());
        let queued = Queued {
            input: Command::Proxy(Box::new(ProxyInput {
                ticket,
                ..input.clone()
            })),
            by: None,
            reply: Reply::Proxy(Box::new(Asking {
                ticket,
                request,
                arrival: arrival.clone(),
                sender,
            })),
        };
        self.0.shards.deliver(id.run, queued);
        if follows {
            arrival.note_placed();
        }
        if let Ok(decided) = decided.await {
            return Ok(decided.ok_or(RefusalKind::Elsewhere)?);
        }
        // The run's actor has ended, or retention has removed the run.
        Err(match services.store.summary(id.run).await {
            Ok(summary) if summary.as_ref().is_none_or(|run| run.status.is_ended()) => {
                RefusalKind::Ended.into()
            }
            Ok(_) | Err(_) => RefusalKind::Unavailable.into(),
        })
    }

    /// The response that a call has stored.
    async fn recorded(
        &self,
        id: TaskId,
        request: &HeldRequest,
        stored: &Json,
    ) -> Result<LiveResponse, Refusal> {
        let services = &self.0.services;
        let whole = services.payloads.whole(stored).await.map_err(|error| {
            self.note_unreadable(id, &error);
            RefusalKind::Unavailable
        })?;
        let unreadable = || {
            Refusal::invalid(
                "the output of the recorded call is not a response of a provider; fork the run from that step",
            )
        };
        let replayed = ReplayedAnswer::from_released(&whole).ok_or_else(unreadable)?;
        if replayed.is_broken_off && request.parsed.is_stream() {
            return Ok(LiveResponse::broken_stream());
        }
        let answer = replayed.response;
        let mut headers = vec![("content-type".to_owned(), answer.content_type.clone())];
        if !StoredAnswer::is_recorded(answer.status) {
            // The client already slept between its retries when the error first occurred, and need not do so in each
            // replay.
            headers.push(("retry-after-ms".to_owned(), "1".to_owned()));
        }
        let head = ResponseHead {
            status: answer.status,
            headers,
        };
        let body = request.wires.unpack(&answer).ok_or_else(unreadable)?;
        Ok(LiveResponse::whole(head, body, &services.memory))
    }

    /// Keeps a response for a reader at another node, and returns the number of that reader.
    pub fn add_reader(&self, response: LiveResponse) -> u64 {
        self.0.services.proxy.readers.add(response)
    }

    /// The chunk at an offset for such a reader, or an empty one after a while; `None` if the reader is unknown.
    pub async fn read_for(&self, reader: u64, offset: usize) -> Option<Chunk> {
        self.0.services.proxy.readers.read(reader, offset).await
    }
}

/// A request, the name of the entry that serves it, and what its run gets of it.
type Parsed = (Arc<HeldRequest>, Arc<str>, Option<Arc<RequestDigest>>);

/// Parses a request of a run. A large one is parsed on a blocking thread, so that it delays no run.
async fn parse(
    services: &Arc<Services>,
    run: RunId,
    request: ProxyRequest,
    origin: Option<String>,
    caller: CallerHeaders,
) -> Result<Parsed, Refusal> {
    let (services, size) = (services.clone(), request.body.len());
    let read = move || read(&services, run, request, origin.as_deref(), &caller);
    match is_large(size) {
        true => blocking(read).await.ok_or(RefusalKind::Unavailable)?,
        false => read(),
    }
}

fn read(
    services: &Services,
    run: RunId,
    request: ProxyRequest,
    origin: Option<&str>,
    caller: &CallerHeaders,
) -> Result<Parsed, Refusal> {
    let (wires, prefixes) = (services.proxy.wires.clone(), &services.proxy.prefixes);
    let wires = wires.ok_or_else(|| Refusal::invalid("this node has no model proxy"))?;
    let invalid = |problem| Refusal::invalid(services.secrets.mask_text(problem));
    let size = request.body.len();
    let hold = (size >= limits::PROXY_PREFIX_FROM_BYTES).then(|| prefixes.hold(run));
    let earlier = hold.as_ref().and_then(|_| prefixes.take(run, &request));
    let (prefix, hidden) = earlier.unzip();
    let parsed = match prefix {
        Some(prefix) => prefix.parse(request),
        None if hold.is_some() => wires.parse_first(request),
        None => wires.parse(request).map(|parsed| (parsed, None)),
    };
    let (mut parsed, prefix) = parsed.map_err(invalid)?;
    let name = entry_for(services, &parsed, origin)?;
    let entry = services
        .tools
        .model(&name)
        .ok_or(RefusalKind::Unavailable)?;
    if prefix.is_some() && !entry.model.forwards_earlier_messages() {
        parsed = wires.parse(parsed.request).map_err(invalid)?;
    }
    let name = match entry.model.location().model == ANY {
        true => format!("{} via {name}", parsed.model).into(),
        false => name,
    };
    let request = &mut parsed.request;
    request
        .headers
        .extend(caller.forwarded(&*entry.model).cloned());
    let own = (services.secrets).including(own_secrets(&*entry.model, request));
    let secrets = own.as_ref().unwrap_or(&services.secrets);
    let mut digest = parsed.digest.clone();
    let hidden = (digest.as_mut()).map(|it| hidden.unwrap_or_default().hide_in(secrets, it));
    if let (Some(hold), Some(prefix), Some(hidden)) = (&hold, prefix, hidden) {
        prefixes.keep(run, hold, prefix, hidden);
    }
    if let Some((digest, names)) = digest.as_mut().zip(caller.state_tools.as_ref()) {
        (digest.tool_results).retain(|result| names.split(',').all(|name| *name != *result.name));
    }
    let held = HeldRequest {
        parsed,
        timeout: entry.model.timeout_for(caller.timeout),
        wires,
        prefixes: hold,
        _charge: is_large(size).then(|| services.memory.charge(REQUEST_COPIES * size)),
    };
    Ok((Arc::new(held), name, digest.map(Arc::new)))
}

/// The name of the entry that serves a request. Of equal ones, the default models come first.
fn entry_for(
    services: &Services,
    parsed: &ParsedRequest,
    origin: Option<&str>,
) -> Result<Arc<str>, Refusal> {
    let tools = services.tools.current();
    let names = tools
        .models()
        .default
        .iter()
        .chain(tools.models().specs.keys());
    let entries =
        names.filter_map(|name| Some((name.clone(), services.tools.model(name)?.model.location())));
    let wanted = Wanted {
        family: parsed.request.path.split('/').next().unwrap_or_default(),
        model: &parsed.model,
        origin,
    };
    choose(&Vec::from_iter(entries), wanted).map_err(Refusal::invalid)
}

/// Forwards a request that costs nothing, and so is neither recorded nor counted.
async fn pass_on(
    services: &Services,
    model: &str,
    request: Arc<HeldRequest>,
) -> Result<LiveResponse, Refusal> {
    let (secrets, entry) = (&services.secrets, services.tools.model(model));
    let entry = entry.ok_or(RefusalKind::Unavailable)?;
    let credentials = secrets.credentials(&entry.settings).await;
    let credentials = credentials.map_err(|error| Refusal::of_unsent(&error))?;
    let work = ProxyWork {
        request,
        limit: None,
        response: LiveResponse::default(),
    };
    let context = credentials.context(None, services.clock.now());
    if let Err(failure) = relay(services, &*entry.model, &work, context, &mut |_| {}, None).await {
        return Err(Refusal::new(
            RefusalKind::Provider,
            &*secrets.mask_error(failure.error).message,
        ));
    }
    work.response.settle(Ok(()));
    work.response.release(RefusalKind::Unavailable);
    Ok(work.response)
}

fn answered_by(
    ProxiedCall {
        address, attempt, ..
    }: ProxiedCall,
) -> Option<AnsweredBy> {
    Some(AnsweredBy {
        step: address,
        attempt,
    })
}

fn refused(refusal: proxy::Refusal) -> Refusal {
    match refusal {
        proxy::Refusal::Budget => RefusalKind::Budget.into(),
        proxy::Refusal::Ended => RefusalKind::Ended.into(),
        proxy::Refusal::Unavailable => RefusalKind::Unavailable.into(),
        proxy::Refusal::Denied(reason) => Refusal::new(RefusalKind::Denied, &*reason),
        proxy::Refusal::Invalid(problem) => Refusal::invalid(&*problem),
    }
}
