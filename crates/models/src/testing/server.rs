//! The HTTP/1.1 of the fake provider, written by hand so that it can break at any place.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::history::Signed;
use super::rules::{self, Rule};
use super::script::{Asked, ProviderFault, Scripted};
use super::{parse, render};
use crate::Wire;

type Script = Box<dyn FnMut(&Asked) -> Scripted + Send>;
type Connection = BufStream<TcpStream>;

/// What has arrived.
#[derive(Default)]
pub(super) struct Log {
    pub(super) count: usize,
    pub(super) requests: Vec<Arc<Asked>>,
    pub(super) refusals: Vec<String>,
    pub(super) enforced: Vec<&'static Rule>,
    pub(super) broken_rules: Vec<&'static str>,
    pub(super) only_counts: bool,
    signed: Signed,
}

pub(super) struct Server {
    script: Mutex<Script>,
    log: Mutex<Log>,
    pub(super) arrived: Condvar,
}

impl Server {
    pub(super) fn new(script: Script) -> Self {
        Self {
            script: Mutex::new(script),
            log: Mutex::default(),
            arrived: Condvar::new(),
        }
    }

    pub(super) fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let (stream, _) = listener
                .accept()
                .await
                .expect("a connection; is `ulimit -n` high enough?");
            connections.spawn(self.clone().serve(stream));
            while connections.try_join_next().is_some() {}
        }
    }

    async fn serve(self: Arc<Self>, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut connection = BufStream::new(stream);
        loop {
            match self.receive(&mut connection).await? {
                Some((asked, json)) => {
                    let answer = self.decide(&asked, &json);
                    respond(&mut connection, &asked, &answer).await?;
                }
                None => document(&mut connection, 404, "", &json!({"error": "not found"})).await?,
            }
        }
    }

    async fn receive(
        &self,
        connection: &mut Connection,
    ) -> io::Result<Option<(Arc<Asked>, Value)>> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if connection.read_line(&mut head).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers: BTreeMap<_, _> = headers
            .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
            .collect();
        let length = headers
            .get("content-length")
            .and_then(|length| length.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        connection.read_exact(&mut body).await?;
        let body = String::from_utf8(body).map_err(io::Error::other)?;
        let json = serde_json::from_str(&body).unwrap_or_default();
        let route = parse::route(head.split(' ').nth(1).unwrap_or_default(), &json);
        Ok(route.map(|(wire, model)| {
            let asked = Asked {
                number: self.log().count,
                request: parse::request(wire, &json),
                wire,
                model,
                body,
                headers,
            };
            (Arc::new(asked), json)
        }))
    }

    fn decide(&self, asked: &Arc<Asked>, body: &Value) -> Scripted {
        let broken = Rule::broken_by(asked, body, &self.log().enforced);
        let answer = match broken {
            Some(rule) => self.refuse(rule, asked, body),
            None => self.answer(asked, body),
        };
        let mut log = self.log();
        log.count += 1;
        if !log.only_counts {
            log.requests.push(asked.clone());
        }
        self.arrived.notify_all();
        answer
    }

    fn refuse(&self, rule: &Rule, asked: &Asked, body: &Value) -> Scripted {
        let mut log = self.log();
        log.broken_rules.push(rule.name);
        if Rule::costs_reasoning(asked, body) {
            log.signed.release(asked);
        }
        Scripted::fault(ProviderFault::Status(400, rule.refusal(asked, body)))
    }

    fn answer(&self, asked: &Asked, body: &Value) -> Scripted {
        let checked = self.log().signed.check(asked);
        let mut answer = match &checked {
            Ok(_) => self.script.lock().unwrap_or_else(PoisonError::into_inner)(asked),
            Err(problem) => Scripted::fault(ProviderFault::Status(400, problem.clone())),
        };
        let mut log = self.log();
        if rules::thinks(asked, body, !log.enforced.is_empty()) {
            answer.reasoning.get_or_insert_default();
        }
        if answer.reasoning.is_some() {
            answer.binding = rules::binding(asked, body, usize::MAX);
        }
        match checked {
            Ok(conversation) => log.signed.note(conversation, asked, &answer),
            Err(problem) => log.refusals.push(problem),
        }
        answer
    }
}

async fn respond(connection: &mut Connection, asked: &Asked, answer: &Scripted) -> io::Result<()> {
    if !answer.delay.is_zero() {
        tokio::time::sleep(answer.delay).await;
    }
    stall(connection, answer, 0).await?;
    let fault = answer.fault.as_ref();
    if let Some((status, body)) = fault.and_then(|fault| render::error(asked.wire, fault)) {
        let header = match fault {
            Some(ProviderFault::Limited(seconds)) => format!("retry-after: {seconds}\r\n"),
            Some(ProviderFault::Redirect(url)) => format!("location: {url}\r\n"),
            _ => String::new(),
        };
        return document(connection, status, &header, &body).await;
    }
    let rendered = render::answer(asked, answer);
    let end = match fault {
        Some(ProviderFault::HangUp) => return connection.shutdown().await,
        Some(ProviderFault::NotStreamed) => {
            return document(connection, 200, "", &rendered.whole).await;
        }
        Some(ProviderFault::Cut | ProviderFault::Reset) => Vec::new(),
        Some(ProviderFault::Garbage) => [vec!["{\"choi".into()], rendered.end].concat(),
        Some(ProviderFault::OverloadedInStream) => {
            let (_, error) =
                render::error(asked.wire, &ProviderFault::Overloaded).unwrap_or_default();
            match asked.wire == Wire::OpenAiResponses {
                true => vec![json!({"type": "response.failed", "response": error})],
                false => vec![error],
            }
        }
        _ => rendered.end,
    };
    let head =
        b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n";
    connection.write_all(head).await?;
    events(connection, &rendered.start).await?;
    for (sent, piece) in (1..).zip(rendered.pieces) {
        events(connection, &[piece]).await?;
        stall(connection, answer, sent).await?;
    }
    events(connection, &rendered.calls).await?;
    events(connection, &end).await?;
    if answer.has(&ProviderFault::Reset) {
        return connection.shutdown().await;
    }
    connection.write_all(b"0\r\n\r\n").await?;
    connection.flush().await
}

async fn stall(connection: &mut Connection, answer: &Scripted, sent: usize) -> io::Result<()> {
    for (_, hold) in answer.holds.iter().filter(|(after, _)| *after == sent) {
        connection.flush().await?;
        hold.released().await;
    }
    Ok(())
}

/// Sends events; a string is sent without quotes.
async fn events(connection: &mut Connection, events: &[Value]) -> io::Result<()> {
    for event in events {
        let name = event["type"]
            .as_str()
            .map(|name| format!("event: {name}\n"))
            .unwrap_or_default();
        let data = event
            .as_str()
            .map_or_else(|| event.to_string(), str::to_owned);
        let text = format!("{name}data: {data}\n\n");
        connection
            .write_all(format!("{:x}\r\n{text}\r\n", text.len()).as_bytes())
            .await?;
    }
    Ok(())
}

async fn document(
    connection: &mut Connection,
    status: u16,
    header: &str,
    body: &Value,
) -> io::Result<()> {
    let body = format!("{body:#}");
    let head = format!("HTTP/1.1 {status} Fake\r\ncontent-type: application/json\r\n{header}");
    let response = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
    connection.write_all(response.as_bytes()).await?;
    connection.flush().await
}
