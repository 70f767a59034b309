//! `crane mcp`: the MCP server on standard input and output, for a server or for a node in this process.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread;

use clap::Args;
use crane_actors::Restore;
use crane_client::{Client, Options};
use crane_mcp::server::{self, ApiCall, ApiReply, CraneApi};
use futures_util::future::BoxFuture;

use super::door::{Contact, Door};
use super::failure::Failure;
use super::remote::{self, Found, Place};
use super::session;
use super::supervised::WorkOptions;
use crate::life::Life;
use crate::output;

#[derive(Debug, Args)]
#[command(
    after_help = "An MCP client starts this command. Without a server, runs are executed in this process; those \
    that are unfinished when the client leaves are resumed at the next start."
)]
pub(super) struct Arguments {
    #[command(flatten)]
    place: Place,
}

/// Serves until standard input ends.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let data = match arguments.place.find()? {
        Found::Server(server) => return remote::attend(serve(server.client)).await,
        Found::Data(data) => data,
    };
    let config = data.find()?;
    session::restoring(
        &data,
        &WorkOptions::default(),
        Restore::All,
        async |node, _| {
            let door = Door::open(node, &config, Life::default());
            let (Some(door), Some(contact)) = (door, Contact::find(&config.node.data)) else {
                return Err(Failure::failed(
                    "cannot listen on a loopback port; the log shows why",
                ));
            };
            node.runtime()
                .set_public_url(config.api.public_url.as_deref().unwrap_or(door.url()));
            serve(Client::new(Options {
                token: Some(contact.token),
                ..Options::new(contact.address)
            })?)
            .await
        },
    )
    .await
}

async fn serve(client: Client) -> Result<u8, Failure> {
    // The standard streams may be files or terminals, which only threads can wait for.
    let (inner, outer) = UnixStream::pair()?;
    let mut input = outer.try_clone()?;
    thread::Builder::new().spawn(move || {
        let mut stdin = io::stdin().lock();
        while let Ok(bytes @ [_, ..]) = stdin.fill_buf()
            && input.write_all(bytes).is_ok()
        {
            let length = bytes.len();
            stdin.consume(length);
        }
        input.shutdown(Shutdown::Write)
    })?;
    let printing = tokio::task::spawn_blocking(move || {
        let printed = BufReader::new(&outer)
            .lines()
            .try_for_each(|line| output::print_data(&line?));
        printed.or_else(|_| outer.shutdown(Shutdown::Both))
    });
    inner.set_nonblocking(true)?;
    let served = server::serve(Arc::new(RemoteApi(client)), inner.try_into()?).await;
    let _ = printing.await;
    served.map(|()| 0).map_err(Failure::failed)
}

struct RemoteApi(Client);

impl CraneApi for RemoteApi {
    fn send(&self, call: ApiCall) -> BoxFuture<'_, Result<ApiReply, String>> {
        Box::pin(async move {
            let sent = self.0.relay(
                call.method,
                &call.path,
                call.key.as_deref(),
                call.body.as_ref(),
            );
            let (status, headers, body) = sent.await.map_err(|error| error.to_string())?;
            let mut reply = ApiReply::new(body);
            (*reply.status_mut(), *reply.headers_mut()) = (status, headers);
            Ok(reply)
        })
    }
}
