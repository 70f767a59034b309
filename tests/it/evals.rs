//! `crane eval` and `POST /evals` in the whole program, with a fake provider and a service that counts its requests.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod budgets;
mod cases;
mod interruptions;
mod judging;
mod refusals;
mod replaying;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crane_models::Wire;
use crane_models::testing::{Asked, FakeProvider, Hold, Scripted};
use serde_json::{Value, json};

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Ended, Home};

/// What an answer of the model `smart` costs. One of `cheap` costs a tenth.
const PRICE: f64 = 0.01;

/// A support desk: an agent looks a ticket up with the tool `http`, and answers.
///
/// Words in its instructions steer the model. With "rude" it insults odd tickets, with "other" it looks another ticket
/// up, and with "slow" its last answer to any ticket but 0 waits for `hold`.
struct Desk {
    home: Home,
    provider: FakeProvider,
    hold: Hold,
    /// The requests that the tool has made.
    lookups: Arc<AtomicUsize>,
}

impl Desk {
    fn new() -> Self {
        Self::with("")
    }

    fn with(settings: &str) -> Self {
        let (home, hold, (url, lookups)) = (Home::new(), Hold::default(), service());
        let held = hold.clone();
        let provider = FakeProvider::start(move |asked| answer(asked, &url, &held).tokens(0, 100));
        let model = |name, price| {
            provider.toml(name, Wire::OpenAi)
                + &format!("max_output = 100\nprice = {{ input = 0, output = {price} }}\n")
        };
        let models = model("smart", 100) + &model("cheap", 10);
        home.file("crane.toml", models + settings);
        for style in ["kind", "rude", "other", "slow"] {
            home.file(&format!("{style}.json"), plan(style).to_string());
        }
        let polite = json!({"polite": "${0 if 'fool' in input.result else 1}"});
        home.file("polite.json", scorer(&polite).to_string());
        Self {
            home,
            provider,
            hold,
            lookups,
        }
    }

    /// Starts a node, and records a run for each of the tickets from 0 to `count` - 1. Returns their ids as well.
    fn serve(&self, count: usize) -> (Serving, Vec<String>) {
        let node = Serving::start(&self.home);
        let record = |ticket: usize| {
            let labels = json!({"customer": "acme", "odd": (ticket % 2).to_string()});
            let run = json!({"plan": plan("kind"), "input": {"ticket": ticket}, "labels": labels});
            let run = node.post("/runs?wait=60s", &run).json();
            assert_eq!(run["status"], "completed", "{run}");
            run["run_id"].as_str().unwrap().to_owned()
        };
        let runs = Vec::from_iter((0..count).map(record));
        (node, runs)
    }

    /// `crane eval run` with these options, against a node.
    fn eval(&self, node: &Serving, options: &str) -> Ended {
        self.home
            .crane(&format!("eval run {options} --server {}", node.url()))
    }

    /// Its report, after it has ended with this code.
    #[track_caller]
    fn report(&self, node: &Serving, options: &str, code: i32) -> Value {
        json_of(&self.eval(node, &format!("{options} --json")), code)
    }

    /// Requests to the model and to the tool so far.
    fn requests(&self) -> (usize, usize) {
        (self.provider.count(), self.lookups.load(Ordering::SeqCst))
    }
}

#[track_caller]
fn json_of(ended: &Ended, code: i32) -> Value {
    assert_eq!(ended.code, Some(code), "{ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

#[track_caller]
fn assert_says(ended: &Ended, code: i32, texts: &[&str]) {
    let all = format!("{}{}", ended.stdout, ended.stderr);
    assert_eq!(ended.code, Some(code), "{all}");
    for text in texts {
        assert!(all.contains(text), "{text:?} is not in:\n{all}");
    }
}

fn answer(asked: &Asked, url: &str, hold: &Hold) -> Scripted {
    let has = |word: &str| asked.json().to_string().contains(&format!("Be {word}."));
    let Ok(ticket) = asked.prompt().parse::<usize>() else {
        return Scripted::text("a verdict");
    };
    let looked_up = if has("other") { 1_000 + ticket } else { ticket };
    match asked.turn() {
        0 => Scripted::call(
            "http",
            json!({"method": "GET", "url": format!("{url}/{looked_up}")}),
        ),
        _ if has("rude") && ticket % 2 == 1 => Scripted::text("Wait, you fool."),
        _ if has("slow") && ticket > 0 => Scripted::text("It has shipped.").held(hold),
        _ => Scripted::text("It has shipped."),
    }
}

fn plan(style: &str) -> Value {
    let input = json!({
        "model": "smart", "instructions": format!("Be {style}."), "prompt": "${input.ticket | string}",
        "tools": ["http"],
    });
    json!({
        "name": "desk", "input": {"ticket": 0}, "output": "${steps.a.output.text}",
        "steps": [{"id": "a", "tool": "agent", "input": input}],
    })
}

fn scorer(output: &Value) -> Value {
    json!({"steps": [{"id": "a", "tool": "echo"}], "output": output})
}

/// A service on this machine that counts its requests before it answers them.
fn service() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = BufReader::new(&stream).lines().map_while(Result::ok);
            head.take_while(|line| !line.is_empty()).for_each(drop);
            counted.fetch_add(1, Ordering::SeqCst);
            let response =
                "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 7\r\n\r\nshipped";
            let _ = stream.write_all(response.as_bytes());
        }
    });
    (url, count)
}
