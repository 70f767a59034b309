//! The traits through which the model proxy parses requests and answers. A *wire* is a provider's format, and all
//! knowledge of those formats is behind these traits.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use crane_core::Json;
use crane_core::model::{Completion, Conversation, Grounded, Message, ModelFailure, Reply};
use crane_core::proxy::{Exchange, RequestDigest, StoredAnswer};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Headers by their names in lower case.
pub type Headers = Vec<(String, String)>;

/// The formats of the providers.
pub trait Wires: fmt::Debug + Send + Sync + 'static {
    /// Reads a request. This takes time in proportion to its body, and awaits nothing.
    ///
    /// # Errors
    /// What is wrong with it and what to do, for a response with the status 400.
    fn parse(&self, request: ProxyRequest) -> Result<ParsedRequest, String>;

    /// Parses a request, as `parse` does, when later requests may repeat its content.
    ///
    /// # Errors
    /// As [`Wires::parse`].
    fn parse_first(&self, request: ProxyRequest) -> Result<Continued, String> {
        Ok((self.parse(request)?, None))
    }

    /// A response in the form in which it is stored.
    fn pack(&self, status: u16, content_type: &str, body: &[u8]) -> StoredAnswer;

    /// The body of a stored response; `None` if it cannot be read.
    fn unpack(&self, answer: &StoredAnswer) -> Option<Vec<u8>>;

    /// The conversation of a call as people see it; earlier calls that it continues come first.
    fn conversation(&self, exchanges: &[Exchange]) -> Conversation;

    /// What a model has said in a stored response to a request on this route. The default lacks the ids of its calls.
    fn reply(&self, route: &str, answer: &StoredAnswer) -> Option<Reply> {
        let exchange = Exchange {
            route: route.into(),
            head: Json::from_trusted("{}"),
            messages: Vec::new(),
            answer: Some(answer.clone()),
        };
        let Message::Assistant(reply) = self.conversation(&[exchange]).messages.pop()? else {
            return None;
        };
        Some(reply)
    }

    /// The model's reply in a stored response, which also [carries](Reply::carry) its reasoning and its sources. The
    /// default implementation provides neither.
    fn reply_with_grounds(&self, route: &str, answer: &StoredAnswer) -> Option<Reply> {
        self.reply(route, answer)
    }

    /// As [`Wires::reply_with_grounds`], with the grounds beside the reply. The runtime calls this one.
    #[doc(hidden)]
    fn reply_for_chat(&self, route: &str, answer: &StoredAnswer) -> Option<Grounded<Reply>> {
        let reply = self.reply_with_grounds(route, answer)?;
        Some(Grounded::from_released_reply(reply))
    }
}

/// A request, and the prefix with which the next one of its conversation will probably begin.
pub type Continued = (ParsedRequest, Option<Box<dyn Prefix>>);

/// The first bytes of a request, with what has been read of them.
pub trait Prefix: Send + Sync {
    /// Whether a request has the same route, and begins with these bytes.
    fn begins(&self, request: &ProxyRequest) -> bool;

    /// About how much memory it takes.
    fn bytes(&self) -> usize;

    /// Reads only the rest of a request that it [begins](Prefix::begins), with the outcome of [`Wires::parse`].
    ///
    /// # Errors
    /// As [`Wires::parse`].
    fn parse(self: Box<Self>, request: ProxyRequest) -> Result<Continued, String>;
}

/// A request as its client has sent it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ProxyRequest {
    /// The provider's part of the URL's path, such as `openai/v1/chat/completions`.
    pub path: String,
    /// Its query, without the question mark and with only the parameters that may pass.
    pub query: String,
    /// The headers that may pass.
    pub headers: Headers,
    /// Its body, which travels beside the JSON of a message between nodes.
    #[serde(skip)]
    pub body: Bytes,
}

impl fmt::Debug for ProxyRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("ProxyRequest");
        shown.field("path", &self.path).finish_non_exhaustive()
    }
}

/// A request that may be forwarded.
#[derive(Debug)]
pub struct ParsedRequest {
    /// As it came.
    pub request: ProxyRequest,
    /// Its body, without the `earlier_messages`.
    pub json: Value,
    /// The model that it names.
    pub model: String,
    /// What a run records of it; `None` if it only counts tokens, which is forwarded without a record.
    pub digest: Option<RequestDigest>,
    /// The JSON of the messages in its [`Prefix`], in parts and with commas. Only a model that asks for them gets any.
    pub earlier_messages: Vec<Arc<[u8]>>,
}

impl ParsedRequest {
    /// Whether it asks for a stream.
    #[doc(hidden)]
    pub fn is_stream(&self) -> bool {
        self.json["stream"] == true || self.request.path.ends_with("streamGenerateContent")
    }
}

/// The response of a provider, whatever its status, while it arrives.
pub trait ProxyResponse: Send {
    /// Its status.
    fn status(&self) -> u16;

    /// The headers that may pass, with `content-type`.
    fn headers(&self) -> Headers;

    /// The next piece of the body as soon as it is complete; `None` at the end. The pieces are all of its bytes. The
    /// future may be dropped at any await.
    ///
    /// # Errors
    /// The connection broke before the answer was complete, the provider is silent, or the body is too large.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Piece>, ModelFailure>>;

    /// All fragments of one of its pieces, of which [`Piece::fragment`] is the first.
    fn fragments(&self, piece: &Piece) -> Vec<Fragment> {
        Vec::from_iter(piece.fragment.clone())
    }

    /// The reasoning that arrived since the last call of this method, as far as it precedes the text. No reasoning is
    /// collected before the first call.
    fn new_reasoning(&mut self) -> &str {
        Default::default()
    }

    /// Interprets the whole body, after its last piece. Embeddings have an empty reply.
    ///
    /// # Errors
    /// The failure that its status or an event reports, or that the answer is not complete.
    fn finish(self: Box<Self>) -> Result<Completion, ModelFailure>;
}

/// One whole event of a stream with the blank line behind it, or all of any other body.
#[derive(Clone, Debug, Default)]
pub struct Piece {
    /// As the provider has sent it.
    pub bytes: Bytes,
    /// What it adds to the text of the answer, for `step_delta`.
    pub text: String,
    /// The string in it that clients join with those of other events: text, reasoning or arguments.
    pub fragment: Option<Fragment>,
    /// Whether a client may take the answer for ended once it has this piece: by a reason to stop, an error or the
    /// end of a document. It is held back, with all behind it, until the outcome is durable.
    pub is_last: bool,
}

/// A part of a string that a stream sends in several events.
#[derive(Clone, Debug, Default)]
pub struct Fragment {
    /// Where it is in the `data` of its event, as a JSON pointer.
    pub pointer: String,
    /// Tells apart the strings that have the same pointer but for its numbers, such as the index of a block or a call.
    pub index: u64,
    /// The part, without the escapes of JSON.
    pub text: String,
}
