//! Explains why a run is not making progress, for `crane runs show`, and suggests what to do. The events do not show
//! every reason: only the node knows that a call waits for a worker, a circuit breaker, a concurrency permit, its
//! tool's rate limit or a cluster-wide limit (a *cap*). A call is *unserved* if its tool has workers, but none of them
//! can take it.

use std::collections::BTreeSet;

use crane_client::{Client, Error, RunQuery, StepFilter};
use crane_core::breaker::State;
use crane_core::event::{Divergence, WaitKind};
use crane_core::file::{FileId, files_in};
use crane_core::limits::{PAGE_RUNS, STEP_TIMEOUT};
use crane_core::plan::nearest;
use crane_core::run::ModelUse;
use crane_core::run::StepState;
use crane_core::run::view::http_origin;
use crane_core::{Run, RunId, RunStatus, StepIndex, StepStatus};

use crate::cli::tools::reset::pause_hint;
use crate::cli::{models, waits, watch};
use crate::live::{callee, calls, names};
use crate::output::{self, divergence, one_line};

/// Most waiting steps inside of groups and loops that are asked for: one page.
const INNER_STEPS: usize = 100;
/// Most runs whose events are read to find the holder of a concurrency key.
const CANDIDATES: usize = 20;
/// Most errors that are printed whole below the steps, and most hosts of a tool whose errors are printed.
const WHOLE_ERRORS: usize = 3;

/// Asks the node which of the run's running calls are really waiting, and marks them as waiting in the folded run.
pub(super) async fn add(run: &mut Run, client: &Client) -> Result<(), Error> {
    let calls: BTreeSet<_> = run.running_calls().map(|(step, _)| step).collect();
    let Some(last) = calls.last() else {
        return Ok(());
    };
    let mut steps = client.run(run.id).await?.execution_log;
    if last.position() >= run.plan.as_ref().map_or(0, |plan| plan.root.steps.len()) {
        let filter = StepFilter {
            statuses: vec![StepStatus::Waiting],
            limit: INNER_STEPS,
            ..StepFilter::default()
        };
        steps.extend(client.steps(run.id, &filter).await?.steps);
    }
    for step in steps {
        if let Some(wait) = step.waiting_for
            && let Ok(kind) = wait.kind.parse::<WaitKind>()
            && let Some(index) = run.find(&step.id).filter(|index| calls.contains(index))
        {
            run.show_waiting(index, kind);
            if let Some(text) = &wait.text {
                run.show_cap(index, kind, text, None);
                run.show_unserved(index, text);
            }
            if let Some(at) = wait.next_call_at {
                run.show_next_call(index, at);
            }
        }
    }
    Ok(())
}

/// Why a step's call has not started. The text begins with the kind of wait, spelled as in the JSON.
pub(super) fn reason(run: &Run, step: StepIndex) -> Option<String> {
    let kind = run.step(step)?.held_up()?;
    if let Some(text) = run.cap_text(step).or(run.unserved_text(step)) {
        return Some(format!("{}: {}", kind.as_str(), one_line(text, usize::MAX)));
    }
    let is_http = run.tool(step).is_some_and(|tool| tool.as_str() == "http");
    let meaning = match kind {
        WaitKind::NoWorker if names::subject(run, step) != step => {
            ": no worker serves this workflow"
        }
        WaitKind::NoWorker => ": no worker serves its tool",
        WaitKind::Breaker if is_http => ": the breaker of its host is open",
        WaitKind::Breaker => ": the breaker of its tool is open",
        WaitKind::Rate => return Some(rate(run, step, is_http)),
        WaitKind::AllBusy if is_http => ": its host has no free slot",
        WaitKind::AllBusy => ": its tool has no free slot",
        _ => "",
    };
    Some(format!("{}{meaning}", kind.as_str()))
}

/// Whose rate limit or pause a call waits for, and until when.
fn rate(run: &Run, step: StepIndex, is_http: bool) -> String {
    let whose = match run.model_use(step) {
        Some(_) => "model",
        None if is_http => "host",
        None => "tool",
    };
    let next = run.next_call_at(step).map(output::seconds);
    let next = next.map_or_else(String::new, |at| {
        format!("; the {whose}'s next call at {at}")
    });
    format!("rate: limit or pause of {}{next}", callee(run, step))
}

/// When a step that sleeps continues.
fn next_attempt(run: &Run, step: StepIndex) -> Option<String> {
    let state = run.step(step)?;
    let sleeps = state.status == StepStatus::Waiting && !run.is_paused();
    let at = state.retry_at().filter(|_| sleeps)?;
    Some(format!("continues at {}", output::seconds(at)))
}

