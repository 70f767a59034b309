//! Conversations take linear space, and readers and forks get them whole.

use super::*;
use crate::proxy::Exchange;

fn exchanges(flow: &mut Flow, step: &str) -> Vec<Exchange> {
    let (step, mut copy) = (flow.bench.index(step), flow.bench.replayed());
    loop {
        match copy.exchanges(step) {
            Ok(exchanges) => return exchanges,
            Err(missing) => match flow.bench.store.load(&missing) {
                Input::Loaded(payloads) => copy.lend(payloads),
                other => panic!("{other:?}"),
            },
        }
    }
}

/// The head, the messages and the answer of each exchange.
fn texts(flow: &mut Flow, step: &str) -> Value {
    let of = |exchange: Exchange| {
        json!([
            exchange.head,
            exchange.messages,
            exchange.answer.map(|answer| answer.body)
        ])
    };
    exchanges(flow, step).into_iter().map(of).collect()
}

fn storing(inline_bytes: usize) -> Flow {
    let limits = Limits {
        inline_bytes,
        ..Limits::default()
    };
    let mut flow = Flow::of(&order(json!({})), limits);
    flow.open(0);
    flow
}

#[test]
fn a_conversation_takes_linear_space_though_all_of_it_has_the_time() {
    let mut flow = opened();
    flow.is_checked = false;
    let (head, mut messages) = ("Help. ".repeat(1_400), Vec::new());
    let mut sizes = Vec::new();
    for turn in 0..60 {
        flow.bench.wait(Duration::from_secs(1));
        messages.push(format!("@{turn} {turn} {}", "x".repeat(5_000)));
        let texts = Vec::from_iter(messages.iter().map(String::as_str));
        flow.ask(digest(&format!("{head}@{turn}"), &texts), "a");
        sizes.push(flow.bench.run.bytes() + flow.bench.run.payload_bytes());
    }
    let (early, late) = (sizes[11] - sizes[10], sizes[59] - sizes[58]);
    assert!(
        early == late && late < 6_500,
        "{early} and {late} bytes a turn"
    );
    let last = exchanges(&mut flow, "order.model.60").remove(0);
    assert_eq!(last.head.to_value(), format!("{head}@59"));
    assert_eq!(json!(last.messages), json!(messages));
}

#[test]
fn many_equal_requests_are_each_answered_once() {
    let mut flow = opened();
    flow.is_checked = false;
    let numbers = Vec::from_iter((0..1_000).map(|number| number.to_string()));
    for text in &numbers {
        flow.ask(question("Vote at @0"), text);
    }
    flow.restart(HOUR);
    let replayed = numbers
        .iter()
        .map(|_| flow.ask(question("Vote at @3600"), ""));
    assert_eq!(Vec::from_iter(replayed), numbers);
}

#[test]
fn readers_get_each_request_with_its_own_times() {
    for mut flow in [storing(16), storing(1 << 10)] {
        flow.ask(digest("At @1", &["From @20 to @30", "b"]), "r1");
        flow.ask(digest("At @2", &["From @30 to @40", "c @5"]), "r2");
        flow.ask(digest("Other", &["From @30 to @50", "c @5", "d"]), "r3");
        let previous_response = Some("r2".into());
        flow.ask(
            RequestDigest {
                previous_response,
                ..digest("At @3", &["e"])
            },
            "r4",
        );
        let third = json!([["Other", ["From @30 to @50", "c @5", "d"], "r3"]]);
        assert_eq!(texts(&mut flow, "order.model.3"), third);
        let fourth = json!([
            ["At @2", ["From @30 to @40", "c @5"], "r2"],
            ["At @3", ["e"], "r4"]
        ]);
        assert_eq!(texts(&mut flow, "order.model.4"), fourth);
        assert_eq!(exchanges(&mut flow, "order:code"), []);
    }
}

#[test]
fn a_fork_keeps_its_calls_with_what_they_share_with_failed_ones() {
    for mut flow in [storing(16), storing(1 << 10)] {
        for (text, status) in [("Busy", 429), ("Long", 400)] {
            let request = flow.request(digest("At @0", &["Hi @0", text]));
            flow.exchange(&request, error(status));
        }
        flow.ask(digest("At @0", &["Hi @0", "a"]), "r1");
        flow.ask(digest("At @0", &["Hi @0", "a", "b"]), "r2");
        flow.say(json!({"end": {}}));
        for (from, last) in [(&[][..], "r2"), (&["order.model.4"], "new")] {
            let mut fork = flow.fork(&order(json!({})), from);
            fork.open(HOUR);
            assert_eq!(fork.spent(BudgetKind::Tokens), Some(0));
            let asked: [&[&str]; 3] = [
                &["Hi @3600", "Long"],
                &["Hi @3600", "a"],
                &["Hi @3600", "a", "b"],
            ];
            let answers = asked.map(|messages| fork.ask(digest("At @3600", messages), "r2"));
            assert_eq!(answers, ["no", "r1", last]);
            assert_eq!(
                texts(&mut fork, "order.model.3"),
                json!([["At @0", ["Hi @0", "a"], "r1"]])
            );
            assert_eq!(texts(&mut fork, "order.model.4")[0][1][2], "b");
            fork.say(json!({"end": {}}));
        }
    }
}
