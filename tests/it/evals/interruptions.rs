//! `kill -9`, Ctrl-C, and a replay worker that ends.

use rustix::process::Signal;

use super::*;

/// The statuses of the replays of the only evaluation, sorted.
fn replays(node: &Serving) -> Vec<String> {
    let evaluation = node.get("/runs?label=eval=run").json()[0]["run_id"].take();
    let path = format!("/runs?label=evaluation={}", evaluation.as_str().unwrap());
    let runs = node.get(&path).json();
    let runs = runs.as_array().unwrap().iter();
    let mut statuses = Vec::from_iter(runs.map(|run| run["status"].as_str().unwrap().to_owned()));
    statuses.sort();
    statuses
}

#[test]
fn after_a_crash_only_the_lost_answers_are_paid_again() {
    let desk = Desk::new();
    let (node, _) = desk.serve(3);
    let order = json!({"last": 3, "plan": plan("slow"), "scorers": [scorer(&json!({"one": 1}))]});
    let id = node.post("/evals", &order).json()["run_id"].take();
    let path = format!("/evals/{}", id.as_str().unwrap());
    desk.provider.wait_for(6 + 6);
    eventually("one case is done", || node.get(&path).json()["done"] == 1);
    node.kill();
    desk.hold.release();
    let node = Serving::start(&desk.home);
    eventually("it has ended", || {
        node.get(&path).json()["summary"].is_object()
    });
    let summary = node.get(&path).json()["summary"].take();
    assert_eq!(
        json!([summary["passed"], summary["counts"]["same"]]),
        json!([true, 3])
    );
    assert_eq!(desk.requests(), (6 + 6 + 2, 3));
    assert_eq!(replays(&node), ["completed"; 3]);
}

#[test]
#[ignore = "slow"]
fn ctrl_c_cancels_the_evaluation_and_its_replays() {
    for is_served in [true, false] {
        let desk = Desk::new();
        let mut node = Some(desk.serve(3).0);
        let place = match node.take_if(|_| !is_served).map(Serving::kill) {
            Some(()) => "--data d".to_owned(),
            None => format!("--server {}", node.as_ref().unwrap().url()),
        };
        let line = format!("eval run --label odd=1 --plan slow.json {place}");
        let mut command = desk.home.start(&line);
        command.wait_for("evaluation ");
        desk.provider.wait_for(6 + 2);
        command.signal(Signal::INT);
        assert_says(&command.end(), 130, &["is cancelled"]);
        let node = node.unwrap_or_else(|| Serving::start(&desk.home));
        eventually("the replay is cancelled", || {
            replays(&node) == ["cancelled"]
        });
    }
}

#[test]
fn a_worker_that_ends_early_ends_the_evaluation_with_its_output() {
    let desk = Desk::new();
    let (node, _) = desk.serve(2);
    let script = "echo \"no module; ${CRANE_REPLAY_GROUP%%:*} ${CRANE_SERVER%:*}\" >&2; exit 3";
    desk.home.file("app.sh", script);
    let run = |place: [&str; 2]| {
        let words = "eval run --last 2 --plan slow.json --work".split(' ');
        let ended = desk.home.run(words.chain(["sh app.sh"]).chain(place));
        let texts = [
            "no module; replay http://127.0.0.1",
            "exited with code 3",
            "is cancelled",
        ];
        assert_says(&ended, 2, &texts);
    };
    run(["--server", &node.url()]);
    node.kill();
    run(["--data", "d"]);
}