/// The first time at which a step gives up waiting for its tool.
pub(super) fn deadline(run: &Run) -> Option<String> {
    let deadlines = watch::steps(run).filter_map(|step| Some((run.gives_up_at(step)?, step)));
    let (at, step) = deadlines.min()?;
    let address = names::name(run, step)?;
    Some(format!(
        "\n{address} waits for its tool until {at}, and fails if it is not called by then; \
         after each attempt this limit starts again"
    ))
}

/// `text`, which describes a step, with the end of its sleep, the origin of an unfinished `http` call and the timeout
/// of a running call.
pub(super) fn with_call(run: &Run, step: StepIndex, text: String) -> String {
    let origin = http_origin(run, step).map(|origin| one_line(&origin, usize::MAX));
    // A function has no timeout of its own.
    let timeout = running_call(run, step)
        .filter(|_| run.executor(step).has_timeout())
        .and_then(|state| {
            let of_http = origin.as_ref().map(|_| STEP_TIMEOUT);
            match run.timeout(step).or(of_http) {
                Some(limit) => Some(format!("timeout {}", output::duration(limit))),
                None => Some(format!("times out at {}", output::seconds(state.until?))),
            }
        });
    let origin = origin.filter(|origin| !text.contains(origin.as_str()));
    let text = Some(text).filter(|text| !text.is_empty());
    // The time comes first, since the table cuts long errors.
    let parts = [next_attempt(run, step), origin, text, timeout];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    parts.join(", ")
}

/// The state of a step if it is a call that runs.
fn running_call(run: &Run, step: StepIndex) -> Option<&StepState> {
    let state = run.step(step)?;
    (state.status == StepStatus::Running && run.definition(step)?.is_call()).then_some(state)
}

/// The open questions of these steps, each whole, since a person decides by them.
pub(super) fn questions(run: &Run, steps: impl Iterator<Item = StepIndex>) -> Vec<String> {
    let questions = steps.filter_map(|step| {
        let (address, state) = (run.address(step)?, run.step(step)?);
        let mut question = one_line(&run.warned_question(step)?, usize::MAX);
        question.extend(
            (run.call_to_approve(step).filter(|call| call.cut.is_empty()))
                .map(|call| calls::arguments(&call.arguments)),
        );
        (state.status == StepStatus::Waiting && !run.executor(step).sends_entries())
            .then(|| format!("\n{address} asks: {question}"))
    });
    questions.collect()
}

/// The arguments of the calls that wait for their approval and that the events do not have whole.
pub(super) async fn whole_arguments(run: &Run, client: &Client) -> Result<String, Error> {
    let mut text = String::new();
    for (step, _) in run.open_waits() {
        let cut = run
            .call_to_approve(step)
            .filter(|call| !call.cut.is_empty());
        let Some((cut, address)) = cut.zip(run.address(step)) else {
            continue;
        };
        let call = client.call_to_approve(run.id, address.as_str()).await?;
        let arguments = calls::arguments(&call.unwrap_or(cut).arguments);
        text += &format!("\n\n{address} has these arguments:{arguments}");
    }
    Ok(text)
}

/// The first calls in doubt, each with its question or with the state of its look-ups.
pub(super) fn doubts(run: &Run) -> impl Iterator<Item = String> {
    run.calls_in_doubt().take(WHOLE_ERRORS).filter_map(|step| {
        let (address, doubt) = (run.address(step)?, run.doubt(step)?);
        Some(match calls::outcome_question(run, step) {
            Some(question) => format!("\n{address} asks: {question}"),
            None if doubt.is_answered() => format!(
                "\n{address} has an answer, which waits for one more look-up or for its workflow's check"
            ),
            None => {
                let problem = doubt
                    .problem
                    .as_deref()
                    .unwrap_or("no look-up has ended yet");
                format!(
                    "\n{address} is being looked up: {}",
                    one_line(problem, usize::MAX)
                )
            }
        })
    })
}

/// Whether the step is the function of a workflow, and no worker has it while its calls go on.
pub(super) fn is_suspended(run: &Run, step: StepIndex) -> bool {
    let waits_for_calls = |state: &StepState| {
        state.status == StepStatus::Waiting
            && state.held_up().is_none()
            && state.retry_at().is_none()
    };
    run.executor(step).sends_entries()
        && run.hold(step).is_none()
        && run.step(step).is_some_and(waits_for_calls)
}

/// The first functions that are held, each with the reason.
fn held(run: &Run) -> impl Iterator<Item = (StepIndex, &Divergence)> {
    let held = watch::steps(run).filter_map(|step| Some((step, run.divergence(step)?)));
    held.take(WHOLE_ERRORS)
}

