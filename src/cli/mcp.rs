//! `crane mcp`: the MCP server on standard input and output, for a server or for a node in this process.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread;

use clap::Args;
use crane_client::Client;
use crane_mcp::server::{self, ApiCall, ApiReply, CraneApi};
use futures_util::future::BoxFuture;

use super::failure::Failure;
use super::session::Access;
use super::target::{Place, Target};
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
    let target = arguments.place.find()?;
    let served = target.open(Access::ResumeAll, async |connection| {
        // Requests of the MCP client pass the limits of the HTTP API, and its links need a port.
        if let Some(local) = connection.local {
            local.listen();
        }
        match arguments.place.find()? {
            Target::Server(server) => serve(server.client).await,
            Target::Data(..) => Err(Failure::failed(
                "cannot listen on a loopback port; the log shows why",
            )),
        }
    });
    served.await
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
