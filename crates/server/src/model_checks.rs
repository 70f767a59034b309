//! The checks of `crane models try NAME --all`: what each asks a model, and how it judges the answer.
//!
//! ```text
//!   text ──> stream ──> schema ──> parallel tools ──┬──> changed instructions ──> usage of all answers
//!                                    (conversation) └──> shortened history
//! ```
//!
//! Both later turns continue the model's own conversation, with its reasoning, since that is what providers bind to the
//! instructions and the results.

mod finding;
mod session;

use crane_actors::Runtime;
use crane_api_types::{ModelCheckBudget, ModelCheckOutcome, ModelChecks};
use crane_core::model::{
    CallResult, Message, ModelRequest, Reply, TokenUsage, ToolCall, ToolOffer, arguments,
    json_answer, stub,
};
use serde_json::json;

use crate::output::{counted, one_line};
use finding::{Finding, Miss, Verdict};
use session::Session;

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    Text,
    Stream,
    Schema,
    ParallelTools,
    ChangedInstructions,
    ShortenedHistory,
    Usage,
}

/// The checks in their order, with their names in the API.
const CHECKS: [(Check, &str); 7] = [
    (Check::Text, "text"),
    (Check::Stream, "stream"),
    (Check::Schema, "schema"),
    (Check::ParallelTools, "parallel_tools"),
    (Check::ChangedInstructions, "changed_instructions"),
    (Check::ShortenedHistory, "shortened_history"),
    (Check::Usage, "usage"),
];
/// How many requests the checks make. The check of tools takes two, and the check of usage none.
const REQUESTS: u64 = 7;
/// The tokens of all requests, with some reasoning and with the text that providers add for tools.
const EXPECTED: TokenUsage = TokenUsage {
    input: 4_000,
    cached: 0,
    output: 1_000,
    reasoning: 0,
};

const INSTRUCTIONS: &str = "You are the clerk of a shop. Answer briefly.";
const GREETING: &str = "Reply with a short greeting.";
const TOOL: &str = "get_order";
/// The prompt for the check of tools. Its riddle makes even those models reason that do so only when they need to.
const TOOL_TASK: &str = "I have two orders. Their numbers are the smallest two primes above 13 * 7. \
    Call get_order for both of them at once, in the same turn, and then tell me where they are.";
/// The tool's result. It is long enough for an agent to replace it when it needs room.
const ORDER: &str = "The order is on its way. It left the warehouse on Monday in one parcel of two kilograms, passed \
    the depot on Tuesday, and should arrive on Thursday before noon. Nobody has to sign for it, and it can be returned \
    within thirty days.";
const FAREWELL: &str = "Thank you. That is all.";
/// A word that no answer has by chance.
const PASSWORD: &str = "pelican";

/// What the checks of a model will spend. The error is the message about an unknown model.
pub(crate) fn budget(runtime: &Runtime, name: &str) -> Result<ModelCheckBudget, String> {
    Ok(Session::new(runtime, name)?.budget(EXPECTED))
}

/// Runs all checks of a model. The error is the message about an unknown model.
pub(crate) async fn run(runtime: &Runtime, name: &str) -> Result<ModelChecks, String> {
    let mut session = Session::new(runtime, name)?;
    let mut conversation = question(GREETING);
    let mut is_reachable = true;
    for (check, name) in CHECKS {
        let verdict = match check {
            _ if !is_reachable => Err(Finding::skipped(
                "the first request got no answer; fix that first",
            )),
            Check::Text => text(&mut session, &mut conversation).await,
            Check::Stream => stream(&mut session).await,
            Check::Schema => schema(&mut session).await,
            Check::ParallelTools => parallel_tools(&mut session, &mut conversation).await,
            Check::ChangedInstructions => changed(&mut session, conversation.clone()).await,
            Check::ShortenedHistory => shortened(&mut session, conversation.clone()).await,
            Check::Usage => usage(&session),
        };
        if check == Check::Text {
            let outcome = verdict.as_ref().err().map(|finding| finding.outcome);
            is_reachable = matches!(outcome, None | Some(ModelCheckOutcome::Missed));
        }
        session.conclude(name, verdict);
    }
    Ok(session.report())
}