/// What each held workflow has recorded, beside what its code does.
pub(super) fn holds(run: &Run) -> impl Iterator<Item = String> {
    held(run).filter_map(|(step, why)| {
        let name = names::name(run, step)?;
        Some(format!("\n{name} is held: {}", divergence::describe(why)))
    })
}

/// For each held workflow, the commands that it accepts.
pub(super) fn how_to_end_holds(run: &Run, option: &str) -> Vec<String> {
    Vec::from_iter(held(run).filter_map(|(step, why)| {
        let (step, choices) = (run.address(step)?, divergence::choices(why));
        Some(watch::how_to_end_hold(run.id, &step, &choices, option))
    }))
}

/// The errors of waiting steps that `table` has cut, each once and whole: the cause is at their end.
pub(super) fn cut_errors(run: &Run, table: &str) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let errors = watch::steps(run).filter_map(|step| {
        let state = run.step(step)?;
        let waits = state.status == StepStatus::Waiting;
        let error = state.error.as_ref().filter(|_| waits)?;
        let (address, message) = (
            names::name(run, step)?,
            one_line(&error.message, usize::MAX),
        );
        let is_new = !table.contains(&message) && seen.insert(message.clone());
        is_new.then(|| format!("\n{address} waits after this error: {message}"))
    });
    errors.take(WHOLE_ERRORS).collect()
}

/// The tools whose calls in this run wait for this reason, except for calls that have a more specific explanation.
fn held_up_tools(run: &Run, kind: WaitKind) -> BTreeSet<&str> {
    watch::steps(run)
        .filter(|step| run.step(*step).and_then(|state| state.held_up()) == Some(kind))
        .filter(|step| run.unserved_text(*step).is_none())
        .filter_map(|step| Some(run.tool(step)?.as_str()))
        .collect()
}

/// Why the workers that serve the tools of some steps do not take them.
fn refusals(run: &Run, option: &str) -> Vec<String> {
    let refused = watch::steps(run).filter_map(|step| {
        let (address, text) = (names::name(run, step)?, run.unserved_text(step)?);
        let text = one_line(text, usize::MAX);
        Some(format!(
            "hint: {address} waits, since {text}; start a worker that does\n\
             to list the workers and their versions: crane workers{option}"
        ))
    });
    refused.take(WHOLE_ERRORS).collect()
}

/// The last errors behind the breakers that calls of the run wait for. Their steps have no such error.
async fn breaker_errors(run: &Run, client: &Client) -> Vec<String> {
    let mut hints = Vec::new();
    for name in held_up_tools(run, WaitKind::Breaker) {
        let Ok(tool) = client.tool(name).await else {
            continue;
        };
        let hosts = tool.origins.iter();
        let hosts = hosts.map(|host| (&host.breaker, &host.last_error));
        let own = (&tool.breaker, &tool.last_error);
        let errors = hosts
            .chain(tool.origins.is_empty().then_some(own))
            .filter(|(breaker, _)| breaker.state != State::Closed)
            .filter_map(|(_, error)| error.as_ref());
        for error in errors.take(WHOLE_ERRORS) {
            let message = one_line(&error.message, usize::MAX);
            hints.push(format!("hint: the last error of {name}: {message}"));
        }
    }
    hints
}

/// Whether calls of the run wait for a pause after a 429 or for a configured rate limit.
async fn rate_causes(run: &Run, client: &Client, option: &str) -> BTreeSet<String> {
    let calls = watch::steps(run).filter_map(|step| {
        let state = run.step(step)?;
        let is_rate = state.held_up() == Some(WaitKind::Rate) && run.cap_text(step).is_none();
        let sleeps = state.status == StepStatus::Waiting && state.retry_at().is_some();
        let model = run.model_use(step).map(ModelUse::entry);
        let tool = run.tool(step)?.as_str();
        (is_rate || sleeps).then(|| (tool, model, http_origin(run, step), is_rate))
    });
    let calls: BTreeSet<_> = calls.collect();
    if calls.is_empty() {
        return BTreeSet::new();
    }
    let models = client.models().await.unwrap_or_default();
    let tools = client.tools().await.unwrap_or_default();
    let limit = |name: &str| {
        format!("hint: {name} has a configured rate limit, and no pause on the node that responds")
    };
    let hints = calls.into_iter();
    let hints = hints.filter_map(|(tool, model, origin, is_rate)| {
        if let Some(name) = model {
            let model = models.iter().find(|model| model.name == name)?;
            let rate = model.requests_per_minute.or(model.tokens_per_minute);
            let limited = (is_rate && rate.is_some()).then(|| limit(&format!("model {name}")));
            return models::pause_hint(model, option).or(limited);
        }
        let found = tools.iter().find(|found| found.name == tool)?;
        let mut hosts = found.origins.iter();
        let until = match &origin {
            Some(origin) => hosts.find(|host| host.origin == *origin)?.paused_until,
            None => found.paused_until,
        };
        let Some(until) = until else {
            return (is_rate && found.rate_limit.is_some()).then(|| limit(tool));
        };
        let name = origin.as_deref().unwrap_or(tool);
        Some(pause_hint(name, until, ("tools", tool), option))
    });
    hints.collect()
}

