//! Which texts a page sees, and how they grow and start over.

use super::super::proxy::{digest, reply_with};
use super::*;
use crate::model::ModelFailure;
use crate::proxy::{Piece, RequestDigest};

/// A request with these settings, behind a long prompt.
fn asking(settings: Value, text: &str) -> RequestDigest {
    let mut head = json!({"instructions": "Help. ".repeat(9_000)});
    if let (Value::Object(head), Value::Object(settings)) = (&mut head, settings) {
        head.extend(settings);
    }
    RequestDigest {
        head: Piece::plain(Json::from_value(&head)),
        ..digest("", &[text])
    }
}

/// A turn with a proxied answer for each text. One that begins with `~` has streamed, and one with `{` had a schema.
fn answered(texts: &[&str]) -> Flow {
    let mut flow = turn();
    flow.say(json!({"proxy": proxy::opening("key1", 0)}));
    for text in texts {
        let format = text.contains('{').then(|| json!({"type": "json_object"}));
        let settings = json!({"stream": text.starts_with('~'), "response_format": format});
        let request = flow.request(asking(settings, text));
        let call = flow.begin(&request);
        flow.report(call.address.as_str(), reply_with(text, 5, |_| ()));
    }
    flow
}

fn failure(kind: ErrorKind) -> Outcome {
    Outcome::Unanswered(ModelFailure {
        error: ToolError::new(kind, "no luck"),
        is_billed: false,
    })
}

impl Page {
    fn version(&self) -> u32 {
        match self.parts()[..] {
            [Part::Text(text), ..] => text.version,
            _ => panic!("no text"),
        }
    }
}

#[test]
fn a_text_grows_until_the_record_has_it_and_starts_over_with_its_attempt() {
    let (mut flow, mut page) = (turn(), Page::with(json!({})));
    flow.say(json!({"calls": [llm("a")]}));
    page.hear(&flow, "order.llm.1", 0, "Grü");
    page.hear(&flow, "order.llm.1", 3, "ß dich");
    assert_eq!(page.sees(&flow), "<Hi> running[Grüß dich…]");
    let first = page.version();
    flow.report("order.llm.1", Outcome::Lost);
    assert_eq!(page.sees(&flow), "<Hi> running[]");
    page.hear(&flow, "order.llm.1", 0, "Hel");
    let second = page.version();
    flow.report("order.llm.1", agents::answered("Hello", &[]));
    assert_eq!(page.sees(&flow), "<Hi> running[Hello]");
    assert!(first != second && second == page.version());
}

#[test]
fn a_text_that_comes_again_counts_once_and_one_with_a_gap_waits_for_the_record() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"steps": ["write"]})));
    flow.say(json!({"calls": [local("a", "write")]}));
    let mut hear = |from, text| {
        page.hear(&flow, "order.write.1", from, text);
        (page.sees(&flow), page.version())
    };
    hear(0, "one ");
    assert_eq!(hear(0, "one two "), ("<Hi> running[one two …]".into(), 0));
    assert_eq!(hear(20, "five"), ("<Hi> running[one two …]".into(), 0));
    assert_eq!(hear(0, "three"), ("<Hi> running[three…]".into(), 1));
    flow.say(json!({"results": [done("a")]}));
    assert_eq!(page.sees(&flow), "<Hi> running[a done]");
    assert_eq!(page.version(), 2);
}

#[test]
fn a_stopped_turn_keeps_no_text_that_is_not_recorded() {
    let (mut flow, mut page) = (turn(), Page::with(json!({})));
    flow.say(json!({"calls": [llm("a")]}));
    page.hear(&flow, "order.llm.1", 0, "Hel");
    flow.turn([Input::Cancel]);
    for step in ["order.llm.1", "order:code"] {
        if flow.status(step) == StepStatus::Running {
            flow.report(step, Outcome::Interrupted);
        }
    }
    assert_eq!(page.sees(&flow), "<Hi> stopped[]");
}

#[test]
fn a_text_that_has_nothing_yet_holds_back_what_follows() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"tools": ["find"]})));
    flow.say(json!({"calls": [llm("a"), llm("b"), local("c", "find")]}));
    page.hear(&flow, "order.llm.2", 0, "Second");
    assert_eq!(page.sees(&flow), "<Hi> running[]");
    page.hear(&flow, "order.llm.1", 0, "First");
    assert_eq!(page.sees(&flow), "<Hi> running[First…|Second…|find{id:c}]");
}

#[test]
fn steps_replace_the_model_calls_of_the_function_itself() {
    let mut flow = turn();
    flow.say(json!({"proxy": proxy::opening("key1", 0), "calls": [local("a", "draft")]}));
    for (parent, text) in [(Some("a"), "Inside"), (None, "Outside")] {
        let mut request = flow.request(asking(json!({"stream": true}), &text.repeat(500)));
        request.parent = parent.map(Arc::from);
        let call = flow.begin(&request);
        flow.report(call.address.as_str(), reply_with(text, 5, |_| ()));
    }
    flow.say(json!({"results": [done("a")], "calls": [{"id": "c", "workflow": "child"}]}));
    flow.say_as("order.child.1", json!({"calls": [llm("d")]}));
    flow.report("order.child.1.llm.1", agents::answered("Nested", &[]));
    flow.run_local(local("e", "lookup"));
    for (steps, texts) in [
        (Value::Null, "Outside"),
        (json!([]), ""),
        (json!(["draft"]), "Inside"),
        (json!(["order.child", "model"]), "Outside|Nested"),
        (json!(["*"]), "Inside|Outside|Nested"),
        (json!(["lookup"]), "e done"),
    ] {
        let wanted = format!("<Hi> running[{texts}]");
        assert_eq!(seen(&flow, json!({ "steps": steps })), wanted);
    }
}

