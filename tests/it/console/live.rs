//! Large runs, many events, and a node that restarts. `benches/console.py` measures how fast these are.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use super::*;
use crate::program::Server;

#[test]
#[ignore = "long: a large case"]
fn keeps_the_page_small_with_ten_thousand_steps() {
    let console = Console::start("");
    // A chain cannot be grouped, so the graph is too large to be drawn whole.
    let link = |n: usize| json!({"id": format!("s{n}"), "tool": "echo", "input": {}, "depends_on": [format!("s{}", n - 1)]});
    let mut steps = vec![json!({"id": "s0", "wait": {"approval": "Begin?"}})];
    steps.extend((1..500).map(link));
    steps.push(json!({"id": "each", "tool": "echo", "input": {}, "for_each": vec![0; 9_499], "max_parallel": 100, "depends_on": ["s499"]}));
    console.visit(&console.submit("large", &json!(steps)));
    let assert_complete_and_small = || {
        console.see("#timeline .chip", "completed10,000");
        console.see("#events", "run completed");
        console.see("#graph", "of 501 boxes");
        let elements = console.run("return document.querySelectorAll('*').length");
        assert!(elements.parse::<usize>().unwrap() < 1_000, "{elements}");
    };
    console.click("button", "Approve");
    assert_complete_and_small();
    console.refresh();
    assert_complete_and_small();

    console.run("document.querySelector('#timeline .rows').scrollTop = 1e6");
    console.see(".step", "each.9498");
    console.fill("[type=search]", "each.4711");
    console.see(".step", "each.4711");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn stays_live_in_more_tabs_than_a_browser_has_connections() {
    let console = Console::start("");
    let run = console.submit("popular", &approval("Pay?"));
    let tabs = [(); 7].map(|()| {
        let tab = console.new_tab();
        console.visit(&run);
        console.see(".question", "Pay?");
        tab
    });
    console.click("button", "Approve");
    console.see(".title", "completed");
    console.show_tab(&tabs[0]);
    console.see(".title", "completed");
}

/// A fixed address that leads to `target`. The port of a stopped node could be taken by another test.
fn relay(target: Arc<Mutex<Option<SocketAddr>>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let pass = |from: &TcpStream, to: &TcpStream| {
        let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            if let Some(Ok(node)) = target.lock().unwrap().map(TcpStream::connect) {
                pass(&client, &node);
                pass(&node, &client);
            }
        }
    });
    address
}

#[test]
#[ignore = "needs Chromium"]
fn resumes_its_streams_when_the_node_restarts() {
    let console = Console::start("");
    let target = Arc::new(Mutex::new(Some(console.node.address)));
    // The browser reaches the new node only after that has accepted a run.
    let restart = |mut console: Console, name: &str| {
        *target.lock().unwrap() = None;
        console.node.kill();
        console.browser.see(".trouble", "No connection");
        console.node = Serving::start(&console.home);
        console.submit(name, &approval("Pay?"));
        *target.lock().unwrap() = Some(console.node.address);
        console
    };
    let server = Server::start();
    let pay = json!([{"id": "pay", "tool": "http", "input": {"url": server.url}, "delivery": "at_most_once", "timeout": "10m"}]);
    let run = console.submit("payment", &pay);
    let _unanswered = server.request();
    console.open(&format!("http://{}/#{run}", relay(Arc::clone(&target))));
    console.see("#events", "step started");

    let console = restart(console, "first");
    console.click("button", "Retry unfinished steps");
    console.fill("dialog select", "assume");
    console.fill("dialog textarea", "\"paid by hand\"");
    console.confirm();
    console.see("#side pre", "paid by hand");
    console.see("#events", "run completed");
    let last = console.node.get(&run).json()["seq"].as_u64().unwrap();
    let all: Vec<String> = (1..=last).rev().map(|seq| seq.to_string()).collect();
    let shown = console
        .run("return [...document.querySelectorAll('.event')].map((row) => row.dataset.key)");
    assert_eq!(shown, all.join(","));

    console.click("nav a", "Runs");
    console.see(".runs", "first");
    let console = restart(console, "second");
    console.see(".runs", "second");
    console.until("!document.querySelector('.trouble').textContent");
    console.assert_no_errors();
}
