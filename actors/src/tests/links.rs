//! Links under which a run is answered: only the call of a tool sees them.

use crane_core::run::LINK;
use crane_core::{Json, RunStatus};

use super::*;
use crate::ports::links::LinkAnswer;
use crate::runtime::ChangeError;

const HOME: &str = "https://crane.example";

fn plan() -> Value {
    json!({
        "input": { "x": "answer://w" },
        "steps": [
            { "id": "tell", "tool": "effect", "input": { "url": "${signals.w.url}", "x": "${input.x}" } },
            { "id": "copy", "tool": "echo", "depends_on": ["tell"],
                "input": { "text": "see ${signals.w.url}." } },
            { "id": "w", "wait": { "approval": "Pay?" }, "depends_on": ["copy"] },
        ],
    })
}

fn answer(approved: bool) -> LinkAnswer {
    LinkAnswer {
        step: None,
        attempt: None,
        data: Json::from_value(&json!({ "approved": approved })),
        key: None,
    }
}

/// A run that waits, and the token of its link.
async fn waiting(node: &Node) -> (RunId, String) {
    node.runtime.set_public_url(HOME);
    let id = node.submit(plan()).await;
    let waits = |event: &Event| matches!(event, Event::StepWaiting { .. });
    node.wait_for(id, waits).await;
    let (_, _, input) = node.world.effects().pop().unwrap();
    assert_eq!(input["x"], "answer://w", "only the plan makes links");
    let url = input["url"].as_str().unwrap();
    let token = url.strip_prefix(HOME).unwrap().strip_prefix("/answer/");
    (id, token.unwrap().to_owned())
}

#[tokio::test]
async fn a_tool_gets_the_link_and_no_event_has_it() {
    let node = Node::start().await;
    let (id, token) = waiting(&node).await;
    assert!(token.starts_with(&id.to_string()), "{token}");
    let events = format!("{:?}", node.events(id).await);
    assert!(events.contains(LINK) && !events.contains(HOME), "{events}");
    assert!(events.contains("see answer://w."), "{events}");
    assert!(!events.contains(&token), "{events}");
}

#[tokio::test]
async fn of_two_answers_at_once_one_counts() {
    let node = Node::start().await;
    let (id, token) = waiting(&node).await;
    for _ in 0..100 {
        let view = node.runtime.linked(&token).await.unwrap().unwrap();
        assert_eq!(view.open.len(), 1);
    }
    let answers = [answer(true), answer(false)];
    let answers = answers.map(|answer| node.runtime.answer_link(&token, answer));
    let answers = futures_util::future::join_all(answers).await;
    let refused = answers
        .iter()
        .filter(|answer| matches!(answer, Err(ChangeError::Rejected(_))));
    assert_eq!(refused.count(), 1, "{answers:?}");
    let run = node.ended(id).await;
    assert!(run.status().is_ended());
    let view = node.runtime.linked(&token).await.unwrap().unwrap();
    let last = view.last.unwrap();
    assert_eq!(last.by.as_deref(), Some("link"));
    assert_eq!(last.approved, Some(run.status() == RunStatus::Completed));
}

#[tokio::test]
async fn a_link_survives_a_crash_and_no_other_node_knows_it() {
    let node = Node::start().await;
    let (id, token) = waiting(&node).await;
    let other = Node::start().await;
    assert!(other.runtime.linked(&token).await.unwrap().is_none());
    let refused = other.runtime.answer_link(&token, answer(true)).await;
    assert!(refused.unwrap().is_none());
    let node = node.crash().await;
    let answered = node.runtime.answer_link(&token, answer(true)).await;
    assert!(answered.unwrap().is_some());
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn an_answer_has_the_form_that_is_asked_for() {
    let node = Node::start().await;
    let (_, token) = waiting(&node).await;
    let wrong = LinkAnswer {
        data: Json::from_trusted("\"yes\""),
        ..answer(true)
    };
    let refused = node.runtime.answer_link(&token, wrong).await.unwrap_err();
    assert!(matches!(refused, ChangeError::Invalid(_)), "{refused:?}");
}