#[test]
fn an_answer_that_did_not_stream_is_shown_only_in_place_of_any_other() {
    for (texts, result, shown, warnings) in [
        (&["a", "~b", "~{c", "~d", "e"][..], Value::Null, "~b|~d", 0),
        (&["a", "b", "{c"], Value::Null, "b", 0),
        (&["a", "b"], json!("No."), "No.", 0),
        (&["a", "b"], json!("b"), "b", 0),
        (&["a", "b"], json!({"blocked": true}), "", 1),
        (&["a"], json!(""), "", 1),
        (&["a"], json!(false), "", 1),
        (&["~{a"], Value::Null, "", 1),
        (&["~a", "b"], json!({}), "~a", 0),
        (&[], json!({}), "", 0),
    ] {
        let mut flow = answered(texts);
        let all = format!("<Hi> running[{}]", texts.join("|"));
        assert_eq!(seen(&flow, json!({"unstreamed": true})), all);
        flow.say(json!({"end": {"output": result}}));
        assert_eq!(seen(&flow, json!({})), format!("<Hi> completed[{shown}]"));
        assert_eq!(flow.bench.run.warnings().count(), warnings, "{texts:?}");
    }
}

#[test]
fn a_question_to_the_page_shows_the_last_text_before_it() {
    for (texts, kind, wanted) in [
        (&["a", "b", "{c", ""][..], "string", "completed[b|Send?]"),
        (&["a", "~b"], "string", "completed[~b|Send?]"),
        (&["a"], "integer", "waiting[]"),
    ] {
        let mut flow = answered(texts);
        flow.say(json!({"calls": [ask("Send", json!({"type": kind}))]}));
        assert_eq!(seen(&flow, json!({})), format!("<Hi> {wanted}"));
        assert!(!seen(&flow, json!({"steps": []})).contains('|'));
    }
}

#[test]
fn an_answer_that_comes_after_a_question_stays_hidden() {
    let (mut flow, mut page) = (answered(&[]), Page::with(json!({})));
    let request = flow.request(asking(json!({}), "late"));
    flow.begin(&request);
    page.hear(&flow, "order.model.1", 0, "late");
    flow.say(json!({"calls": [ask("Send", Value::Null)]}));
    assert_eq!(page.sees(&flow), "<Hi> completed[Send?]");
    flow.report("order.model.1", reply_with("late", 5, |_| ()));
    assert_eq!(page.sees(&flow), "<Hi> completed[Send?]");
}

#[test]
fn an_answer_with_a_schema_is_no_text() {
    for (schema, wanted) in [(Value::Null, "{text:7}…"), (json!({}), "")] {
        for (tool, step) in [("llm", "order.llm.1"), ("agent", "order.agent.1.1")] {
            let (mut flow, mut page) = (turn(), Page::with(json!({})));
            let mut call = json!({"id": "a", "tool": tool, "input": {"prompt": "p"}});
            if !schema.is_null() {
                call["input"]["schema"] = schema.clone();
            }
            flow.say(json!({"calls": [call]}));
            page.hear(&flow, step, 0, r#"{"text":7}"#);
            assert_eq!(page.sees(&flow), format!("<Hi> running[{wanted}]"));
        }
    }
}

#[test]
fn an_agent_shows_its_turns_but_no_summary() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"tools": ["orders.find"]})));
    let input = json!({"prompt": "p", "tools": ["orders.find", "mail.send"]});
    flow.say(json!({"calls": [{"id": "a", "tool": "agent", "input": input}]}));
    let (first, second) = ("order.agent.1.1", "order.agent.1.2");
    flow.report(
        first,
        agents::answered("Looking.", &[agents::FIND, agents::MAIL]),
    );
    flow.report("order.agent.1.1.1", ok(&json!("found")));
    flow.report("order.agent.1.1.2", ok(&json!("é".repeat(500_000))));
    while !flow.bench.run.is_summary(flow.bench.index(second)) {
        flow.report(second, failure(ErrorKind::ContextFull));
    }
    let before = "Looking.|orders.find{id:1}=found";
    page.hear(&flow, second, 0, "All results");
    assert_eq!(page.sees(&flow), format!("<Hi> running[{before}]"));
    flow.report(second, agents::answered("All results", &[]));
    flow.report("order.agent.1.3", agents::answered("Here.", &[]));
    assert_eq!(page.sees(&flow), format!("<Hi> running[{before}|^Here.]"));
}

#[test]
fn a_text_begins_a_step_only_if_the_calls_before_it_had_ended() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"tools": ["find"]})));
    flow.say(json!({"calls": [local("a", "find"), llm("b")]}));
    flow.report("order.llm.1", agents::answered("Meanwhile", &[]));
    flow.pass(1);
    flow.say(json!({"results": [done("a")]}));
    flow.run_local(local("c", "find"));
    flow.say(json!({"end": {"output": "Bye"}}));
    let wanted = "<Hi> completed[find{id:a}=a done|Meanwhile|find{id:c}=c done|^Bye]";
    assert_eq!(page.sees(&flow), wanted);
}
