//! A turn as the page of a chat sees it: a page that follows the events, and one that loads the record, agree.

mod calls;
mod texts;

use super::*;
use crate::concurrency::thread::{Handover, JoinEnd, Opening, Sent, Thread};
use crate::delta::StepDelta;
use crate::model::{Reply, ToolCall};
use crate::proxy::StoredAnswer;
use crate::run::view::chat::{
    self, CallState, Message, Part, Sight, Status, TurnMessages, open_question, run_of_id,
};
use crate::run::view::event_view;

/// The turn of a thread that lets pages confirm `refund` and `approval`. Nearly all of its values are payloads.
fn waiting() -> Flow {
    let mut flow = Flow::on(Bench::limited(Limits {
        inline_bytes: 12,
        ..Limits::default()
    }));
    let mut submit = submit_plan(&load(&order(json!({}))));
    if let Input::Submit(submission) = &mut submit {
        submission.accepted.input = Json::from_value(&json!({"customer": "ada", "text": "Hi"}));
    }
    let mut thread = Thread::named("order", "ada", None);
    thread.confirm = ["refund", "orders.refund", "approval"]
        .map(Arc::from)
        .into();
    let opening = Opening {
        thread: Some(thread),
        sent: Some(Sent::new("m1", "p", 0, None)),
        ..Opening::default()
    };
    flow.turn([submit, Input::Open(Box::new(opening)), Input::Start]);
    flow
}

fn turn() -> Flow {
    let mut flow = waiting();
    flow.turn([Input::AdmitTurn(Round(1), Box::<Handover>::default())]);
    flow
}

fn llm(id: &str) -> Value {
    json!({"id": id, "tool": "llm", "input": {"prompt": id}})
}

fn ask(id: &str, schema: Value) -> Value {
    json!({"id": id, "wait": {"ask": format!("{id}?"), "schema": schema}})
}

/// The text of a provider is its body, and it calls a tool with the argument `order`.
fn proxied_reply(route: &str, answer: &StoredAnswer) -> Option<Reply> {
    let call = ToolCall {
        id: "7".to_owned(),
        name: "find".to_owned(),
        arguments: r#"{"order":"7"}"#.to_owned(),
    };
    (route == "chat").then(|| Reply {
        text: answer.body.clone(),
        calls: vec![call],
        opaque: None,
    })
}

/// The messages of a page that loads the stored run, and how many payloads were read for them.
fn loaded(flow: &Flow, sight: &Arc<Sight>) -> (TurnMessages, usize) {
    let (mut view, run) = (TurnMessages::new(sight.clone()), flow.bench.replayed());
    let mut reads = 0;
    while let Err(wanted) = view.update(&run, &proxied_reply) {
        let whole = flow.bench.store.read(&wanted.value);
        let start = &whole.as_str()[..wanted.bytes.min(whole.size())];
        view.lend(&wanted, start.to_owned());
        reads += 1;
    }
    (view, reads)
}

/// A page that gets each event as the API shows it.
struct Page {
    sight: Arc<Sight>,
    run: Run,
    view: TurnMessages,
}

impl Page {
    fn with(sight: Value) -> Self {
        let sight: Arc<Sight> = Arc::new(serde_json::from_value(sight).unwrap());
        Self {
            view: TurnMessages::new(sight.clone()),
            run: Run::empty(Bench::empty().run.id),
            sight,
        }
    }

    fn follow(&mut self, flow: &Flow) {
        let records = flow.bench.records_with_values();
        for record in &records[self.run.seq.0 as usize..] {
            let event = event_view(&flow.bench.run, record, self.run.round);
            let read = record_of(&self.run, &serde_json::to_string(&event).unwrap());
            self.run.apply(&read.unwrap()).unwrap();
            self.view.update(&self.run, &proxied_reply).unwrap();
        }
    }

    fn hear(&mut self, flow: &Flow, step: &str, from: usize, text: &str) {
        self.follow(flow);
        let piece = StepDelta {
            step: Address::new(step),
            attempt: flow.bench.run.last_attempt(flow.bench.index(step)),
            from,
            text: text.to_owned(),
        };
        self.view.add_text(&self.run, &piece);
    }