/// A file that an open question names.
fn asked_file(run: &Run) -> Option<FileId> {
    let waiting = run
        .steps
        .iter()
        .filter(|state| state.status == StepStatus::Waiting);
    waiting
        .filter_map(|state| state.question.as_deref())
        .find_map(|question| files_in(question).pop_first())
}

/// Where to look next. A request that fails only makes a hint less exact.
pub(super) async fn hints(run: &Run, client: &Client, option: &str) -> Vec<String> {
    let mut hints = how_to_end_holds(run, option);
    let asked = run.outcome_questions().filter_map(|step| run.address(step));
    hints.extend(
        asked
            .take(WHOLE_ERRORS)
            .map(|step| watch::how_to_settle(run.id, &step, option)),
    );
    if run.is_held_by_rewind() && !run.status().is_ended() {
        let id = run.id;
        hints.push(format!(
            "hint: to let its deadlines and undos go on: crane store rewound --clear {id}{option}"
        ));
    }
    hints.extend(asked_file(run).map(|id| {
        format!("hint: to save a file of a question: crane files get {id} PATH{option}")
    }));
    let unserved = held_up_tools(run, WaitKind::NoWorker);
    if !unserved.is_empty() && watch::is_of_script(run) {
        hints.push(
            "hint: only the script that has started this run serves it; start that script again"
                .to_owned(),
        );
    } else if !unserved.is_empty() {
        let workers = client.workers().await.unwrap_or_default();
        for tool in unserved {
            let served = workers.iter().flat_map(|worker| &worker.tools);
            let similar = nearest(
                tool,
                served.map(String::as_str).filter(|name| *name != tool),
            );
            hints.push(format!(
                "hint: no worker serves {tool:?}{similar}\nto list the workers and their tools: crane workers{option}"
            ));
        }
    }
    hints.extend(refusals(run, option));
    hints.extend(breaker_errors(run, client).await);
    hints.extend(rate_causes(run, client, option).await);
    if watch::steps(run).any(|step| run.cap_text(step).is_some()) {
        hints.push(format!("hint: to list the caps: crane caps list{option}"));
    }
    if run.queued_for_thread().is_some() {
        hints.extend(Box::pin(turn_ahead(run, client, option)).await);
    } else if run.queued_for().is_some() {
        hints.push(match holder(run, client).await {
            Some(id) => format!("hint: run {id} holds the key: crane runs show {id}{option}"),
            None => format!(
                "hint: an unfinished run holds the key, also while it waits: crane runs list --status running,waiting{option}"
            ),
        });
    }
    hints
}

/// A hint that names the running turn that this run is queued behind in its thread, and what that turn waits for.
async fn turn_ahead(run: &Run, client: &Client, option: &str) -> Option<String> {
    let wait = client.summary(run.id).await.ok()?.waiting_for?;
    let (turn, why) = (wait.turn?, wait.turn_waits_for.as_deref());
    let why = why.map(|why| one_line(&waits::reason(why), waits::REASON_CHARS));
    let why = why.map_or_else(String::new, |why| format!(", and waits ({why})"));
    Some(format!(
        "hint: run {turn} has the turn in this thread{why}: crane runs show {turn}{option}"
    ))
}

/// A run that holds the key which `run` waits for. Lists do not have keys, so the events of a few runs are read.
async fn holder(run: &Run, client: &Client) -> Option<RunId> {
    let wanted = run.queued_for()?;
    let query = RunQuery {
        statuses: vec![RunStatus::Running, RunStatus::Waiting],
        limit: PAGE_RUNS,
        ..RunQuery::default()
    };
    let active = client.runs(&query).await.ok()?.runs;
    let candidates = active.iter().rev().filter(|other| {
        let plan = other.plan.as_ref();
        other.scheduled_at.is_some() || plan.is_some_and(|plan| plan.concurrency.is_some())
    });
    for candidate in candidates.take(CANDIDATES) {
        let other = client.folded(candidate.run_id).await.ok()?;
        let has_key = other
            .claims(other.round)
            .any(|claim| claim.line() == wanted.line());
        if has_key && !other.is_queued() && !other.status().is_ended() {
            return Some(other.id);
        }
    }
    None
}
