//! Answer links: signed URLs with which people and services can answer a run without an API token. A link's *place*
//! names the signal or the step that it answers, and its *proof* is the signature.
//!
//! ```text
//!   https://crane.example/answer/0199...-....answer.page.3.5f0c...
//!   └─ public address ──┘        └── run ──┘ └─ place ───┘ └ proof
//! ```
//!
//! The proof is the first half of an HMAC-SHA256 (RFC 2104) of what is before it, with a random key that is a row of
//! the store. So links are stored nowhere, they survive restarts, and nodes with a common store accept each other's. No
//! event, log or response of the API contains a link. They have a placeholder that begins with `answer://`, and links
//! in a tool's output are turned back into placeholders (`links/hide.rs`).

mod hide;
mod seal;

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crane_core::run::{LinkPlace, LinkRef};
use crane_core::tool::ToolError;
use crane_core::{Address, Attempt, Json, RunId};
use crane_store::tables::LINKS;
use crane_store::{Error, RunStore, Table, rows};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::sync::{Notify, OnceCell, watch};

pub(crate) use hide::{hidden, hide, may_have_link};

/// The row with the key.
const ROW: &str = "key";
/// The version of the row.
const VERSION: u32 = 1;
/// What the path of a link begins with, without the slash in front.
const PATH: &str = "answer";
/// Characters of a run's id.
const RUN_CHARS: usize = 36;
/// Characters of a proof: 128 bits.
const PROOF_CHARS: usize = 32;
/// How long a call waits until the node knows where people reach it.
const ADDRESS_WAIT: Duration = Duration::from_secs(10);

/// As long as a block of SHA-256, so that HMAC takes it as it is.
type Key = [u8; 64];

/// An answer that somebody sends through a link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkAnswer {
    /// The step, where several wait.
    pub step: Option<Address>,
    /// The attempt in which that step asked, if the sender was shown the question.
    pub attempt: Option<Attempt>,
    /// What is answered; to an approval `{"approved": true, "comment": "..."}`.
    pub data: Json,
    /// Hash of the request's idempotency key: a repeated one counts once.
    pub key: Option<u128>,
}

/// A link in the input of a call.
#[derive(Debug)]
pub(crate) struct GivenLink {
    /// Where its placeholder is, in bytes.
    pub(crate) at: Range<usize>,
    /// The link.
    pub(crate) url: String,
}

/// The stored form of the key.
#[derive(Serialize, Deserialize)]
struct KeyRow {
    v: u32,
    key: String,
}

/// Creates and verifies answer links.
#[derive(Debug)]
pub(crate) struct Links {
    key: OnceCell<Key>,
    /// An HMAC that is already initialized with the key, cached because each request of a worker needs it.
    keyed: OnceLock<Hmac<Sha256>>,
    /// Where people reach the node, a URL without a slash at its end.
    address: watch::Sender<Option<Arc<str>>>,
    /// Notified when a call needs a link and the address is not known yet.
    wanted: Notify,
}

impl Default for Links {
    fn default() -> Self {
        Self {
            key: OnceCell::new(),
            keyed: OnceLock::new(),
            address: watch::Sender::new(None),
            wanted: Notify::new(),
        }
    }
}

impl Links {
    /// Sets the public address with which links begin from now on.
    pub(crate) fn set_address(&self, url: &str) {
        self.address.send_replace(Some(url.into()));
    }

    /// Resolves when a call needs a link and the address is not known.
    pub(crate) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Where people reach the node; `None` if that does not become known in time.
    pub(crate) async fn address(&self) -> Option<Arc<str>> {
        if self.address.borrow().is_none() {
            self.wanted.notify_one();
        }
        let mut address = self.address.subscribe();
        let known = async {
            let known = address.wait_for(Option::is_some).await;
            known.ok().and_then(|address| address.clone())
        };
        let known = tokio::time::timeout(ADDRESS_WAIT, known).await;
        known.ok().flatten()
    }

    /// The links for the placeholders in the input of a call.
    pub(crate) async fn give(
        &self,
        store: &dyn RunStore,
        run: RunId,
        input: &Json,
        placeholders: &[LinkRef],
    ) -> Result<Vec<GivenLink>, ToolError> {
        if placeholders.is_empty() {
            return Ok(Vec::new());
        }
        let Some(address) = self.address().await else {
            return Err(ToolError::permanent(
                "the input has a link to answer the run, and nobody can open it: this node does not \
                 listen; execute the plan on a server (crane serve)",
            ));
        };
        let key = self.key.get_or_try_init(|| made(store)).await;
        let key = key.map_err(|error| {
            ToolError::transient(format!("the key for links cannot be stored: {error}"))
        })?;
        let links = placeholders.iter().filter_map(|placeholder| {
            let (run, place) = placeholder.place(input)?.locate(run);
            let token = token(key, run, &place);
            Some(GivenLink {
                at: placeholder.0.clone(),
                url: format!("{address}/{PATH}/{token}"),
            })
        });
        Ok(links.collect())
    }

