//! The difference, the two encoders and the two readers of bodies, without a node.

use crane_core::Json;
use crane_core::run::view::chat::{Answer, Call, CallState, Part, Status, Text};
use serde_json::{Value, json};

use super::ag_ui::encode::EventEncoder;
use super::ai_sdk::encode::PartEncoder;
use super::difference::{Baseline, Diverged, digest};
use super::encoder::{Cut, Encoder, Reach};
use super::{ag_ui, ai_sdk};

fn text(id: &str, text: &str, is_done: bool, version: u32) -> Part {
    let mut text = Text::new(id.to_owned(), text.to_owned(), is_done);
    (text.begins_step, text.version) = (id == "later", version);
    Part::Text(text)
}

fn call_with(input: &str, state: CallState) -> Part {
    let input = Json::from_trusted(input);
    Part::Call(Call::new("c".to_owned(), "pay".to_owned(), input, state))
}

fn call(state: CallState) -> Part {
    call_with(r#"{"sum":5}"#, state)
}

fn asking() -> CallState {
    let (approval, until) = ("c-1".to_owned(), None);
    CallState::Asking { approval, until }
}

fn done() -> CallState {
    CallState::Done(Json::from_trusted("7"))
}

fn answer(status: Status, parts: Vec<Part>) -> Answer {
    Answer::new("run".to_owned(), status, parts)
}

fn running(parts: Vec<Part>) -> Answer {
    answer(Status::Running, parts)
}

fn events(out: &str) -> Vec<Value> {
    let data = out.lines().filter_map(|line| line.strip_prefix("data: "));
    let parse = |data| serde_json::from_str(data).unwrap_or_else(|_| json!({ "type": data }));
    data.map(parse).collect()
}

/// The type of each event, with its delta.
fn brief(out: &str) -> Vec<String> {
    let brief = |event: &Value| {
        let words = ["type", "delta"].map(|name| event[name].as_str());
        Vec::from_iter(words.into_iter().flatten()).join(" ")
    };
    events(out).iter().map(brief).collect()
}

fn told(
    encoder: &mut dyn Encoder,
    had: &mut Baseline,
    answer: &Answer,
) -> Result<Vec<String>, Diverged> {
    let mut out = String::new();
    had.advance(answer, &mut |change| encoder.change(change, &mut out))?;
    Ok(brief(&out))
}

fn parts(had: &mut Baseline, answer: &Answer) -> Result<Vec<String>, Diverged> {
    told(&mut PartEncoder::new(Reach::Answer), had, answer)
}

/// What the AI SDK has after it has approved the call of this answer, as it posts that.
fn approved(answer: &Answer) -> Baseline {
    let mut message = ai_sdk::encode::answer(answer);
    message["parts"][1]["state"] = "approval-responded".into();
    message["parts"][1]["approval"]["approved"] = true.into();
    let body = json!({ "messages": [message, { "role": "user" }], "messageId": "run" });
    let (posted, had) = ai_sdk::request::parse(body.to_string().as_bytes()).unwrap();
    assert_eq!(posted.decisions[0].approval, "c-1");
    had.unwrap().1
}

#[test]
fn a_page_gets_each_word_and_each_state_once() {
    let (had, first) = (&mut Baseline::default(), || text("t", "Grüße", true, 0));
    let last = vec![first(), call(done()), text("later", "Paid", true, 0)];
    let stages: [(Vec<Part>, &[&str]); 5] = [
        (
            vec![text("t", "Grü", false, 0)],
            &["text-start", "text-delta Grü"],
        ),
        (vec![text("t", "Grüße", false, 0)], &["text-delta ße"]),
        (
            vec![first(), call(CallState::Running)],
            &["text-end", "tool-input-available"],
        ),
        (vec![first(), call(asking())], &["tool-approval-request"]),
        (
            last,
            &[
                "tool-output-available",
                "start-step",
                "text-start",
                "text-delta Paid",
                "text-end",
            ],
        ),
    ];
    for (now, expected) in stages {
        let now = running(now);
        assert_eq!(parts(had, &now).unwrap(), expected);
        assert_eq!(parts(had, &now), Ok(Vec::new()));
    }
}

#[test]
fn what_does_not_extend_the_page_has_diverged() {
    let open = || text("t", "Hel", false, 0);
    for (had, now) in [
        (vec![open()], vec![]),
        (vec![open()], vec![text("t", "Help", false, 1)]),
        (vec![open()], vec![text("t", "He", false, 0)]),
        (vec![open()], vec![text("u", "Hello", false, 0)]),
        (vec![open()], vec![call(done()), open()]),
        (
            vec![text("t", "Hel", true, 0)],
            vec![text("t", "Hello", true, 0)],
        ),
        (
            vec![call(CallState::Failed)],
            vec![call(CallState::Running)],
        ),
        (
            vec![call(asking())],
            vec![call_with(r#"{"sum":1}"#, done())],
        ),
    ] {
        let had = running(had);
        assert_eq!(parts(&mut Baseline::of(&had), &had), Ok(Vec::new()));
        let found = parts(&mut Baseline::of(&had), &running(now));
        assert_eq!(found, Err(Diverged), "{had:?}");
    }
}

#[test]
fn a_replay_asks_again_only_for_a_denied_call() {
    let replay = |state| parts(&mut Baseline::default(), &running(vec![call(state)])).unwrap();
    assert_eq!(replay(done())[1..], ["tool-output-available"]);
    assert_eq!(replay(CallState::Failed)[1..], ["tool-output-error"]);
    let denied = ["tool-approval-request", "tool-output-denied"];
    assert_eq!(replay(CallState::Denied)[1..], denied);
}

#[test]
fn the_response_to_an_approval_has_only_what_is_new_and_leaves_nothing_to_post_again() {
    let with = |words, status, state| answer(status, vec![text("t", words, true, 3), call(state)]);
    let asked = with("Pay?", Status::Asking, asking());
    let response = |now| parts(&mut approved(&asked), &now);
    let runs = response(with("Pay?", Status::Running, CallState::Running));
    assert_eq!(runs, Ok(Vec::new()));
    for (status, state, expected) in [
        (Status::Completed, done(), "tool-output-available"),
        (Status::Completed, CallState::Denied, "tool-output-denied"),
        (
            Status::Completed,
            CallState::Running,
            "tool-input-available",
        ),
        (Status::Asking, asking(), "tool-approval-request"),
    ] {
        assert_eq!(response(with("Pay?", status, state)).unwrap(), [expected]);
    }
    assert_eq!(
        response(with("Pay!", Status::Completed, done())),
        Err(Diverged)
    );
}

#[test]
fn only_a_cut_is_an_error_part() {
    for (cut, expected) in [
        (None, "finish [DONE]"),
        (Some(Cut::Stopping), "finish error [DONE]"),
    ] {
        let (mut encoder, mut out) = (PartEncoder::new(Reach::Answer), String::new());
        encoder.rest(&answer(Status::Failed, Vec::new()), &mut out);
        encoder.close(cut, &mut out);
        assert_eq!(brief(&out).join(" "), expected);
        assert_eq!(events(&out)[0]["messageMetadata"]["status"], "failed");
    }
}

#[test]
fn ag_ui_continues_behind_the_messages_that_its_client_posts() {
    let asked = answer(
        Status::Asking,
        vec![text("t", "Pay?", true, 0), call(asking())],
    );
    let mut messages = vec![json!({ "id": "u", "role": "user", "content": "Hi" })];
    messages.extend(ag_ui::encode::answer(&asked));
    let body = json!({ "messages": messages }).to_string();
    let response = |id, words| {
        let mut had = ag_ui::request::parse(body.as_bytes()).unwrap().baseline;
        let now = running(vec![text(id, words, true, 0), call(done())]);
        told(&mut EventEncoder::default(), &mut had, &now)
    };
    assert_eq!(
        response("t", "Pay?").unwrap(),
        ["TOOL_CALL_RESULT", "CUSTOM"]
    );
    assert_eq!(response("t", "Pay? Now?"), Err(Diverged));
    assert_eq!(response("regenerated", "Pay?"), Err(Diverged));
}

#[test]
fn a_snapshot_ends_open_texts_and_first_empties_a_client_whose_order_would_be_wrong() {
    let all = Vec::from(["a", "b", "t"].map(|id| json!({ "id": id, "role": "assistant" })));
    for (has, sizes) in [(&["a", "gone", "b"][..], &[3][..]), (&["b"], &[0, 3])] {
        let order = has.iter().copied().map(digest).collect();
        let mut encoder = EventEncoder::new(Default::default(), 50, order);
        let (had, mut out) = (&mut Baseline::default(), String::new());
        told(&mut encoder, had, &running(vec![text("t", "He", false, 0)])).unwrap();
        encoder.snapshot(all.clone(), &mut out);
        let events = events(&out);
        assert_eq!(events[0]["type"], "TEXT_MESSAGE_END");
        let size = |event: &Value| event["messages"].as_array().unwrap().len();
        assert_eq!(Vec::from_iter(events[1..].iter().map(size)), sizes);
        let more = told(
            &mut encoder,
            had,
            &running(vec![text("t", "Hey", false, 0)]),
        );
        assert_eq!(
            more.unwrap(),
            ["TEXT_MESSAGE_START", "TEXT_MESSAGE_CONTENT y"]
        );
    }
}

#[test]
fn an_ag_ui_run_ends_as_its_last_answer_does() {
    for (status, state, place, expected) in [
        (Status::Completed, done(), "/outcome/type", "success"),
        (
            Status::Stopped,
            CallState::Failed,
            "/outcome/type",
            "cancelled",
        ),
        (Status::Asking, asking(), "/outcome/interrupts/0/id", "c-1"),
        (Status::Failed, CallState::Failed, "/code", "failed"),
    ] {
        let (mut encoder, mut out) = (EventEncoder::default(), String::new());
        encoder.rest(&answer(status, vec![call(state)]), &mut out);
        encoder.close(None, &mut out);
        assert_eq!(events(&out)[0].pointer(place).unwrap(), expected);
    }
}

#[test]
fn an_error_names_its_place_in_the_body() {
    let user = |part| json!({ "id": "u", "role": "user", "parts": [part], "content": [part] });
    let place = |error: crate::api::ApiError| error.details["errors"][0]["path"].clone();
    let file = json!({ "type": "file", "url": { "$file": {} } });
    for (body, expected) in [
        (json!([]), ""),
        (json!({ "messages": [] }), "messages"),
        (
            json!({ "messages": [1, user(file)] }),
            "messages[1].parts[0].url",
        ),
        (
            json!({ "message": user(json!({ "type": "text" })) }),
            "message.parts[0].text",
        ),
        (
            json!({ "message": { "id": "a", "role": "assistant", "parts": [] } }),
            "message.parts",
        ),
        (json!({ "message": { "role": "system" } }), "message.role"),
        (json!({ "trigger": "other" }), "trigger"),
    ] {
        let refused = ai_sdk::request::parse(body.to_string().as_bytes());
        assert_eq!(place(refused.unwrap_err()), expected);
    }
    let image = json!({ "type": "image", "source": { "type": "file", "value": "1" } });
    let resume =
        json!([{ "interruptId": "i", "status": "resolved", "payload": { "approved": 1 } }]);
    for (body, expected) in [
        (json!({}), "messages"),
        (
            json!({ "messages": [user(image)] }),
            "messages[0].content[0].source.type",
        ),
        (
            json!({ "messages": [], "resume": resume }),
            "resume[0].payload.approved",
        ),
        (
            json!({ "messages": [], "runId": "x".repeat(2_000) }),
            "runId",
        ),
    ] {
        let refused = ag_ui::request::parse(body.to_string().as_bytes());
        assert_eq!(place(refused.unwrap_err()), expected);
    }
    let cut = ag_ui::request::parse(b"{\n\"messages\": [").unwrap_err();
    assert_eq!(
        (cut.error_type.status(), &cut.details["line"]),
        (400, &json!(2))
    );
}