    /// Its messages in short. Unless it has live text, they are compared with those of a page that loads now.
    #[track_caller]
    fn sees(&mut self, flow: &Flow) -> String {
        self.follow(flow);
        let is_live = |part: &Part| matches!(part, Part::Text(text) if !text.is_done);
        if !self.parts().into_iter().any(is_live) {
            let stored = loaded(flow, &self.sight).0;
            assert_eq!(unversioned(&self.view), unversioned(&stored));
        }
        Vec::from_iter(self.view.messages().iter().map(line)).join(" ")
    }

    fn parts(&self) -> Vec<&Part> {
        let messages = self.view.messages().iter();
        let answers = messages.filter_map(|message| match message {
            Message::Answer(answer) => Some(&answer.parts),
            Message::User(_) => None,
        });
        answers.flatten().collect()
    }
}

/// What a page with this sight sees.
#[track_caller]
fn seen(flow: &Flow, sight: Value) -> String {
    Page::with(sight).sees(flow)
}

fn unversioned(view: &TurnMessages) -> Vec<Message> {
    let mut messages = view.messages().to_vec();
    for message in &mut messages {
        if let Message::Answer(answer) = message {
            for part in &mut answer.parts {
                if let Part::Text(text) = part {
                    text.version = 0;
                }
            }
        }
    }
    messages
}

/// `^` stands before a text that begins a step, and `…` behind one that is not done.
fn line(message: &Message) -> String {
    let part = |part: &Part| match part {
        Part::Text(text) => {
            let start = if text.begins_step { "^" } else { "" };
            format!(
                "{start}{}{}",
                text.text,
                if text.is_done { "" } else { "…" }
            )
        }
        Part::Call(chat::Call {
            name, input, state, ..
        }) => match state {
            CallState::Running => format!("{name}{input}"),
            CallState::Asking { .. } => format!("{name}{input}?"),
            CallState::Done(output) => format!("{name}{input}={output}"),
            CallState::Denied => format!("{name}{input} denied"),
            CallState::Failed => format!("{name}{input} failed"),
            CallState::Unanswered => format!("{name}{input} unanswered"),
        },
    };
    match message {
        Message::User(message) => format!("<{}>", message.text),
        Message::Answer(answer) => {
            let parts = Vec::from_iter(answer.parts.iter().map(part)).join("|");
            format!("{}[{parts}]", answer.status.as_str()).replace('"', "")
        }
    }
}

#[test]
fn an_answer_exists_once_the_turn_is_admitted_or_has_ended() {
    let mut flow = waiting();
    assert_eq!(seen(&flow, json!({})), "<Hi>");
    flow.turn([Input::Cancel]);
    assert_eq!(seen(&flow, json!({})), "<Hi> stopped[]");

    let mut flow = turn();
    assert_eq!(seen(&flow, json!({})), "<Hi> running[]");
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no luck"}}}));
    assert_eq!(seen(&flow, json!({})), "<Hi> failed[]");
}

