//! The console of one node shows and operates all three.

use super::*;
use crate::program::Server;
use crate::program::browser::Browser;

#[test]
#[ignore = "needs Chromium and PostgreSQL"]
fn follows_a_run_of_another_node_and_drains_that_node() {
    let home = Home::new();
    let (browser, nodes) = (Browser::start(&home), shared::three());
    let address = nodes[0].serving.address;
    let visit = |place: &str| browser.open(&format!("http://{address}/#{place}"));
    let service = Server::start();
    let retry = json!({"max_attempts": 2, "initial": "1d", "max": "1d"});
    let plan = json!({"plan": {"steps": [
        {"id": "go", "wait": {"approval": "Go?"}},
        {"id": "call", "tool": "http", "input": {"url": service.url}, "timeout": "10m", "retry": retry, "depends_on": ["go"]},
        {"id": "done", "wait": {"approval": "Done?"}, "depends_on": ["call"]},
    ]}});
    let run = format!("/runs/{}", shared::run_of(&nodes, "b", &plan));

    visit(&format!("{run}?step=call"));
    browser.click("button", "Approve");
    service.request().answer("503 Service Unavailable", "");
    browser.click("button", "Try now");
    service.request().answer_json(&json!("delivered"));
    browser.see("#side pre", "delivered");

    visit("/system");
    browser.see(".tile", "3 of 3");
    browser.see(".tile", "512 of 512");
    browser.see("[data-key=a]", "serves this page");
    browser.see("li", "step call is tried before its time");
    let owners = "new Set([...document.querySelectorAll('.shards rect')].map((one) => one.classList[0])).size";
    browser.until(&format!("{owners} === 3"));
    browser.click("[data-key=b] a", "Supervision");
    browser.see("h2", "Supervision of b");
    browser.click("[data-key=b] button", "Drain");
    browser.see("dialog", "Other nodes take over its runs");
    browser.fill("dialog input", "b");
    browser.click("dialog [type=submit]", "");
    let (nodes, b) = shared::without(nodes, "b");
    assert!(b.serving.end().success());
    browser.see(".tile", "Nodes up2");
    browser.until(&format!("{owners} === 2"));
    browser.see(".tile", "512 of 512");

    visit(&run);
    browser.see(".question", "Done?");
    browser.click("button", "Approve");
    browser.see(".title", "completed");
    assert_ne!(nodes[0].serving.get(&run).json()["node"], "b");
    assert_eq!(browser.errors(), [""; 0]);
}
