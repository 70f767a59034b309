//! What a real browser lets a page of another origin do to a node.

use std::io::{Read, Write};
use std::net::TcpListener;

use serde_json::{Value, json};

use super::Serving;
use crate::program::Home;
use crate::program::browser::{Browser, REBOUND};

/// Serves a page from a port of its own, and returns its URL.
fn foreign_page() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 10_000]);
            let page = "<!doctype html><form method=post></form>";
            let length = page.len();
            let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: text/html";
            let _ = write!(stream, "{head}\r\ncontent-length: {length}\r\n\r\n{page}");
        }
    });
    url
}

/// Lets the open page try all that the console does, and to show the console in a frame.
fn attack_the_console(browser: &Browser, node: &Serving, own: &str) {
    let read = |path: &str| node.get(&format!("/api/v1{path}"), "").body;
    let plan = json!({"plan": {"steps": [{"id": "pay", "wait": {"approval": "Pay?"}}]}});
    let run: Value =
        serde_json::from_str(&node.post("/api/v1/runs", &plan.to_string()).body).unwrap();
    let state = || ["/runs?view=summary", "/tools/echo", "/plans"].map(read);
    let before = state();
    let script = format!(
        "const [own, id] = ['{own}', {}];\n{}",
        run["run_id"],
        include_str!("attack.js")
    );
    assert_eq!(browser.run(&script), "", "these have succeeded");
    assert_eq!(state(), before);

    let is_shown = browser.in_frame(|| browser.has("#top", ""));
    assert!(!is_shown, "the console is shown in a frame");
}

#[test]
#[ignore = "needs Chromium"]
fn pages_of_other_origins_cannot_stop_or_read_a_node() {
    let home = Home::new();
    let browser = Browser::start(&home);
    let page = foreign_page();
    let mut node = Serving::start(&home, "");
    let own = format!("http://{}", node.address);
    let drain = format!("{own}/api/v1/admin/drain");
    let post = format!("return (await fetch('{drain}', {{method: 'POST', mode: 'no-cors'}})).type");

    browser.open(&page);
    attack_the_console(&browser, &node, &own);
    assert_eq!(browser.run(&post), "opaque", "the request was sent");
    let read = browser.run(&format!("return (await fetch('{own}/api/v1/runs')).text()"));
    assert!(read.contains("Failed to fetch"), "{read}");
    let submit = format!("const form = document.forms[0]; form.action = '{drain}'; form.submit()");
    browser.run(&submit);
    let refusal = "while (!document.body?.textContent.includes('forbidden')) \
                   await new Promise((next) => setTimeout(next, 10)); return location.pathname";
    assert_eq!(browser.run(refusal), "/api/v1/admin/drain");

    browser.open(&format!("http://{REBOUND}:{}/docs", node.address.port()));
    let rebound = "return (await fetch('/api/v1/admin/drain', {method: 'POST'})).status";
    assert_eq!(browser.run(rebound), "403");

    // The node's own page works, and asks before it stops the node.
    browser.open(&format!("{own}/docs#drain"));
    let send = |name: &str| {
        browser.run(&format!(
            "const find = async (what) => {{
                 while (!document.querySelector(what)) await new Promise((next) => setTimeout(next, 10));
                 return document.querySelector(what);
             }};
             const typed = await find('#drain input.confirm[placeholder]');
             typed.value = '{name}' || typed.placeholder;
             typed.dispatchEvent(new Event('input', {{bubbles: true}}));
             document.querySelector('#drain button.send').click();
             return typed.validationMessage"
        ))
    };
    assert!(send("another").contains("type its name"));
    assert_eq!(node.get("/api/v1/health/ready", "").status, 200);
    assert_eq!(send(""), "");
    assert_eq!(node.end(), Some(0), "{}", node.said());

    // The control: where the page is allowed to, the same request stops the node.
    let settings = format!(
        "[api]\ncors_origins = [\"{}\"]\n",
        page.trim_end_matches('/')
    );
    home.file("crane.toml", settings);
    let mut node = Serving::start(&home, "");
    browser.open(&page);
    let post = post.replace(&own, &format!("http://{}", node.address));
    assert_eq!(browser.run(&post), "opaque");
    assert_eq!(node.end(), Some(0), "{}", node.said());
}
