//! Implements `[models] from_env`, which adds a model for each provider whose API key is in the environment. Such an
//! entry has `model = "*"`, so it serves the model proxy's requests for any model of that provider. A *wire* is a
//! provider's API format.

use std::collections::BTreeMap;

use crane_actors::models::{ModelHeaders, ModelSettings};
use crane_actors::secrets::{Secret, Source};
use crane_core::model::ModelSpec;
use crane_models::{Additions, Provider, Wire};

use super::super::reader::Reader;
use super::super::secrets::Variables;
use super::super::{Config, Purpose};
use super::{ConfiguredModel, ConfiguredModels};

/// Sets the default of `from_env`. The SDKs give it to the nodes that they start.
const DEFAULT_VARIABLE: &str = "CRANE_MODELS_FROM_ENV";
/// The folder that a node started by an SDK leaves in its data directory.
const SDK_FOLDER: &str = "attach";
/// The shortest key that is treated as a secret. A shorter one is a placeholder such as `test` or `ollama`, and hiding
/// it would remove that word from all outputs.
const SHORTEST_KEY: usize = 12;

/// The variables that the clients of a provider read.
struct Known {
    wire: Wire,
    /// The usual variable of the key.
    key: &'static str,
    /// The variables that are used if the usual one is not set, in order of precedence.
    other_keys: &'static [OtherKey],
    urls: &'static [&'static str],
    /// The version path that the provider's SDK appends to a base URL.
    version: &'static str,
}

/// A further variable in which some client looks for its key.
struct OtherKey {
    name: &'static str,
    /// The header in which that client sends the key, unless it is the provider's usual one.
    header: Option<&'static str>,
    /// The name of a client that prefers this variable even if the usual one is set.
    preferred_by: Option<&'static str>,
}

/// A key in the environment.
struct Found<'v> {
    variable: &'static str,
    header: Option<&'static str>,
    key: &'v str,
}

const KNOWN: [Known; 3] = [
    Known {
        wire: Wire::OpenAi,
        key: "OPENAI_API_KEY",
        other_keys: &[],
        urls: &["OPENAI_BASE_URL", "OPENAI_API_BASE"],
        version: "",
    },
    Known {
        wire: Wire::Anthropic,
        key: "ANTHROPIC_API_KEY",
        other_keys: &[OtherKey {
            name: "ANTHROPIC_AUTH_TOKEN",
            header: Some("authorization"),
            preferred_by: None,
        }],
        urls: &["ANTHROPIC_BASE_URL"],
        version: "/v1",
    },
    Known {
        wire: Wire::Gemini,
        key: "GEMINI_API_KEY",
        other_keys: &[
            OtherKey {
                name: "GOOGLE_API_KEY",
                header: None,
                preferred_by: Some("google-genai"),
            },
            OtherKey {
                name: "GOOGLE_GENERATIVE_AI_API_KEY",
                header: None,
                preferred_by: Some("the AI SDK"),
            },
            // Genkit reads it last.
            OtherKey {
                name: "GOOGLE_GENAI_API_KEY",
                header: None,
                preferred_by: None,
            },
        ],
        urls: &["GOOGLE_GEMINI_BASE_URL"],
        version: "/v1beta",
    },
];

