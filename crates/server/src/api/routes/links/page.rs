//! The HTML pages of answer links, on which a person answers a run's question or approval. They work on a phone and
//! without JavaScript, and load nothing but the images of their question.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use crane_actors::clock::Clock;
use crane_core::Timestamp;
use crane_core::event::WaitKind;
use crane_core::plan::Finding;
use crane_core::run::view::{LinkView, OpenWait, PastWait};
use serde_json::Value;

use super::arguments::Calls;
use super::form::{self, Control, Field, Fields, ONLY};
use super::frame::{Standing, nonce, page};
use super::html::Html;
use super::question::Question;
use super::{KEY, WAIT};
use crate::api::http::error::ApiError;
use crate::output::foreign::controls_display;

/// What was sent with a form that the run has refused.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Refused<'a> {
    pub(super) given: &'a Fields,
    pub(super) findings: &'a [Finding],
}

/// The page of a link. If several waits are open, `step` selects one of them.
pub(super) fn show(
    status: StatusCode,
    (view, calls): (&LinkView, &Calls),
    step: Option<&str>,
    refused: Refused<'_>,
) -> Response {
    match super::chosen(view, step) {
        Some(wait) => {
            let question = asked(wait, calls);
            page(status, asking(wait.kind), title(&question), |html| {
                question.write(html);
                // The question of a rewound run can stay open past its deadline, which is then not shown.
                if let Some(until) = wait.until.filter(|at| *at > Clock::system().now()) {
                    html.classed(
                        "p",
                        "until",
                        &format!("Please answer before {}.", time(until)),
                    );
                }
                form(html, wait.kind, wait.schema.as_ref(), Some(wait), refused);
            })
        }
        None if view.open.len() > 1 => page(
            status,
            asking(view.kind),
            "Several questions are open",
            |html| {
                html.line("p", "Choose one:");
                html.element("ul", &[], |html| {
                    for wait in &view.open {
                        choice(html, wait);
                    }
                });
            },
        ),
        None => closed(status, view, refused),
    }
}

fn asking(kind: WaitKind) -> Standing {
    match kind == WaitKind::Approval {
        true => Standing::Open("Your approval is needed"),
        false => Standing::Open("Your answer is needed"),
    }
}

fn title(question: &Question) -> &str {
    question.heading().0.unwrap_or("A question for you")
}

/// A wait in the list of those that are open.
fn choice(html: &mut Html, wait: &OpenWait) {
    let address = format!("?step={}", wait.step);
    html.element("li", &[], |html| {
        html.element("a", &[("href", &address)], |html| {
            html.element("span", &[], |html| {
                html.line("b", &question(wait.kind, wait.text.as_deref()).text);
                html.line("small", wait.step.as_str());
            });
            html.classed("span", "verb", "Answer");
        });
    });
}

/// The page when nothing is open.
fn closed(status: StatusCode, view: &LinkView, refused: Refused<'_>) -> Response {
    let is_ended = view.status.is_ended();
    match &view.last {
        Some(last) => {
            // The files of a question are served only while it is open.
            let question = Question {
                files: Vec::new(),
                ..question(view.kind, last.text.as_deref())
            };
            page(status, ending(last), title(&question), |html| {
                question.write(html);
                let end = if is_ended { " The run has ended." } else { "" };
                html.line("p", &(outcome(last) + end));
            })
        }
        None if is_ended => page(
            status,
            Standing::Idle("Closed"),
            "The run has ended",
            |html| {
                html.line("p", "It needs no answer any more.");
            },
        ),
        None if view.kind == WaitKind::Signal => {
            let question = question(view.kind, Some(&view.name));
            page(status, asking(view.kind), title(&question), |html| {
                let early =
                    "The run does not wait for this yet. It keeps what you send until then.";
                html.line("p", early);
                form(html, view.kind, view.schema.as_ref(), None, refused);
            })
        }
        None => {
            let soon = Standing::Idle("One moment");
            let mut response = page(status, soon, "The question is not open yet", |html| {
                html.line("p", "This page looks again every five seconds.");
            });
            // The person got the link before the run reached its question, so reload the page.
            let headers = response.headers_mut();
            headers.insert(header::REFRESH, HeaderValue::from_static("5"));
            response
        }
    }
}

