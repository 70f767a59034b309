//! What subscribers are told of a run, the links in their messages, and the pauses of a delivery.

use super::*;
use crate::notify::{self, Message};
use crate::run::view::{OpenQuestions, link_view, notices};
use crate::run::{LINK, LinkPlace, LinkTarget, Signal, SignalKind, SignalTo};

/// The messages of a turn, which the journal must give as well.
#[track_caller]
pub(super) fn told(bench: &mut Bench, inputs: impl IntoIterator<Item = Input>) -> Vec<Message> {
    let (live, stored) = (OpenQuestions::of(&bench.run), bench.replayed());
    let turn = bench.turn(inputs);
    let read = |before, run: &Run| {
        let found = notices(before, run, &turn.records).into_iter();
        Vec::from_iter(found.map(|notice| (notice.delivery_id("s"), notice.message(true))))
    };
    let found = read(live, &bench.run);
    assert_eq!(read(OpenQuestions::of(&stored), &bench.replayed()), found);
    let ids = BTreeSet::from_iter(found.iter().map(|(id, _)| *id));
    assert!(ids.len() == found.len() && ids.iter().all(|id| id.is_delivery()));
    found.into_iter().map(|(_, message)| message).collect()
}

/// Type, step and reason of each.
pub(super) fn outline(messages: &[Message]) -> Vec<String> {
    let line = |Message { topic, data, .. }: &Message| {
        let step = data.step.as_ref().map_or("-", |step| step.as_str());
        let reason = data.reason.as_deref().unwrap_or("-");
        format!("{} {step} {reason}", topic.as_str())
    };
    messages.iter().map(line).collect()
}

fn place(message: &Message) -> LinkPlace {
    let link = message.data.link.as_deref().unwrap();
    let place = LinkPlace::read(link.strip_prefix(LINK).unwrap()).unwrap();
    let (run, place) = place.locate(RunId::from_bytes([1; 16]));
    assert_eq!(Some(run), message.data.run_id);
    place
}

/// An answer through the link of a message.
pub(super) fn click(message: &Message, data: Value) -> Input {
    let link = LinkTarget {
        place: place(message),
        step: None,
        attempt: None,
    };
    Input::Signal(Box::new(Signal {
        to: SignalTo::Link(Box::new(link)),
        data: Json::from_value(&data),
        by: Some("link".into()),
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    }))
}

fn begin(plan: Value) -> (Bench, Vec<Message>) {
    let mut bench = Bench::empty();
    let before = OpenQuestions::default();
    let turn = bench.start(&plan);
    let found = notices(before, &bench.run, &turn.records).into_iter();
    let messages = found.map(|notice| notice.message(true)).collect();
    (bench, messages)
}

#[test]
fn a_wait_closes_with_the_way_in_which_it_has_ended() {
    let (mut bench, opened) = begin(json!({"steps": [
        {"id": "yes", "wait": {"approval": "Pay?"}},
        {"id": "no", "wait": {"approval": "Ship?"}, "on_error": "continue"},
        {"id": "ask", "wait": {"ask": "Colour?"}},
        {"id": "late", "wait": {"ask": "Size?"}, "timeout": "1m", "on_error": "continue"},
        {"id": "left", "wait": {"ask": "Else?"}},
        {"id": "signal", "wait": {"signal": "paid"}},
    ]}));
    let steps = ["yes", "no", "ask", "late", "left"];
    assert_eq!(
        outline(&opened),
        steps.map(|step| format!("wait.opened {step} -"))
    );
    assert_eq!(opened[0].data.text.as_deref(), Some("Pay?"));
    let in_a_minute = bench.now.after(Duration::from_secs(60));
    assert_eq!(opened[3].data.expires_at, Some(in_a_minute));
    let answers = [
        click(&opened[0], json!({"approved": true})),
        click(&opened[1], json!({"approved": false})),
        click(&opened[2], json!("red")),
    ];
    let closed = told(&mut bench, answers);
    let wanted = [
        "wait.closed yes approved",
        "wait.closed no rejected",
        "wait.closed ask answered",
    ];
    assert_eq!(outline(&closed), wanted);
    assert_eq!(closed[0].data.by.as_deref(), Some("link"));
    bench.now = in_a_minute;
    let expired = told(&mut bench, [Input::TimerFired]);
    assert_eq!(outline(&expired), ["wait.closed late expired"]);
    let mut ended = outline(&told(&mut bench, [Input::Cancel]));
    ended.sort();
    assert_eq!(ended, ["run.cancelled - -", "wait.closed left cancelled"]);
}

