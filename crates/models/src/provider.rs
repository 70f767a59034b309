//! The address of a model at its provider, and the provider's request format, which Crane calls a *wire*.

use std::str::FromStr;

use url::{Host, Url};

/// The format of requests and answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wire {
    /// OpenAI Chat Completions, which most other providers and local servers offer as well.
    OpenAi,
    /// OpenAI Responses.
    OpenAiResponses,
    /// Anthropic Messages.
    Anthropic,
    /// Gemini `generateContent`.
    Gemini,
}

impl Wire {
    /// All wires.
    pub const ALL: [Self; 4] = [
        Self::OpenAi,
        Self::OpenAiResponses,
        Self::Anthropic,
        Self::Gemini,
    ];

    /// Its name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::OpenAi => "openai",
            Self::OpenAiResponses => "openai-responses",
            Self::Anthropic => "anthropic",
            Self::Gemini => "gemini",
        }
    }

    /// The representative of this wire's family. In the model proxy, a model serves the routes of all wires in its
    /// family.
    #[must_use]
    pub fn family(self) -> Self {
        match self {
            Self::OpenAiResponses => Self::OpenAi,
            other => other,
        }
    }

    /// The URL of the provider that has defined it.
    pub fn official_url(self) -> &'static str {
        match self {
            Self::OpenAi | Self::OpenAiResponses => "https://api.openai.com/v1",
            Self::Anthropic => "https://api.anthropic.com/v1",
            Self::Gemini => "https://generativelanguage.googleapis.com/v1beta",
        }
    }

    /// The header with a key: the one of this name, or else the wire's own.
    pub fn key_header(self, name: Option<&str>, key: &str) -> (String, String) {
        let name = name.unwrap_or(match self {
            Self::OpenAi | Self::OpenAiResponses => "authorization",
            Self::Anthropic => "x-api-key",
            Self::Gemini => "x-goog-api-key",
        });
        let scheme = if name == "authorization" {
            "Bearer "
        } else {
            ""
        };
        (name.to_owned(), format!("{scheme}{key}"))
    }
}

impl FromStr for Wire {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let wire = Self::ALL.into_iter().find(|wire| wire.as_str() == name);
        wire.ok_or_else(|| {
            format!(
                "unknown wire {name:?}; use {}",
                Self::ALL.map(Self::as_str).join(", ")
            )
        })
    }
}

/// A model at its provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provider {
    /// The format.
    pub wire: Wire,
    /// The URL to which the wire adds its path.
    pub url: Url,
    /// The provider's name for the model.
    pub model: String,
}

impl Provider {
    /// The `model` of an entry that takes whichever model a request to the proxy names.
    pub const ANY_MODEL: &str = "*";

    /// Whether its model is [`Provider::ANY_MODEL`].
    pub fn takes_any_model(&self) -> bool {
        self.model == Self::ANY_MODEL
    }

    /// Whether both serve the same routes at the same URL.
    pub fn is_same_service(&self, other: &Self) -> bool {
        let [own_url, other_url] = [self, other].map(|one| one.url.as_str().trim_end_matches('/'));
        self.wire.family() == other.wire.family() && own_url == other_url
    }

    /// Reads the URL of a provider.
    ///
    /// # Errors
    /// What is wrong with it, without the URL, which may contain a key.
    pub fn parse_url(text: &str) -> Result<Url, String> {
        let url = Url::parse(text)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("invalid URL; use one such as \"https://api.openai.com/v1\"")?;
        let has_key = url
            .query_pairs()
            .any(|(name, _)| name.to_lowercase().ends_with("key"));
        if has_key || !url.username().is_empty() || url.password().is_some() {
            return Err("must not contain credentials; use key = \"secret://NAME\"".to_owned());
        }
        let mut paths = ["/chat/completions", "/responses", "/messages"].into_iter();
        match paths.find(|path| url.path().ends_with(path)) {
            Some(path) => Err(format!("must end before {path}, which the wire adds")),
            None => Ok(url),
        }
    }

    /// The URL of requests.
    pub(crate) fn endpoint(&self) -> Url {
        let mut url = self.url.clone();
        let path = match self.wire {
            Wire::OpenAi => "chat/completions",
            Wire::OpenAiResponses => "responses",
            Wire::Anthropic => "messages",
            Wire::Gemini => {
                url.query_pairs_mut().append_pair("alt", "sse");
                &format!(
                    "models/{}:streamGenerateContent",
                    self.model.trim_start_matches("models/")
                )
            }
        };
        url.set_path(&format!("{}/{path}", self.url.path().trim_end_matches('/')));
        url
    }

    /// The tag for the opaque parts of this model's answers. It is a hash, so that readers of a run do not see the URL.
    pub(crate) fn source(&self) -> String {
        let place = format!("{} {}", self.url.as_str().trim_end_matches('/'), self.model);
        format!(
            "{}:{:016x}",
            self.wire.as_str(),
            xxhash_rust::xxh3::xxh3_64(place.as_bytes())
        )
    }

    /// Whether this is OpenAI's own service, which differs from the servers that imitate it.
    pub(crate) fn is_openai(&self) -> bool {
        let host = self.url.host_str().unwrap_or_default();
        [
            ".openai.com",
            ".openai.azure.com",
            ".cognitiveservices.azure.com",
        ]
        .iter()
        .any(|domain| host.ends_with(domain))
    }

    pub(crate) fn is_on_this_machine(&self) -> bool {
        self.url.host().is_some_and(|host| match host {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(address) => address.is_loopback(),
            Host::Ipv6(address) => address.is_loopback(),
        })
    }
}