fn ending(last: &PastWait) -> Standing {
    match (last.answered_at, last.approved) {
        (None, _) => Standing::Idle("Closed"),
        (_, Some(true)) => Standing::Good("Approved"),
        (_, Some(false)) => Standing::Bad("Rejected"),
        (_, None) => Standing::Good("Answered"),
    }
}

/// The outcome of a wait, in a sentence.
fn outcome(last: &PastWait) -> String {
    let Some(at) = last.answered_at else {
        return "Nobody has answered in time, or the run did not need an answer any more."
            .to_owned();
    };
    let verb = match last.approved {
        Some(true) => "approved",
        Some(false) => "rejected",
        None => "answered",
    };
    let by = match last.by.as_deref() {
        Some("link") => " through a link".to_owned(),
        Some(name) => format!(" by {name}"),
        None => String::new(),
    };
    format!("This was {verb}{by} on {}.", time(at))
}

/// The page after an answer.
pub(super) fn thanks(view: &LinkView) -> Response {
    page(
        StatusCode::OK,
        Standing::Good("Received"),
        "Thank you",
        |html| {
            if view.open.is_empty() {
                html.line("p", "Your answer is saved. You can close this page.");
            } else {
                html.line("p", "Your answer is saved.");
                html.element("p", &[], |html| {
                    html.element("a", &[("href", "?")], |html| {
                        html.text("Another question is open")
                    });
                });
            }
        },
    )
}

/// The page of an error.
pub(super) fn error(error: &ApiError) -> Response {
    let status = StatusCode::from_u16(error.error_type.status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let title = match status {
        StatusCode::NOT_FOUND => "This link leads nowhere",
        StatusCode::CONFLICT => "Your answer does not count",
        StatusCode::GONE => "This link has expired",
        status if status.is_server_error() => "This does not work at the moment",
        _ => "This answer cannot be read",
    };
    page(status, Standing::Bad("Sorry"), title, |html| {
        html.line("p", &sentence(&error.detail));
        if !matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE) {
            html.element("p", &[], |html| {
                html.element("a", &[("href", "?")], |html| html.text("Look again"));
            });
        }
    })
}

/// A message as a sentence.
fn sentence(message: &str) -> String {
    let mut rest = message.chars();
    let first = rest.next().into_iter().flat_map(char::to_uppercase);
    first.chain(rest).chain(['.']).collect()
}

/// The question of an open wait.
pub(super) fn asked(wait: &OpenWait, calls: &Calls) -> Question {
    match calls.iter().find(|(step, _)| *step == wait.step) {
        Some((_, call)) => Question::about(call),
        None => question(wait.kind, wait.text.as_deref()),
    }
}

fn question(kind: WaitKind, text: Option<&str>) -> Question {
    let text = text.unwrap_or("Your answer");
    match kind {
        WaitKind::Signal => Question::read(&format!("Send \u{201c}{text}\u{201d}")),
        WaitKind::Time
        | WaitKind::Approval
        | WaitKind::Ask
        | WaitKind::Retry
        | WaitKind::Breaker
        | WaitKind::Rate
        | WaitKind::Concurrency
        | WaitKind::Diverged
        | WaitKind::AllBusy
        | WaitKind::NoWorker
        | WaitKind::Child
        | WaitKind::Paused
        | WaitKind::Budget => Question::read(text),
    }
}

/// A time to the minute, such as `2026-01-02 at 03:04 UTC`.
fn time(at: Timestamp) -> String {
    let text = at.to_string();
    match (text.get(..10), text.get(11..16)) {
        (Some(date), Some(time)) => format!("{date} at {time} UTC"),
        _ => text,
    }
}

