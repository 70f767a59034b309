//! A line of which the node remembers only a part, or an earlier state.

use std::sync::Arc;

use super::*;
use crate::tests::keys::open_runs;

fn run(number: usize) -> RunRound {
    (RunId::from_key("run", &number.to_string()), Round(1))
}

/// A line that so many runs have joined, and whose first has then got its place. Also returns its rows before that.
async fn line_of(length: usize) -> (Arc<Services>, LineName, Seen) {
    let services = open_runs().await.0.task_service().0.services;
    let name = LineName::shared(RunId::from_key("line", "k"));
    let mut line = Line::read(&services, &name).await.unwrap();
    for number in 0..length {
        line.join(run(number)).await.unwrap();
    }
    let before = line.seen.clone();
    line.grant(run(0)).await.unwrap();
    drop(line);
    (services, name, before)
}

#[tokio::test]
async fn a_wrong_guess_is_noticed_without_a_write() {
    let (services, name, old) = line_of(2).await;
    let new = services.queues.recall(name.id);
    for (head, front, is_wrong) in [(&old, &new, true), (&new, &old, true), (&new, &new, false)] {
        let (head, front) = (head.head.clone(), front.front.clone());
        services.queues.remember(name.id, &Seen { head, front });
        let saved = Line::guess(&services, &name).await.unwrap().save().await;
        assert_eq!(matches!(saved, Err(Error::RowChanged { .. })), is_wrong);
    }
}

#[tokio::test]
async fn the_last_run_is_found_with_a_front_that_is_short_or_older_than_the_head() {
    for length in 2..limits::LINE_FRONT + 3 {
        let (services, name, old) = line_of(length).await;
        let mut line = Line::guess(&services, &name).await.unwrap();
        assert!(line.contains(run(length - 1)).await.unwrap(), "{length}");
        line.seen.front = old.front;
        assert!(line.contains(run(length - 1)).await.unwrap(), "{length}");
    }
}

#[tokio::test]
async fn a_new_run_does_not_pass_the_runs_behind_the_front() {
    let length = limits::LINE_FRONT + 1;
    let (services, name, old) = line_of(length).await;
    assert_eq!(old.front.len(), limits::LINE_FRONT);
    let mut line = Line::guess(&services, &name).await.unwrap();
    line.join(run(length)).await.unwrap();
    while let Some(first) = line.front().await.unwrap() {
        line.grant(first.run).await.unwrap();
    }
    assert_eq!(line.head.holders, Vec::from_iter((0..=length).map(run)));
}
