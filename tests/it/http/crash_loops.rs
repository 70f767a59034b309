//! `kill -9` again and again. Both tests wait 15 seconds for the quarantine.

use super::*;

/// Submits a call of `service`, and returns the id of its run.
fn call(node: &Serving, service: &Server) -> String {
    node.submit(&one("http", &json!({ "url": service.url })))
}

fn end(node: &Serving, id: &str) -> Value {
    node.follow(id, "").frames();
    node.get(&format!("/runs/{id}")).json()
}

#[test]
#[ignore = "slow"]
fn kills_in_a_row_fail_no_run() {
    let (home, service) = (Home::new(), Server::start());
    let mut node = Serving::start(&home);
    let runs = [(); 3].map(|()| call(&node, &service));
    for kill in 0..10 {
        // After two losses the calls are held back, and do not arrive.
        let _calls = (kill < 2).then(|| [(); 3].map(|()| service.request()));
        node.kill();
        node = Serving::start(&home);
    }
    for _ in &runs {
        service.request().answer_json(&json!("done"));
    }
    for id in &runs {
        let run = end(&node, id);
        assert_eq!(run["status"], "completed", "{run}");
    }
}

/// The negative control: the node dies whenever the call arrives, and only then.
#[test]
#[ignore = "slow"]
fn a_call_that_kills_its_node_poisons_its_run() {
    let (home, service) = (Home::new(), Server::start());
    let mut node = Serving::start(&home);
    let id = call(&node, &service);
    for _ in 0..3 {
        let _call = service.request();
        node.kill();
        node = Serving::start(&home);
    }
    let run = end(&node, &id);
    assert_eq!(run["reason"], "poisoned", "{run}");
}