    /// An HMAC with the same key for another `purpose`. That prefix must be one with which no link begins.
    pub(crate) async fn mac_for(
        &self,
        store: &dyn RunStore,
        purpose: &str,
    ) -> Result<Hmac<Sha256>, Error> {
        let key = self.key.get_or_try_init(|| Box::pin(made(store))).await?;
        let keyed = self.keyed.get_or_init(|| mac(key, ""));
        Ok(keyed.clone().chain_update(purpose))
    }

    /// Writes this node's key to the store again, in case the store lost it in a rewind, such as a restore.
    pub(crate) async fn save_key(&self, store: &dyn RunStore) -> Result<(), Error> {
        match self.key.get() {
            Some(key) => keep(store, key).await.map(drop),
            None => Ok(()),
        }
    }

    /// What a token leads to; `None` when this store has not made it.
    pub(crate) async fn open(
        &self,
        store: &dyn RunStore,
        token: &str,
    ) -> Result<Option<(RunId, LinkPlace)>, Error> {
        // A token that was signed for another purpose is rejected, since its signed text begins with that purpose and
        // not with a run's id.
        Ok(self.verify(store, "", token).await?.and_then(read))
    }

    /// Makes a token by appending a signature for `purpose` to the text. No link may begin with that purpose.
    pub(crate) async fn sign(
        &self,
        store: &dyn RunStore,
        purpose: &str,
        text: &str,
    ) -> Result<String, Error> {
        Ok(with_proof(self.mac_for(store, purpose).await?, text))
    }

    /// The text of a token, if this store has signed it for this purpose.
    pub(crate) async fn verify<'t>(
        &self,
        store: &dyn RunStore,
        purpose: &str,
        token: &'t str,
    ) -> Result<Option<&'t str>, Error> {
        let Some((text, proof)) = token.rsplit_once('.').filter(|(_, proof)| is_proof(proof))
        else {
            return Ok(None);
        };
        let known = self.known_key(store).await?;
        let (Some(key), Ok(proof)) = (known, u128::from_str_radix(proof, 16)) else {
            return Ok(None);
        };
        let mac = mac(key, purpose).chain_update(text);
        let is_own = mac.verify_truncated_left(&proof.to_be_bytes()).is_ok();
        Ok(is_own.then_some(text))
    }

    /// The key, if the store has one. A request with a token never makes the first key.
    async fn known_key(&self, store: &dyn RunStore) -> Result<Option<&Key>, Error> {
        if self.key.get().is_none()
            && let Some(key) = stored(store).await?
        {
            return Ok(Some(self.key.get_or_init(|| std::future::ready(key)).await));
        }
        Ok(self.key.get())
    }
}

/// The run that a token names, whether or not the token is valid.
pub fn run_of(token: &str) -> Option<RunId> {
    let (run, rest) = token.split_at_checked(RUN_CHARS)?;
    let run = run.parse().ok()?;
    rest.starts_with('.').then_some(run)
}

/// The run and the place in a token, without its proof.
fn read(text: &str) -> Option<(RunId, LinkPlace)> {
    let run = run_of(text)?;
    let place = text.get(RUN_CHARS + 1..)?;
    let (name, item) = match place.split_once('.') {
        Some((name, item)) => (name, Some(item)),
        None => (place, None),
    };
    let words = item.map(|item| {
        let words = item.split('.').map(|word| match word {
            // A link has `-` in place of `*`, which could be taken for the mark of bold text. No step has that name.
            "-" => "*",
            word => word,
        });
        words.collect::<Vec<_>>().join(".").into()
    });
    let place = LinkPlace {
        name: name.into(),
        item: words,
    };
    Some((run, place))
}

fn token(key: &Key, run: RunId, place: &LinkPlace) -> String {
    let name = &place.name;
    let text = match &place.item {
        Some(item) => format!("{run}.{name}.{}", item.replace('*', "-")),
        None => format!("{run}.{name}"),
    };
    with_proof(mac(key, ""), &text)
}

fn with_proof(mac: Hmac<Sha256>, text: &str) -> String {
    let proof = mac.chain_update(text).finalize().into_bytes();
    format!("{text}.{}", hex::encode(&proof[..PROOF_CHARS / 2]))
}

