//! A token that is renewed in its file.

use std::fs;

use tempfile::NamedTempFile;

use super::server::{Act, Server, answer, whole_stream};
use super::streams::{ID, events, numbers};
use super::{notifications_about, options};
use crate::{Client, Error, Options};

fn file_with(token: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, token).unwrap();
    file
}

fn tokens(server: &Server) -> Vec<String> {
    let requests = server.requests();
    let lines = requests.iter().flat_map(|request| request.lines());
    let tokens = lines.filter_map(|line| line.strip_prefix("authorization: bearer "));
    tokens.map(str::to_owned).collect()
}

#[tokio::test]
async fn an_open_connection_gets_each_new_token_and_keeps_it_while_the_file_is_replaced() {
    let server = Server::start(vec![Act::Say(answer(200, "[]")); 4]).await;
    let file = file_with("first\n");
    let client = Client::with_token_file(options(&server.address), file.path()).unwrap();
    client.workers().await.unwrap();
    for text in ["second", ""] {
        fs::write(&file, text).unwrap();
        client.workers().await.unwrap();
    }
    drop(file);
    client.workers().await.unwrap();
    assert_eq!(tokens(&server), ["first", "second", "second", "second"]);
    assert_eq!(server.connections(), 1);
}

#[test]
fn the_file_must_hold_a_token_at_first() {
    let file = file_with(" \n");
    let open = |path| Client::with_token_file(Options::new("http://a"), path).unwrap_err();
    assert_eq!(open(file.path().to_owned()), Error::Token("it is empty"));
    let missing = open(file.path().with_extension("none"));
    assert_eq!(missing, Error::Token("its file does not exist"));
}

#[tokio::test]
async fn a_stream_resumes_quietly_with_a_new_token() {
    let parts = [events(1..=2), events(3..=5)];
    let server = Server::start(parts.map(|part| Act::Say(whole_stream(&part)))).await;
    let file = file_with("first");
    let client = Client::with_token_file(options(&server.address), file.path()).unwrap();
    // An earlier test may have had the same port.
    let earlier = notifications_about(&server);
    let mut stream = client.events(ID.parse().unwrap());
    stream.next().await.unwrap();
    fs::write(&file, "second").unwrap();
    assert_eq!(numbers(&mut stream).await, (vec![2, 3, 4, 5], None));
    assert_eq!(tokens(&server), ["first", "second"]);
    assert_eq!(notifications_about(&server), earlier);
}

#[tokio::test]
async fn a_refused_stream_waits_only_for_a_file_whose_token_was_accepted() {
    let file = file_with("first");
    let acts = [
        whole_stream(&events(1..=2)),
        answer(401, ""),
        whole_stream(&events(3..=5)),
    ];
    for (has_file, skipped, expected) in [(true, 0, 5), (false, 0, 2), (true, 1, 0)] {
        let server = Server::start(acts[skipped..].iter().cloned().map(Act::Say)).await;
        let client = match has_file {
            true => Client::with_token_file(options(&server.address), file.path()),
            false => Client::new(options(&server.address)),
        };
        let (seen, error) = numbers(&mut client.unwrap().events(ID.parse().unwrap())).await;
        assert_eq!((seen.len(), error.is_none()), (expected, expected == 5));
    }
}