fn question(prompt: &str) -> ModelRequest {
    ModelRequest {
        instructions: Some(INSTRUCTIONS.to_owned()),
        messages: vec![Message::User(prompt.to_owned())],
        ..ModelRequest::default()
    }
}

async fn text(session: &mut Session<'_>, conversation: &mut ModelRequest) -> Verdict {
    let reply = session.ask(conversation).await?.reply;
    let detail = format!("answered {:?}", one_line(&reply.text, 40));
    add_turn(conversation, reply);
    Ok(detail)
}

async fn stream(session: &mut Session<'_>) -> Verdict {
    let answer = session
        .ask(&question("Count from 1 to 40, separated by commas."))
        .await?;
    match answer.pieces {
        0 | 1 => Err(Finding::missed(
            Miss::Stream,
            "the answer arrived in one piece",
            &answer.reply.text,
        )),
        pieces => Ok(format!("the answer arrived in {pieces} pieces")),
    }
}

async fn schema(session: &mut Session<'_>) -> Verdict {
    let schema = json!({
        "type": "object",
        "properties": {
            "team": {"type": "string", "enum": ["billing", "tech"]},
            "urgent": {"type": "boolean"},
        },
        "required": ["team", "urgent"],
        "additionalProperties": false,
    });
    let request = ModelRequest {
        schema: Some(schema.clone()),
        ..question("Which team handles this, and is it urgent? I was charged twice.")
    };
    let text = session.ask(&request).await?.reply.text;
    let problem = match json_answer(&text) {
        Ok(value) if session.fits(&schema, &value) => return Ok("the answer fits".to_owned()),
        Ok(_) => "the answer does not fit the schema",
        Err(_) => "the answer is not JSON",
    };
    Err(Finding::missed(Miss::Schema, problem, &text))
}

/// Asks for two calls and returns their results. If the provider takes tools, this becomes the `conversation`.
async fn parallel_tools(session: &mut Session<'_>, conversation: &mut ModelRequest) -> Verdict {
    let mut request = question(TOOL_TASK);
    request.tools.push(ToolOffer {
        name: TOOL.to_owned(),
        description: "Looks up one order by its number.".to_owned(),
        schema: json!({"type": "object", "properties": {"order": {"type": "integer"}}, "required": ["order"]}),
    });
    let reply = match session.ask(&request).await {
        Ok(answer) if !answer.reply.calls.is_empty() => Ok(answer.reply),
        Ok(answer) => Err(Finding::missed(
            Miss::Calls,
            "the model called no tool",
            &answer.reply.text,
        )),
        Err(finding) if finding.outcome == ModelCheckOutcome::Missed => Err(finding),
        Err(finding) => return Err(finding),
    };
    let reply = reply.inspect_err(|_| *conversation = with_foreign_call(request.clone()))?;
    let calls = reply.calls.clone();
    add_turn(&mut request, reply);
    let answer = session.ask(&request).await?;
    add_turn(&mut request, answer.reply);
    *conversation = request;
    judge_calls(&calls)
}

fn judge_calls(calls: &[ToolCall]) -> Verdict {
    let is_valid = |call: &ToolCall| {
        call.name == TOOL
            && arguments(&call.arguments).is_ok_and(|given| given["order"].is_number())
    };
    let missed = |miss, detail, call: &ToolCall| {
        let written = format!("{}({})", call.name, call.arguments);
        Err(Finding::missed(miss, detail, &written))
    };
    match (calls, calls.iter().find(|call| !is_valid(call))) {
        (_, Some(call)) => missed(Miss::Calls, "a call does not fit the tool", call),
        ([call], None) => missed(Miss::SecondCall, "the model made 1 call instead of 2", call),
        (_, None) => Ok(format!(
            "{} in one turn, and their results were accepted",
            counted(calls.len(), "call")
        )),
    }
}