#[test]
fn a_joined_message_has_no_answer_of_its_own() {
    let (mut flow, holder) = (waiting(), RunId::from_bytes([9; 16]));
    let end = JoinEnd::Completed(Json::from_trusted(r#""Bye""#));
    flow.turn([Input::Join(holder)]);
    flow.turn([Input::JoinEnded(holder, end)]);
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    assert_eq!(seen(&flow, json!({})), "<Hi>");
}

#[test]
fn a_result_is_shown_only_if_it_is_a_string_that_was_not_said() {
    for (result, more) in [
        (json!("Bye"), "|Bye"),
        (json!("One."), ""),
        (json!("One.\n\nTwo words."), ""),
        (json!("words."), ""),
        (json!(" "), ""),
        (json!({"text": "Bye, and more"}), ""),
    ] {
        let mut flow = turn();
        flow.say(json!({"calls": [llm("a"), llm("b")]}));
        flow.report("order.llm.1", agents::answered("One.", &[]));
        flow.report("order.llm.2", agents::answered("Two words.", &[]));
        flow.say(json!({"end": {"output": result}}));
        let wanted = format!("<Hi> completed[One.|Two words.{more}]");
        assert_eq!(seen(&flow, json!({})), wanted);
    }
}

#[test]
fn the_spans_of_all_turns_of_a_thread_have_one_conversation() {
    let mut flow = turn();
    flow.say(json!({"calls": [llm("a")]}));
    flow.report("order.llm.1", agents::answered("One.", &[]));
    let spans = flow.bench.spans().into_iter();
    let line = Thread::named("order", "ada", None).line();
    assert_eq!(
        Vec::from_iter(spans.filter_map(|span| span.conversation)),
        [line.to_string()]
    );
}

#[test]
fn the_answer_of_a_page_to_a_question_begins_a_new_answer() {
    let (mut flow, mut page) = (turn(), Page::with(json!({})));
    flow.say(json!({"calls": [ask("Which", json!({"type": "string"}))]}));
    assert_eq!(page.sees(&flow), "<Hi> completed[Which?]");
    let (address, since) = open_question(&page.run).unwrap();
    let to = SignalTo::Question(address, since);
    let mut input = send(to, json!("The blue one, please"), SignalKind::Any);
    if let Input::Signal(signal) = &mut input {
        signal.sender.message = Some(Sent::new("m2", "p", 0, None));
    }
    flow.turn([input]);
    flow.say(json!({"calls": [llm("a")]}));
    flow.report("order.llm.1", agents::answered("Fine.", &[]));
    let wanted = "<Hi> completed[Which?] <The blue one, please> running[Fine.]";
    assert_eq!(page.sees(&flow), wanted);
    assert_eq!(open_question(&page.run), None);
    let (run, ids) = (page.run.id, page.view.messages().iter().map(Message::id));
    assert_eq!(
        Vec::from_iter(ids),
        ["m1", &run.to_string(), "m2", &format!("{run}.2")]
    );
    assert_eq!(run_of_id(&format!("{run}.2")), Some(run));
    assert_eq!(run_of_id(page.parts()[0].id()), Some(run));
    assert_eq!(
        (run_of_id("m2"), run_of_id(&format!("{run}x"))),
        (None, None)
    );
}

#[test]
fn a_question_for_data_and_the_answer_of_an_operator_stay_hidden() {
    let mut flow = turn();
    flow.say(json!({"calls": [ask("Amount", json!({"type": "integer"}))]}));
    assert_eq!(seen(&flow, json!({})), "<Hi> waiting[]");
    assert_eq!(open_question(&flow.bench.run), None);
    flow.turn([answer("order.ask.1", json!(7))]);
    flow.say(json!({"calls": [ask("Which", Value::Null)]}));
    assert_eq!(seen(&flow, json!({})), "<Hi> completed[Which?]");
    flow.turn([answer("order.ask.2", json!("not for the page"))]);
    assert_eq!(seen(&flow, json!({})), "<Hi> running[Which?]");
}

#[test]
fn a_payload_is_read_only_if_it_is_shown_and_only_once() {
    let mut flow = turn();
    for number in 0..20 {
        flow.run_local(local(&format!("a rather long id {number}"), "find"));
    }
    let reads = |sight: Value| loaded(&flow, &Page::with(sight).sight).1;
    assert_eq!(reads(json!({})), 1);
    assert_eq!(reads(json!({"tools": ["find"]})), 41);

    let (mut view, _) = loaded(&flow, &Page::with(json!({"tools": ["find"]})).sight);
    flow.run_local(local("b", "other"));
    assert_eq!(view.update(&flow.bench.replayed(), &proxied_reply), Ok(()));
    assert!(matches!(view.messages(), [_, Message::Answer(answer)]
        if answer.parts.len() == 20 && answer.status == Status::Running));
}

#[test]
fn wrong_names_are_found() {
    let sight =
        json!({"steps": ["a", "a..b"], "tools": ["find", ""], "confirm": ["x".repeat(999)]});
    let findings = Page::with(sight).sight.check();
    let paths = Vec::from_iter(findings.iter().map(|finding| &*finding.path));
    assert_eq!(paths, ["steps[1]", "tools[1]", "confirm[0]"]);
}
