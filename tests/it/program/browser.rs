//! A real browser. Tests wait for what a person would see in it.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use fantoccini::actions::{InputSource, KeyAction, KeyActions};
use fantoccini::error::CmdError;
use fantoccini::key::Key;
use fantoccini::wd::{Capabilities, WebDriverCompatibleCommand, WindowHandle};
use fantoccini::{Client, ClientBuilder};
use hyper::Method;
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};
use url::{ParseError, Url};

use super::{Home, PATIENCE};
use crate::operate::node::program;

/// A name that leads to this machine, as after DNS rebinding.
pub(crate) const REBOUND: &str = "rebound.example";
/// How often chromedriver may choose a port.
const PORT_TRIES: usize = 10;

/// Chromium without a window. Its methods block, like those of the other helpers.
pub(crate) struct Browser {
    client: Client,
    runtime: Runtime,
    _driver: Driver,
}

/// The process of chromedriver.
struct Driver {
    process: Child,
    /// Kept open, so that the driver can write to it.
    output: Lines<BufReader<ChildStdout>>,
}

impl Driver {
    /// Returns it with its URL once it listens.
    fn start(home: &Home) -> (Self, String) {
        // It takes a free port of IPv6, and exits if another test uses the same number with IPv4.
        for _ in 0..PORT_TRIES {
            let mut driver = Self::spawn(home);
            if let Some(url) = driver.url() {
                return (driver, url);
            }
        }
        panic!("chromedriver has found no free port");
    }

    fn spawn(home: &Home) -> Self {
        let mut process = program("chromedriver")
            .arg("--port=0")
            .current_dir(home.path(""))
            .env("HOME", home.path(""))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { process, output }
    }

    /// Waits until it listens; `None` if its port is taken.
    fn url(&mut self) -> Option<String> {
        let mut last = String::new();
        for line in &mut self.output {
            last = line.unwrap();
            if let Some((_, port)) = last.split_once("started successfully on port ") {
                return Some(format!("http://127.0.0.1:{}", port.trim_end_matches('.')));
            }
        }
        let is_taken = last.contains("port not available");
        assert!(is_taken, "chromedriver has ended: {last}");
        None
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn capabilities() -> Capabilities {
    // It reaches nothing but this machine.
    let names = format!("MAP {REBOUND} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
    let resolver = format!("--host-resolver-rules={names}");
    let mut arguments = vec![
        "--headless=new",
        "--window-size=1280,900",
        // Chromium's own pages and spare processes would take a third of its time.
        "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,InitialWebUI,\
         WebUIReloadButton,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,OptimizationHints,Translate,MediaRouter",
        "--disable-extensions",
        "--disable-software-rasterizer",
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
    Capabilities::from_iter([
        ("goog:chromeOptions".into(), json!({"args": arguments})),
        ("timeouts".into(), json!({"script": PATIENCE.as_millis()})),
    ])
}

/// A command of chromedriver that the WebDriver standard does not have: its path and its body.
#[derive(Debug)]
struct Extension(&'static str, Value);

impl WebDriverCompatibleCommand for Extension {
    fn endpoint(&self, base: &Url, session: Option<&str>) -> Result<Url, ParseError> {
        base.join(&format!("session/{}/{}", session.unwrap(), self.0))
    }

    fn method_and_body(&self, _: &Url) -> (Method, Option<String>) {
        (Method::POST, Some(self.1.to_string()))
    }
}

impl Browser {
    pub(crate) fn start(home: &Home) -> Self {
        program("chromium");
        let (driver, url) = Driver::start(home);
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let mut builder = ClientBuilder::new(HttpConnector::new());
        builder.capabilities(capabilities());
        let client = runtime.block_on(builder.connect(&url)).unwrap();
        Self {
            client,
            runtime,
            _driver: driver,
        }
    }

    #[track_caller]
    fn finish<T>(&self, command: impl Future<Output = Result<T, CmdError>>) -> T {
        self.runtime.block_on(command).unwrap()
    }

    #[track_caller]
    pub(crate) fn open(&self, url: &str) {
        self.finish(self.client.goto(url));
    }

    #[track_caller]
    pub(crate) fn refresh(&self) {
        self.finish(self.client.refresh());
    }

    /// Opens an empty tab and shows it.
    #[track_caller]
    pub(crate) fn new_tab(&self) -> WindowHandle {
        let tab = self.finish(self.client.new_window(true)).handle;
        self.show_tab(&tab);
        tab
    }

    #[track_caller]
    pub(crate) fn show_tab(&self, tab: &WindowHandle) {
        self.finish(self.client.switch_to_window(tab.clone()));
    }

    /// Calls `look` while all commands go to the first frame of the page.
    #[track_caller]
    pub(crate) fn in_frame<T>(&self, look: impl FnOnce() -> T) -> T {
        self.finish(self.client.enter_frame(0));
        let seen = look();
        self.finish(self.client.enter_parent_frame());
        seen
    }

    /// Runs the source of a library in the page.
    #[track_caller]
    pub(crate) fn inject(&self, source: &str) {
        self.finish(self.client.execute(source, Vec::new()));
    }

    /// Runs the body of an asynchronous function in the page, and returns its result as text.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        let script = format!(
            "const done = arguments[0];
             (async () => {{ {script} }})().then((value) => done(`${{value}}`), (error) => done(`${{error}}`));"
        );
        let result = self.finish(self.client.execute_async(&script, Vec::new()));
        result.as_str().unwrap().to_owned()
    }

    /// Sends a command of Chromium's DevTools protocol.
    pub(crate) fn devtools(&self, command: &str, parameters: &Value) {
        let body = json!({"cmd": command, "params": parameters});
        self.finish(self.client.issue_cmd(Extension("goog/cdp/execute", body)));
    }

    /// Evaluates an expression until it is true, also while pages load.
    #[track_caller]
    pub(crate) fn until(&self, expression: &str) {
        let script = format!("return Boolean({expression})");
        let is_true = || {
            let value = self.client.execute(&script, Vec::new());
            let value = self.runtime.block_on(value);
            value.is_ok_and(|value| value == true)
        };
        let start = Instant::now();
        while !is_true() {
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
        let field = format!("Object.assign({field}, {{value: {value}}})");
        // A choice in a list is also a change at once.
        let types = "field.matches('select') ? ['input', 'change'] : ['input']";
        let tell = "(type) => field.dispatchEvent(new Event(type, {bubbles: true}))";
        self.until(&format!("((field) => ({types}).every({tell}))({field})"));
    }

    /// Presses keys, one after the other; a line break is Enter.
    pub(crate) fn press(&self, keys: &str) {
        let values = keys.chars().map(|key| match key {
            '\n' => char::from(Key::Return),
            key => key,
        });
        let strokes = values.flat_map(|value| [KeyAction::Down { value }, KeyAction::Up { value }]);
        let actions = strokes.fold(KeyActions::new("keys".to_owned()), InputSource::then);
        self.finish(self.client.perform_actions(actions));
    }

    /// Exceptions and violations of policies since the last call.
    pub(crate) fn errors(&self) -> Vec<String> {
        let command = Extension("se/log", json!({"type": "browser"}));
        let log = self.finish(self.client.issue_cmd(command));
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
        let _ = self.runtime.block_on(self.client.clone().close());
    }
}

/// An expression for the first visible element that matches the selector and contains the text.
fn element(selector: &str, text: &str) -> String {
    let (selector, text) = (json!(selector), json!(text));
    format!(
        "[...document.querySelectorAll({selector})].find((one) => one.checkVisibility() && one.textContent.includes({text}))"
    )
}