#[test]
fn a_link_answers_its_own_question_and_no_later_one() {
    let (mut bench, first) = begin(json!({"steps": [{"id": "w", "wait": {"approval": "Pay?"}}]}));
    let open = |bench: &Bench| link_view(&bench.run, &place(&first[0])).unwrap().open.len();
    assert_eq!(open(&bench), 1);
    let no = || click(&first[0], json!({"approved": false}));
    let wanted = ["wait.closed w rejected", "run.failed w step_failed"];
    assert_eq!(outline(&told(&mut bench, [no()])), wanted);
    assert_eq!(told(&mut bench, [no()]), [], "a second click");

    bench.now = bench.now.after(Duration::from_secs(1));
    let second = told(&mut bench, [Input::Retry(Default::default())]);
    assert_eq!(second[0].data.round, Some(Round(2)));
    assert_eq!(open(&bench), 0);
    let (_, verdicts) = bench.try_turn([click(&first[0], json!({"approved": true}))]);
    assert_eq!(verdicts, [Err(Rejected::WaitIsOver("w".to_owned()))]);
    let done = told(&mut bench, [click(&second[0], json!({"approved": true}))]);
    assert_eq!(
        outline(&done),
        ["wait.closed w approved", "run.completed - -"]
    );
}

#[test]
fn an_unknown_outcome_is_reported_also_if_the_run_completes() {
    let once = json!({"delivery": "at_most_once", "on_error": "continue"});
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", once)]));
    let report = bench.report("a", failed(ErrorKind::Timeout));
    let wanted = ["run.outcome_unknown a outcome_unknown", "run.completed - -"];
    assert_eq!(outline(&told(&mut bench, [report])), wanted);
}

/// The placeholders that the first step of a run with this id and input may have replaced.
fn given_links(id: RunId, input: Value, written: Value) -> Vec<String> {
    let mut bench = Bench::empty();
    bench.run = Run::empty(id);
    let long = "a".repeat(40);
    let turn = bench.start(&json!({"input": input, "steps": [
        {"id": "tell", "tool": "echo", "input": written},
        {"id": long, "wait": {"ask": "?"}, "depends_on": ["tell"]},
    ]}));
    let start = starts(&turn).next().unwrap();
    let links = start.links.iter();
    links
        .map(|link| link.place(&start.input).unwrap().to_string())
        .collect()
}

#[test]
fn only_a_delivery_passes_the_link_of_its_own_message_on() {
    let (asker, ordinary) = (RunId::from_key("", "a"), RunId::from_key("", "b"));
    let own = LinkPlace::of_question(asker, StepIndex(0), Timestamp(5)).to_string();
    let link = format!("{LINK}{own}");
    let message = json!({"data": {"link": link, "text": link}});
    let give = |id, text: &str| given_links(id, message.clone(), json!({ "text": text }));
    let both = "${input.data.text} ${input.data.link}";
    assert_eq!(
        give(ordinary.as_delivery(), both),
        std::slice::from_ref(&own)
    );
    assert_eq!(give(ordinary, both), [""; 0]);
    let rewritten = "${input.data.link | replace('@5', '@6')}";
    assert_eq!(give(ordinary.as_delivery(), rewritten), [""; 0]);

    // A plan's own placeholder can be rewritten to any text of its length.
    let long = "a".repeat(own.len());
    let forge = |name: &str| format!("${{signals.{long}.url | replace('{long}', '{name}')}}");
    assert_eq!(give(ordinary, &forge(&"b".repeat(own.len()))).len(), 1);
    assert_eq!(give(ordinary, &forge(&own)), [""; 0]);
}

#[test]
fn a_delivery_makes_ten_attempts_in_three_days_whatever_the_node_limits() {
    let max_budget = crate::budget::Budget::read(&json!({"time": "1h"})).unwrap();
    let mut bench = Bench::limited(Limits {
        max_budget,
        ..Limits::default()
    });
    let mut plan = notify::plan();
    plan["input"] = json!({"subscription": "s", "message": {}});
    bench.start(&plan);
    let mut pauses = Vec::new();
    while let Some(at) = timer(&bench.fail("deliver", ErrorKind::Transient)) {
        pauses.push(at.since(bench.now).as_secs() / 60);
        bench.now = at;
        bench.turn([Input::TimerFired]);
    }
    assert_eq!(pauses, [0, 5, 30, 120, 300, 600, 840, 1_200, 1_440]);
    assert_eq!(bench.run.status(), RunStatus::Failed);
}
