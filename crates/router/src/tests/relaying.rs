//! Requests for an owner that is alive, but has no connection with the node that asks.

use crane_core::RunCommand;
use crane_core::RunStatus;

use super::world::World;
use super::*;
use crate::protocol::Request;

/// Node `a` and a run of `b`, with no connection between the two.
fn world(others: &[&str]) -> (World, Routing, RunId) {
    let world = World::default();
    let (a, run) = (world.shared("a"), RunId::from_key("", "relayed"));
    world.shared("b");
    for node in others {
        world.shared(node);
    }
    world.give_all("b");
    world.store(run);
    world.cut("a", "b");
    (world, a, run)
}

#[tokio::test(start_paused = true)]
async fn tries_each_relay_until_one_reaches_the_owner() {
    let (world, a, run) = world(&["c", "d", "e"]);
    world.fault("c", Fault::OlderVersion);
    world.cut("d", "b");
    let cancelled = text(
        a.send(run, &Request::Command(RunCommand::Cancel, None))
            .await,
    );
    assert!(cancelled.ends_with("cancelled at b"), "{cancelled}");
    // Node d has not asked another one in turn.
    assert_eq!(["b", "c", "d", "e"].map(|node| world.calls(node)), [1; 4]);
}

#[tokio::test(start_paused = true)]
async fn does_not_repeat_a_retry_when_a_relayed_reply_is_lost() {
    for called in ["b", "c"] {
        let (world, a, run) = world(&["c"]);
        world.happens(run, 1, RunStatus::Failed);
        world.fault(called, Fault::ReplyLost);
        let detail = unavailable(
            a.send(
                run,
                &Request::Command(RunCommand::Retry(Box::default()), None),
            )
            .await,
        );
        assert!(detail.contains("look at the run"), "{detail}");
        assert_eq!(world.calls("b"), 1);
    }
}
