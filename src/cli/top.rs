//! `crane top`: a node or its cluster on one screen.
//!
//! ```text
//!   API ──> Overview ──┐
//!                      ├──> TopState ──> draw ──> terminal
//!   keys ──────────────┘        └──> Intent: follow, cancel, retry, quit
//! ```

mod draw;
mod overview;
mod state;

use std::io::{self, IsTerminal, Write};
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use crane_client::Client;
use crane_core::{RunId, limits};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use ratatui::Terminal;
use ratatui::backend::TermionBackend;
use ratatui::termion::event::Key;
use ratatui::termion::input::TermRead;
use ratatui::termion::raw::IntoRawMode;
use ratatui::termion::screen::IntoAlternateScreen;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::failure::Failure;
use super::remote::attend;
use super::screen::Screen;
use super::target::Place;
use super::watch;
use crate::live::Live;
use crate::output;
use overview::Overview;
use state::{Intent, TopState};

/// The pause between two refreshes.
const REFRESH: Duration = Duration::from_secs(2);
/// One in this many refreshes counts the paused runs even if many runs are waiting.
const THOROUGH_EVERY: u64 = 15;

/// Watch runs, nodes and breakers on one screen
#[derive(Debug, Args)]
#[command(
    after_help = "Keys: up and down select a run, Enter follows it, c cancels it, r retries it, q quits.\n\
    Without a terminal the screen is printed once."
)]
pub(super) struct Arguments {
    #[command(flatten)]
    place: Place,
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let client = arguments.place.running_node()?;
    attend(Box::pin(async {
        // Explains a wrong address or token as all commands do.
        client.me().await?;
        let mut state = TopState::new(
            Overview::fetch(&client, true)
                .await
                .map_err(Failure::failed)?,
        );
        if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
            output::print(&draw::text(&state))?;
            return Ok(0);
        }
        let mut keys = read_keys();
        while let Some(id) = show(&client, &mut state, &mut keys).await? {
            // The escape sequence that leaves the alternate screen is still in the buffer.
            io::stdout().flush()?;
            follow(&client, id, &mut keys).await;
        }
        Ok(0)
    }))
    .await
}

fn read_keys() -> mpsc::Receiver<Key> {
    let (sender, keys) = mpsc::channel(1);
    std::thread::spawn(move || {
        io::stdin()
            .keys()
            .map_while(Result::ok)
            .try_for_each(|key| sender.blocking_send(key))
    });
    keys
}

/// Shows the screen until the user quits or chooses a run to follow. Keys work also while the node does not respond.
async fn show(
    client: &Client,
    state: &mut TopState,
    keys: &mut mpsc::Receiver<Key>,
) -> io::Result<Option<RunId>> {
    // Dropping it restores the terminal.
    let screen = io::stdout().into_raw_mode()?.into_alternate_screen()?;
    let mut terminal = Terminal::new(TermionBackend::new(screen))?;
    let mut resized = signal(SignalKind::window_change())?;
    let mut overviews = pin!(stream::iter(1_u64..).then(|turn| async move {
        tokio::time::sleep(REFRESH).await;
        Overview::fetch(client, turn.is_multiple_of(THOROUGH_EVERY)).await
    }));
    let mut changes = FuturesUnordered::new();
    loop {
        terminal.draw(|frame| draw::screen(state, frame.buffer_mut()))?;
        tokio::select! {
            Some(overview) = overviews.next() => state.update(overview),
            Some(outcome) = changes.next() => state.notice = Some(outcome),
            _ = resized.recv() => {}
            key = keys.recv() => match key.map_or(Some(Intent::Quit), |key| state.press(key)) {
                Some(Intent::Quit) => return Ok(None),
                Some(Intent::Follow(id)) => return Ok(Some(id)),
                Some(Intent::Change(change, id)) => changes.push(change.send(client, id)),
                None => {}
            },
        }
    }
}

/// Shows the live view of a run until the user presses Enter.
async fn follow(client: &Client, id: RunId, keys: &mut mpsc::Receiver<Key>) {
    output::note(&format!("following run {id}; press Enter to go back"));
    let live_view = async {
        let run = client.folded(id).await?;
        let screen = Screen::new(Live::of_one());
        screen.joins(&run);
        if let Some(error) = &run.error {
            output::note(&output::one_line(error, limits::ERROR_BYTES));
        }
        match run.status().is_ended() {
            true => Ok(run),
            false => watch::to_the_end(client, run, Some(&screen)).await,
        }
    };
    let mut back =
        pin!(async { while keys.recv().await.is_some_and(|key| key != Key::Char('\n')) {} });
    tokio::select! {
        () = &mut back => return,
        ended = live_view => if let Some(message) = ended.err().and_then(|failure| failure.message()) {
            output::note(&message);
        },
    }
    back.await;
}
