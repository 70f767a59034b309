//! What a model gives beside the words of an answer, in a form that people may read.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Opaque, Reply};
use crate::limits;

/// How the source of opaque parts begins while they carry grounds.
const CARRIED: &str = "grounds ";

/// The reasoning and the sources of an answer. They have no signature, nothing encrypted and no quotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Grounds {
    /// The reasoning before the first word of the answer.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reasoning: String,
    /// The reasoning after that word.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub later: String,
    /// What the answer cites, each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<Source>,
}

/// Something that an answer cites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Source {
    /// Its URL, whose scheme is `http` or `https`.
    pub url: Option<String>,
    /// Its title, or the name of its file.
    pub title: Option<String>,
    /// Whether the provider has found it on the web, and not among the documents of its customer.
    pub web: bool,
}

impl Grounds {
    /// The bytes of all of its strings.
    pub fn size(&self) -> usize {
        let sources = self.sources.iter();
        let names = sources.flat_map(|source| source.url.iter().chain(&source.title));
        self.reasoning.len() + self.later.len() + names.map(String::len).sum::<usize>()
    }
}

// A reply cannot get a field. So grounds travel from a wire to their reader among its opaque parts, where secrets are
// hidden too. No reply is stored or sent in that form.
impl Reply {
    /// Lets it carry these grounds.
    pub fn carry(&mut self, grounds: &Grounds) {
        if *grounds != Grounds::default() {
            let own = self.opaque.take().map(|it| (it.source, it.parts));
            let (source, parts) = own.unwrap_or_default();
            self.opaque = Some(Opaque {
                source: format!("{CARRIED}{source}"),
                parts: Value::Array(vec![json!(grounds), parts]),
            });
        }
    }

    /// The grounds that it carries. Reasoning is cut off where live text is.
    pub fn grounds(&self) -> Option<Grounds> {
        let opaque = self.opaque.as_ref();
        let carrier = opaque.filter(|it| it.source.starts_with(CARRIED))?;
        let mut grounds = Grounds::deserialize(&carrier.parts[0]).ok()?;
        for text in [&mut grounds.reasoning, &mut grounds.later] {
            text.truncate(text.floor_char_boundary(limits::TEXT_BYTES));
        }
        Some(grounds)
    }

    /// Makes it what it was without them.
    pub fn drop_grounds(&mut self) {
        if let Some(carrier) = self.opaque.take_if(|it| it.source.starts_with(CARRIED)) {
            self.opaque = (!carrier.parts[1].is_null()).then(|| Opaque {
                source: carrier.source[CARRIED.len()..].to_owned(),
                parts: carrier.parts[1].clone(),
            });
        }
    }
}