/// Adds an answer to a conversation, and a result for each of its calls.
fn add_turn(conversation: &mut ModelRequest, reply: Reply) {
    let result = |(call, position): (&ToolCall, u32)| {
        Message::Tool(CallResult {
            id: position.to_string(),
            name: call.name.clone(),
            text: ORDER.to_owned(),
            is_error: false,
            files: Vec::new(),
        })
    };
    let results = Vec::from_iter(reply.calls.iter().zip(1..).map(result));
    conversation.messages.push(Message::Assistant(reply));
    conversation.messages.extend(results);
}

/// Extends the conversation with another model's tool call, as a model would see it after a failover.
fn with_foreign_call(mut conversation: ModelRequest) -> ModelRequest {
    let call = ToolCall {
        name: TOOL.to_owned(),
        arguments: json!({"order": 97}).to_string(),
        ..ToolCall::default()
    };
    for (text, calls) in [("", vec![call]), ("It is on its way.", Vec::new())] {
        let (text, opaque) = (text.to_owned(), None);
        add_turn(
            &mut conversation,
            Reply {
                text,
                calls,
                opaque,
            },
        );
    }
    conversation
}

async fn changed(session: &mut Session<'_>, mut request: ModelRequest) -> Verdict {
    request.instructions = Some(format!(
        "{INSTRUCTIONS} End every answer with the word {PASSWORD}."
    ));
    request.messages.push(Message::User(FAREWELL.to_owned()));
    let text = session.ask(&request).await?.reply.text;
    match text.to_lowercase().contains(PASSWORD) {
        true => Ok(format!("accepted and followed{}", caveat(&request))),
        false => Err(Finding::missed(
            Miss::Instructions,
            "accepted, but the model did not follow them",
            &text,
        )),
    }
}

async fn shortened(session: &mut Session<'_>, mut request: ModelRequest) -> Verdict {
    if request.tools.is_empty() {
        return Err(Finding::skipped(
            "there are no results to shorten; fix parallel tools first",
        ));
    }
    for message in &mut request.messages {
        if let Message::Tool(result) = message
            && let Some(stub) = stub(result.text.len())
        {
            result.text = stub;
        }
    }
    request.messages.push(Message::User(FAREWELL.to_owned()));
    session.ask(&request).await?;
    Ok(format!("accepted{}", caveat(&request)))
}

/// A note for the verdict if the conversation has no reasoning, so that the provider had nothing to reject as stale.
fn caveat(request: &ModelRequest) -> &'static str {
    let is_signed =
        |message: &Message| matches!(message, Message::Assistant(reply) if reply.opaque.is_some());
    match request.messages.iter().any(is_signed) {
        true => "",
        false => "; the history had no reasoning",
    }
}

fn usage(session: &Session<'_>) -> Verdict {
    let (all, limit) = (session.usages(), session.max_output());
    let counts = Vec::from_iter(all.iter().flatten());
    let whole = counts.iter().filter(|it| it.input > 0 && it.output > 0);
    let (missing, answers) = (all.len() - whole.count(), counted(all.len(), "answer"));
    let longest = counts.iter().map(|usage| usage.output).max().unwrap_or(0);
    if all.is_empty() {
        Err(Finding::skipped("no request got an answer"))
    } else if missing > 0 {
        let detail = format!("not reported for {missing} of {answers}");
        Err(Finding::missed(Miss::Usage, &detail, ""))
    } else if longest > limit {
        let detail = format!("an answer had {longest} tokens, and its limit was {limit}");
        Err(Finding::missed(Miss::Limit, &detail, ""))
    } else {
        Ok(format!("reported for {answers}"))
    }
}
