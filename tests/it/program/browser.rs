//! A real browser. Tests wait for what a person would see in it.

use std::io::{BufRead, BufReader, Lines};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::serving::{Answer, Connection, request};
use super::{Home, PATIENCE};
use crate::operate::node::program;

/// A name that leads to this machine, as after DNS rebinding.
pub(crate) const REBOUND: &str = "rebound.example";

/// Chromium without a window, driven by the protocol WebDriver (<https://www.w3.org/TR/webdriver2/>).
pub(crate) struct Browser {
    driver: Child,
    /// Kept open, so that the driver can write to it.
    _output: Lines<BufReader<ChildStdout>>,
    address: SocketAddr,
    session: String,
}

impl Browser {
    /// `None` where it is not installed.
    pub(crate) fn start(home: &Home) -> Option<Self> {
        program("chromium")?;
        let mut driver = program("chromedriver")?
            .arg("--port=0")
            .current_dir(home.path(""))
            .env("HOME", home.path(""))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(driver.stdout.take().unwrap()).lines();
        let port = output.find_map(|line| {
            let line = line.unwrap();
            let (_, port) = line.split_once("started successfully on port ")?;
            port.trim_end_matches('.').parse().ok()
        });
        let mut browser = Self {
            driver,
            _output: output,
            address: SocketAddr::from(([127, 0, 0, 1], port.unwrap())),
            session: String::new(),
        };
        // It reaches nothing but this machine.
        let names = format!("MAP {REBOUND} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
        let resolver = format!("--host-resolver-rules={names}");
        let mut arguments = vec![
            "--headless=new",
            "--window-size=1280,900",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-quic",
            "--disable-sync",
            "--no-first-run",
            &resolver,
        ];
        if rustix::process::geteuid().is_root() {
            arguments.push("--no-sandbox");
        }
        let options = json!({
            "goog:chromeOptions": {"args": arguments},
            "timeouts": {"script": PATIENCE.as_millis()},
        });
        let session = browser.ask("", &json!({"capabilities": {"alwaysMatch": options}}));
        browser.session = format!("/{}", session["sessionId"].as_str().unwrap());
        Some(browser)
    }

    fn send(&self, method: &str, command: &str, body: &[u8]) -> Answer {
        let path = format!("/session{}{command}", self.session);
        let mut connection = Connection::to(self.address);
        connection.send(&request(method, &path, "", body));
        connection.answer().unwrap()
    }

    /// Sends a command and returns its value.
    #[track_caller]
    pub(crate) fn ask(&self, command: &str, body: &Value) -> Value {
        let answer = self.send("POST", command, body.to_string().as_bytes());
        assert_eq!(answer.status, 200, "{command}: {}", answer.text());
        let mut answer = answer.json();
        answer["value"].take()
    }

    #[track_caller]
    pub(crate) fn open(&self, url: &str) {
        self.ask("/url", &json!({"url": url}));
    }

    /// Runs the body of an asynchronous function in the page, and returns its result as text.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        let script = format!(
            "const done = arguments[0];
             (async () => {{ {script} }})().then((value) => done(`${{value}}`), (error) => done(`${{error}}`));"
        );
        let result = self.ask("/execute/async", &json!({"script": script, "args": []}));
        result.as_str().unwrap().to_owned()
    }

    /// Sends a command of Chromium's DevTools protocol.
    pub(crate) fn devtools(&self, command: &str, parameters: &Value) {
        self.ask(
            "/goog/cdp/execute",
            &json!({"cmd": command, "params": parameters}),
        );
    }

    /// Evaluates an expression until it is true, also while pages load.
    #[track_caller]
    pub(crate) fn until(&self, expression: &str) {
        let script =
            json!({"script": format!("return Boolean({expression})"), "args": []}).to_string();
        let start = Instant::now();
        while self.send("POST", "/execute/sync", script.as_bytes()).json()["value"] != true {
            assert!(
                start.elapsed() < PATIENCE,
                "still waiting for: {expression}\n{}\n{:?}",
                self.run("return document.body.innerText"),
                self.errors()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits for a visible element that matches the selector and contains the text.
    #[track_caller]
    pub(crate) fn see(&self, selector: &str, text: &str) {
        self.until(&element(selector, text));
    }

    /// Whether such an element exists now.
    pub(crate) fn has(&self, selector: &str, text: &str) -> bool {
        self.run(&format!("return Boolean({})", element(selector, text)))
            .parse()
            .unwrap()
    }

    /// Waits for such an element and clicks it. Both are one script, so the page cannot change in between.
    #[track_caller]
    pub(crate) fn click(&self, selector: &str, text: &str) {
        let click = "new MouseEvent('click', {bubbles: true})";
        self.until(&format!(
            "{}?.dispatchEvent({click})",
            element(selector, text)
        ));
    }

    /// Replaces the value of a field.
    #[track_caller]
    pub(crate) fn fill(&self, selector: &str, value: &str) {
        let (field, value) = (element(selector, ""), json!(value));
        let input = "new Event('input', {bubbles: true})";
        self.until(&format!(
            "Object.assign({field}, {{value: {value}}}).dispatchEvent({input})"
        ));
    }

    /// Presses keys, one after the other; a line break is Enter.
    pub(crate) fn press(&self, keys: &str) {
        let keys = keys.replace('\n', "\u{e006}");
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let actions: Vec<Value> = keys.chars().flat_map(stroke).collect();
        self.ask(
            "/actions",
            &json!({"actions": [{"type": "key", "id": "keys", "actions": actions}]}),
        );
    }

    /// Exceptions and violations of policies since the last call.
    pub(crate) fn errors(&self) -> Vec<String> {
        let log = self.ask("/se/log", &json!({"type": "browser"}));
        let entries = log.as_array().unwrap().iter();
        entries
            .filter(|entry| entry["level"] == "SEVERE" && entry["source"] != "network")
            .map(|entry| entry["message"].to_string())
            .collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The browser ends with its session, and would outlive a driver that is killed.
        if !self.session.is_empty() {
            self.send("DELETE", "", b"");
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}

/// An expression for the first visible element that matches the selector and contains the text.
fn element(selector: &str, text: &str) -> String {
    let (selector, text) = (json!(selector), json!(text));
    format!(
        "[...document.querySelectorAll({selector})].find((one) => one.checkVisibility() && one.textContent.includes({text}))"
    )
}