/// Writes the form for an answer. A hidden field names the exact wait, or holds an idempotency key if none is open, so
/// that a second click cannot answer another question.
fn form(
    html: &mut Html,
    kind: WaitKind,
    schema: Option<&Value>,
    wait: Option<&OpenWait>,
    refused: Refused<'_>,
) {
    for Finding { path, message } in refused.findings {
        let text = match path.as_str() {
            path if message.starts_with(&format!("{path} ")) || path.is_empty() => message.clone(),
            path => format!("{path}: {message}"),
        };
        html.classed("p", "wrong", &text);
    }
    html.element("form", &[("method", "post")], |html| {
        let (name, value) = match wait {
            Some(wait) => (WAIT, format!("{}#{}", wait.step, wait.attempt)),
            None => (KEY, nonce()),
        };
        html.void(
            "input",
            &[("type", "hidden"), ("name", name), ("value", &value)],
        );
        if kind == WaitKind::Approval {
            let comment = text_of(refused.given, "comment").unwrap_or_default();
            html.element("label", &[], |html| {
                html.text("Comment (optional)");
                html.element("textarea", &[("name", "comment"), ("rows", "2")], |html| {
                    html.value(comment);
                });
            });
            html.element("div", &[("class", "actions")], |html| {
                for (value, text) in [("yes", "Approve"), ("no", "Reject")] {
                    let button = [("type", "submit"), ("name", "approved"), ("value", value)];
                    html.element("button", &button, |html| html.text(text));
                }
            });
            return;
        }
        for field in form::fields(schema) {
            let given = text_of(refused.given, field.name).map(str::to_owned);
            let is_required = field.is_required || kind == WaitKind::Ask && schema.is_none();
            let text = given.unwrap_or_else(|| field.default());
            html.element("label", &[], |html| label(html, &field, &text, is_required));
        }
        html.element("div", &[("class", "actions")], |html| {
            html.element("button", &[("type", "submit")], |html| html.text("Send"));
        });
    });
}

fn text_of<'f>(given: &'f Fields, name: &str) -> Option<&'f str> {
    let (_, text) = given.iter().find(|(known, _)| known == name)?;
    Some(text)
}

/// A field with its name and what the schema states about it.
fn label(html: &mut Html, field: &Field<'_>, text: &str, is_required: bool) {
    let name = match field.name {
        ONLY => "Your answer",
        name => name,
    };
    html.text(field.words("title").unwrap_or(name));
    if let Some(description) = field.words("description") {
        html.line("small", description);
    }
    if text.contains(|character| character != '\r' && controls_display(character)) {
        html.line("small", &format!("The value has hidden characters: {text}"));
    }
    let mut attributes = vec![("name", field.name)];
    attributes.extend(is_required.then_some(("required", "")));
    let choices = |html: &mut Html, choices: &[(String, String)]| {
        html.element("select", &attributes, |html| {
            for (value, shown) in choices {
                let mut option = vec![("value", value.as_str())];
                option.extend((value == text).then_some(("selected", "")));
                html.element("option", &option, |html| html.text(shown));
            }
        });
    };
    let nothing = || (String::new(), "\u{2013}".to_owned());
    match field.control() {
        Control::Line(kind) => {
            attributes.extend([("type", kind), ("value", text)]);
            html.void("input", &attributes);
        }
        Control::Number { is_whole } => {
            let step = if is_whole { "1" } else { "any" };
            attributes.extend([("type", "number"), ("step", step), ("value", text)]);
            html.void("input", &attributes);
        }
        Control::YesNo => {
            let words = [("yes", "Yes"), ("no", "No")];
            let words = words.map(|(value, shown)| (value.to_owned(), shown.to_owned()));
            let all: Vec<_> = std::iter::once(nothing()).chain(words).collect();
            choices(html, &all);
        }
        Control::Choice(values) => {
            let values = values.iter().map(form::shown);
            let values = values.map(|value| (value.clone(), value));
            let all: Vec<_> = std::iter::once(nothing()).chain(values).collect();
            choices(html, &all);
        }
        Control::Lines => {
            attributes.push(("rows", "4"));
            html.element("textarea", &attributes, |html| html.value(text));
        }
        Control::Json => {
            attributes.extend([("rows", "6"), ("placeholder", "JSON")]);
            html.element("textarea", &attributes, |html| html.value(text));
        }
    }
}
