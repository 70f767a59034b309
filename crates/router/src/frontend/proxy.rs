//! A request to the model proxy goes to the node that has its run, and its response comes back in chunks.
//!
//! ```text
//!   open ──> the owner: its first chunk, and a reader if more follows
//!   read ──> the owner: the bytes behind an offset, as soon as there are some
//! ```
//!
//! Both directions are one line of JSON, with the bytes of the body behind it.

use std::time::Duration;

use bytes::Bytes;
use crane_actors::proxy::{AnsweredBy, Chunk, LiveResponse, ProxyCall, Refusal, RefusalKind};
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{Epoch, NodeName, limits};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::WorkerFrontend;
use crate::relay;
use crate::wire::PROXY;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ProxyMessage {
    Open(Box<ProxyCall>),
    Read { reader: u64, offset: usize },
}

#[derive(Serialize, Deserialize)]
struct ProxyReply {
    by: Option<AnsweredBy>,
    reader: u64,
    chunk: Chunk,
}

/// The response to a request of the model proxy, on its way to one client.
#[derive(Debug)]
pub struct ProxyReader {
    /// The step that answers; `None` for a request that is not recorded.
    pub by: Option<AnsweredBy>,
    source: Source,
    offset: usize,
    /// What came with the reply of another node.
    first: Option<Chunk>,
}

#[derive(Debug)]
enum Source {
    Here(LiveResponse),
    Elsewhere(WorkerFrontend, NodeName, u64),
}

impl ProxyReader {
    /// Waits for more bytes or for the end. Do not call it again after the end.
    pub async fn read(&mut self) -> Chunk {
        loop {
            let offset = self.offset;
            let chunk = match (self.first.take(), &self.source) {
                (Some(first), _) => first,
                (None, Source::Here(live)) => live.read(offset).await,
                (None, Source::Elsewhere(frontend, node, reader)) => {
                    let (reader, wait) = (*reader, limits::PROXY_POLL);
                    let message = ProxyMessage::Read { reader, offset };
                    let reply = frontend.proxy_call(node, &message, &[], wait).await;
                    reply.map_or_else(broken, |reply| reply.chunk)
                }
            };
            self.offset += chunk.bytes.len();
            if !chunk.bytes.is_empty() || chunk.end.is_some() {
                return chunk;
            }
        }
    }
}

fn broken(refusal: Refusal) -> Chunk {
    Chunk {
        end: Some(Err(refusal)),
        ..Chunk::default()
    }
}

impl WorkerFrontend {
    /// Has the owner of its run carry out a request, which continues if the reader is dropped.
    ///
    /// # Errors
    /// Why there is no response. After `Unavailable` the request may have been carried out or not.
    pub async fn proxy(&self, call: ProxyCall) -> Result<ProxyReader, Refusal> {
        let until = Instant::now() + limits::CALL_WAIT;
        loop {
            match self.proxy_once(call.clone()).await {
                Err(refusal)
                    if refusal.kind == RefusalKind::Elsewhere && Instant::now() < until =>
                {
                    self.pause().await;
                }
                opened => return opened,
            }
        }
    }

    async fn proxy_once(&self, call: ProxyCall) -> Result<ProxyReader, Refusal> {
        let node = self
            .owner_of(&call.sender.task)
            .ok_or(RefusalKind::Elsewhere)?;
        let (by, source, first) = if node == *self.me() {
            let (by, live) = self.service.proxy(call).await?;
            (by, Source::Here(live), None)
        } else {
            let body = call.request.body.clone();
            let (message, wait) = (ProxyMessage::Open(Box::new(call)), limits::PROXY_OPEN_WAIT);
            let reply = self
                .proxy_call(&node, &message, &body, wait + limits::PROXY_POLL)
                .await?;
            let source = Source::Elsewhere(self.clone(), node, reply.reader);
            (reply.by, source, Some(reply.chunk))
        };
        Ok(ProxyReader {
            by,
            source,
            offset: 0,
            first,
        })
    }

    /// Calls another node once, which may take `wait` on purpose.
    async fn proxy_call(
        &self,
        node: &NodeName,
        message: &ProxyMessage,
        body: &[u8],
        wait: Duration,
    ) -> Result<ProxyReply, Refusal> {
        let message = envelope::Request {
            kind: PROXY,
            run: None,
            epoch: Epoch::default(),
            trace: None,
            deadline: wait + limits::CALL_WAIT,
            hops: 0,
            body: join(message, body).map_err(|_| RefusalKind::Unavailable)?,
        };
        let cluster = self.routing.cluster();
        let Ok(Reply::Done(bytes)) = relay::call_in_turn(cluster.as_ref(), node, &message).await
        else {
            tracing::debug!(%node, "a call for the model proxy has failed");
            cluster.refresh();
            return Err(RefusalKind::Unavailable.into());
        };
        let read = split::<Result<ProxyReply, Refusal>>(bytes);
        let (reply, body) = read.ok_or(RefusalKind::Unavailable)?;
        let mut reply = reply?;
        reply.chunk.bytes = body;
        Ok(reply)
    }

    /// Responds to the frontend of another node.
    pub(crate) async fn respond_to_proxy(&self, message: Vec<u8>) -> Reply {
        let reply = match split::<ProxyMessage>(message) {
            None => return Reply::NotUnderstood("unknown message of the model proxy".to_owned()),
            Some((ProxyMessage::Open(mut call), body)) => {
                call.request.body = body;
                match self.service.proxy(*call).await {
                    Ok((by, live)) => {
                        let reader = self.service.add_reader(live);
                        self.next_chunk(by, reader, 0).await
                    }
                    Err(refusal) => Err(refusal),
                }
            }
            Some((ProxyMessage::Read { reader, offset }, _)) => {
                self.next_chunk(None, reader, offset).await
            }
        };
        let body = reply.as_ref().map(|reply| &reply.chunk.bytes[..]);
        match join(&reply, body.unwrap_or_default()) {
            Ok(bytes) => Reply::Done(bytes),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }

    async fn next_chunk(
        &self,
        by: Option<AnsweredBy>,
        reader: u64,
        offset: usize,
    ) -> Result<ProxyReply, Refusal> {
        let chunk = self.service.read_for(reader, offset).await;
        let chunk = chunk.ok_or(RefusalKind::Unavailable)?;
        Ok(ProxyReply { by, reader, chunk })
    }
}

fn join(line: &impl Serialize, body: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    bytes.extend_from_slice(body);
    Ok(bytes)
}

fn split<T: DeserializeOwned>(bytes: Vec<u8>) -> Option<(T, Bytes)> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let line = serde_json::from_slice(&bytes[..end]).ok()?;
    Some((line, Bytes::from(bytes).slice(end + 1..)))
}