/// Reads the setting, and adds the entries and their keys. Returns warnings.
pub(in crate::config) fn add(
    reader: &mut Reader,
    variables: &Variables,
    purpose: Purpose,
    config: &mut Config,
) -> Vec<String> {
    let default = match value(variables, DEFAULT_VARIABLE) {
        Some(given) => given == "true",
        // A command that continues the runs of an SDK's node needs the same models. Otherwise the runs' model requests
        // would bypass the proxy, and would be neither recorded nor counted against the budget.
        None => purpose == Purpose::Work && config.node.data.join(SDK_FOLDER).is_dir(),
    };
    // A table `[models.from_env]` defines a model of that name, and is not this setting.
    if reader
        .tables("models")
        .iter()
        .any(|name| name == "from_env")
        || !reader.section("models").boolean("from_env", default)
    {
        return Vec::new();
    }
    let mut configured = ConfiguredModels::from_released(&config.models);
    let models = &mut configured.models;
    let mut warnings = Vec::new();
    for known in &KNOWN {
        let Some(found) = known.find_key(variables) else {
            continue;
        };
        let provider = match known.provider(variables) {
            Ok(provider) => provider,
            Err(problem) => {
                warnings.push(format!("models.from_env: {problem}"));
                continue;
            }
        };
        let mut others = models.values().map(|other| &other.provider);
        // A key from one of the other variables may be meant for another service, so it must take no requests away from
        // an entry of the file.
        let is_rival = |other: &Provider| match found.variable == known.key {
            true => other.is_same_service(&provider),
            false => other.wire.family() == known.wire,
        };
        if others.any(|other| other.takes_any_model() && is_rival(other)) {
            continue;
        }
        warnings.extend(known.passed_over(&found, variables));
        let name = free(known.wire.as_str(), |name| models.contains_key(name));
        let settings = known.settings(&found, &mut config.secrets);
        let mut model = ConfiguredModel::new(settings, provider);
        if let Some(header) = found.header.filter(|_| model.settings.key.is_some()) {
            model.additions = Some(Additions {
                key_header: Some(header.to_owned()),
                ..Additions::default()
            });
        }
        models.insert(name.into(), model);
    }
    config.models = configured.into_released();
    warnings
}

impl Known {
    fn find_key<'v>(&self, variables: &'v Variables) -> Option<Found<'v>> {
        let others = self.other_keys.iter().map(|it| (it.name, it.header));
        let mut places = std::iter::once((self.key, None)).chain(others);
        places.find_map(|(variable, header)| {
            let key = value(variables, variable)?;
            Some(Found {
                variable,
                header,
                key,
            })
        })
    }

    /// The warning for another key that a client would take, and that may belong to another account.
    fn passed_over(&self, found: &Found<'_>, variables: &Variables) -> Option<String> {
        self.other_keys.iter().find_map(|other| {
            let (client, key) = (other.preferred_by?, value(variables, other.name)?);
            (key != found.key).then(|| {
                format!(
                    "models.from_env: the key in {} is used, but {client} would use the other one in {}; unset one \
                     of them, or write an entry in [models]",
                    found.variable, other.name
                )
            })
        })
    }

    fn provider(&self, variables: &Variables) -> Result<Provider, String> {
        let mut names = self.urls.iter().copied();
        let given = names.find_map(|name| Some((name, value(variables, name)?)));
        let (variable, url) = given.unwrap_or(("", self.wire.official_url()));
        let url = url.trim_end_matches('/');
        // Some SDKs expect the version in the variable.
        let root = url.strip_suffix(self.version).unwrap_or(url);
        let url = Provider::parse_url(&format!("{root}{}", self.version));
        Ok(Provider {
            wire: self.wire,
            url: url.map_err(|problem| format!("environment variable {variable}: {problem}"))?,
            model: Provider::ANY_MODEL.to_owned(),
        })
    }

    fn settings(&self, found: &Found<'_>, secrets: &mut BTreeMap<String, Secret>) -> ModelSettings {
        let key = found.key;
        let mut settings = ModelSettings {
            spec: ModelSpec {
                context: None,
                max_output: None,
                price: None,
            },
            key: None,
            headers: ModelHeaders::default(),
            requests_per_minute: None,
            tokens_per_minute: None,
        };
        if key.chars().count() < SHORTEST_KEY {
            settings
                .headers
                .0
                .push(self.wire.key_header(found.header, key));
            return settings;
        }
        let name = free(found.variable, |name| secrets.contains_key(name));
        let secret = Secret {
            source: Source::Value(Ok(key.to_owned())),
            tools: Vec::new(),
        };
        secrets.insert(name.clone(), secret);
        settings.key = Some(name);
        settings
    }
}

fn value<'v>(variables: &'v Variables, name: &str) -> Option<&'v str> {
    Some(variables.get(name)?.trim()).filter(|value| !value.is_empty())
}

/// The wanted name, made longer until the file does not use it.
fn free(wanted: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = wanted.to_owned();
    while is_taken(&name) {
        name.push_str("-env");
    }
    name
}