pub(crate) fn is_proof(text: &str) -> bool {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    text.len() == PROOF_CHARS && text.bytes().all(is_digit)
}

fn mac(key: &Key, text: &str) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new(&(*key).into());
    mac.update(text.as_bytes());
    mac
}

/// The key of the store; the first node that needs one makes it.
async fn made(store: &dyn RunStore) -> Result<Key, Error> {
    let mut key = [0; 64];
    getrandom::fill(&mut key)
        .map_err(|error| Error::Unsuitable(format!("no random numbers: {error}").into()))?;
    keep(store, &key).await
}

/// Stores a key unless the store has one, and returns the stored one.
async fn keep(store: &dyn RunStore, key: &Key) -> Result<Key, Error> {
    let new = KeyRow {
        v: VERSION,
        key: STANDARD.encode(key),
    };
    let new = Json::from_value(&serde_json::to_value(&new).unwrap_or_default());
    key_of(&rows::get_or_create(store, LINKS, ROW, &new).await?)
}

async fn stored(store: &dyn RunStore) -> Result<Option<Key>, Error> {
    let row = store.row(&Table::shared(LINKS), ROW).await?;
    row.as_ref().map(key_of).transpose()
}

fn key_of(row: &Json) -> Result<Key, Error> {
    let unknown = || Error::Schema("the stored key for links has an unknown form".to_owned());
    let row: KeyRow = serde_json::from_str(row.as_str()).map_err(|_| unknown())?;
    let key = STANDARD.decode(row.key).map_err(|_| unknown())?;
    match Key::try_from(key) {
        Ok(key) if row.v == VERSION => Ok(key),
        Ok(_) | Err(_) => Err(unknown()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use crane_core::run::LINK;
    use crane_store::memory::MemoryStore;
    use serde_json::json;

    use super::*;

    fn run() -> RunId {
        RunId::from_bytes([7; 16])
    }

    async fn link(links: &Links, store: &MemoryStore, place: &str) -> String {
        let input = Json::from_value(&json!({ "a": format!("{LINK}{place}") }));
        let end = input.size() - 2;
        let given = links.give(store, run(), &input, &[LinkRef(6..end)]).await;
        given.unwrap().remove(0).url
    }

    #[tokio::test]
    async fn a_link_leads_back_to_its_place() {
        let (store, links) = (MemoryStore::new(), Links::default());
        links.set_address("https://crane.example");
        for place in ["paid", "my-answer@chat.*.page.3", "w@each.0"] {
            let url = link(&links, &store, place).await;
            let token = url.strip_prefix("https://crane.example/answer/").unwrap();
            assert!(token.starts_with(&format!("{}.", run())), "{token}");
            assert_eq!(run_of(token), Some(run()));
            // A node that starts again, or another one with this store, knows the key.
            for links in [&links, &Links::default()] {
                let (of, found) = links.open(&store, token).await.unwrap().unwrap();
                assert_eq!((of, found.to_string()), (run(), place.to_owned()));
            }
        }
    }

    #[tokio::test]
    async fn a_forged_token_leads_nowhere() {
        let (store, links) = (MemoryStore::new(), Links::default());
        links.set_address("http://a");
        let nothing = format!("{}.paid.{}", run(), "0".repeat(PROOF_CHARS));
        assert_eq!(links.open(&store, &nothing).await.unwrap(), None);
        assert!(stored(&store).await.unwrap().is_none(), "it makes no key");
        let url = link(&links, &store, "paid").await;
        let token = url.strip_prefix("http://a/answer/").unwrap();
        let other = RunId::from_bytes([8; 16]).to_string();
        for forged in [
            nothing,
            token.replace("paid", "approval"),
            token.replace("paid", "paid.page.3"),
            token.replace(&run().to_string(), &other),
            token.to_uppercase(),
            token[..token.len() - 1].to_owned(),
            format!("{token}0"),
            String::new(),
            ".".to_owned(),
        ] {
            assert_eq!(links.open(&store, &forged).await.unwrap(), None, "{forged}");
        }
        let elsewhere = MemoryStore::new();
        let other = Links::default();
        other.set_address("http://a");
        link(&other, &elsewhere, "paid").await;
        assert_eq!(other.open(&elsewhere, token).await.unwrap(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_nobody_reaches_gives_no_links() {
        let (store, links) = (MemoryStore::new(), Links::default());
        let input = Json::from_trusted("\"answer://paid\"");
        let given = links.give(&store, run(), &input, &[LinkRef(1..14)]).await;
        let error = given.unwrap_err();
        assert!(error.message.contains("crane serve"), "{error}");
    }
}
