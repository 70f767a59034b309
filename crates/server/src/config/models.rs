//! Reads the language models of a node from `[models]` and `[models.NAME]`, and the budgets of labels from
//! `[budgets.labels.NAME]`. A model's *wire* is its provider's API format, and its *additions* are the settings that
//! add to its requests. A *tier* is a set of rates that replaces the price for large requests.

mod additions;
mod configured;
pub(super) mod environment;
mod price;
pub(super) mod scripted;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::models::{LabelBudget, ModelHeaders, ModelSettings};
use crane_core::model::ModelSpec;
use crane_core::money::Usd;
use crane_models::{Additions, Provider, Timeouts, Wire};

use super::reader::{Reader, Section};
use super::secrets::is_name;
pub(crate) use configured::{ConfiguredModel, ConfiguredModels};

/// Longest name of a model, or of a label with a budget, in bytes.
const NAME_BYTES: usize = 64;
/// The allowed range of `timeout` and `silence`.
const TIMES: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(24 * 3_600);
/// The allowed range of a number of tokens or requests.
const COUNTS: RangeInclusive<u64> = 1..=1_000_000_000_000;
const SECRET: &str = "secret://";

/// The models of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ModelsConfig {
    /// By the name that plans use. Each tier of a model's price has an entry too, named `NAME above TOKENS`.
    pub models: BTreeMap<Arc<str>, (ModelSettings, Provider)>,
    /// Their timeouts, by the same names.
    pub timeouts: BTreeMap<Arc<str>, Timeouts>,
    /// What they add to their requests, by the same names.
    pub additions: BTreeMap<Arc<str>, Additions>,
    /// The headers that they take from the callers of the model proxy, by the same names.
    pub forward_headers: BTreeMap<Arc<str>, Vec<String>>,
    /// The models of a step that names none, in the order of failover.
    pub default: Vec<Arc<str>>,
    /// `[budgets.labels]`
    pub labels: BTreeMap<String, LabelBudget>,
}

/// Reads all models, and the budgets of labels.
pub(super) fn read(reader: &mut Reader) -> ModelsConfig {
    let mut names = names(reader, "models");
    names.retain(|name| name != "default");
    let default = default_models(reader, &names);
    let models = names.iter().filter_map(|name| {
        let model = model(reader, &format!("models.{name}"))?;
        Some((name.as_str().into(), model))
    });
    let mut models: BTreeMap<Arc<str>, ConfiguredModel> = models.collect();
    // The other settings are read for an invalid model too, so that all mistakes are reported at once.
    for name in &names {
        let model = models.get_mut(name.as_str());
        let wire = model.as_ref().map(|model| model.provider.wire);
        let additions = additions::read(reader, name, wire);
        if let Some(model) = model {
            model.additions = Some(additions);
        }
    }
    for name in &names {
        let headers = additions::forwarded(reader, name);
        if let Some(model) = models.get_mut(name.as_str()) {
            model.forward_headers = Some(headers);
        }
    }
    for name in &names {
        let timeouts = timeouts(reader, name);
        if let Some(model) = models.get_mut(name.as_str()) {
            model.timeouts = Some(timeouts);
        }
    }
    let labels = labels(reader);
    for name in &names {
        let tiers = price::tiers(reader, name);
        if let Some(model) = models.get_mut(name.as_str()) {
            model.tiers = tiers;
        }
    }
    let configured = ConfiguredModels {
        models,
        stand_in: None,
        default,
        labels,
    };
    configured.into_released()
}

/// Reads `models.default`. Without it, the default is the only model that steps can call, if there is just one.
fn default_models(reader: &mut Reader, names: &[String]) -> Vec<Arc<str>> {
    // An entry with `model = "*"` serves only the proxy, whose requests name their model.
    let is_any = |name: &&String| reader.json(&["models", name, "model"]) == Provider::ANY_MODEL;
    let callable: Vec<&String> = names.iter().filter(|name| !is_any(name)).collect();
    let only = match callable.as_slice() {
        [only] => vec![Arc::from(only.as_str())],
        _ => Vec::new(),
    };
    let known = |name: String| match names.contains(&name) {
        true if callable.contains(&&name) => Ok(Arc::<str>::from(name)),
        true => Err(format!(
            "model {name:?} has model = \"*\", which steps cannot use; name another"
        )),
        false => Err(format!("unknown model {name:?}; add [models.{name}]")),
    };
    let is_table = reader.is_table("models.default");
    reader.section("models").read(
        "default",
        only,
        |value| match is_table {
            true => Err("a model cannot be named \"default\"; choose another name".to_owned()),
            false => value.list()?.into_iter().map(known).collect(),
        },
        |names| names.iter().map(|name| &**name).collect(),
    )
}

fn names(reader: &mut Reader, section: &str) -> Vec<String> {
    let names = reader.tables(section);
    for name in names
        .iter()
        .filter(|name| !is_name(name) || name.len() > NAME_BYTES)
    {
        let problem = format!("invalid name; use up to {NAME_BYTES} letters, digits, _ and -");
        reader.complain(&format!("{section}.{name}"), problem);
    }
    names
}

fn model(reader: &mut Reader, place: &str) -> Option<ConfiguredModel> {
    let secrets = reader.tables("secrets");
    let mut section = reader.section(place);
    let wire = section.optional("wire", str::parse, |wire: &Wire| wire.as_str().to_owned());
    let url = section.optional("url", Provider::parse_url, ToString::to_string);
    let name = |name: &str| match name.trim() {
        "" => Err("must be the provider's name for the model, got \"\"".to_owned()),
        name => Ok(name.to_owned()),
    };
    let model = section.optional("model", name, String::clone);
    let key = section.optional(
        "key",
        |text| key(text, &secrets),
        |name| format!("{SECRET}{name}"),
    );
    let [context, max_output, requests_per_minute, tokens_per_minute] = [
        "context",
        "max_output",
        "requests_per_minute",
        "tokens_per_minute",
    ]
    .map(|key| {
        section.read(
            key,
            None,
            |value| value.count(&COUNTS).map(Some),
            |count| (*count).into(),
        )
    });
    require(reader, place, "wire", "\"openai-responses\"");
    require(reader, place, "url", "\"https://api.openai.com/v1\"");
    require(reader, place, "model", "\"gpt-6-luna\"");
    let spec = ModelSpec {
        context,
        max_output,
        price: price::base(reader, &format!("{place}.price")),
    };
    let settings = ModelSettings {
        spec,
        key,
        headers: ModelHeaders(additions::headers(reader, place)),
        requests_per_minute,
        tokens_per_minute,
    };
    let provider = Provider {
        wire: wire?,
        url: url?,
        model: model?,
    };
    Some(ConfiguredModel::new(settings, provider))
}

fn timeouts(reader: &mut Reader, name: &str) -> Timeouts {
    let (place, default) = (format!("models.{name}"), Timeouts::default());
    let mut section = reader.section(&place);
    Timeouts {
        total: section.duration("timeout", default.total, TIMES),
        silence: section.duration("silence", default.silence, TIMES),
    }
}

/// The name of the secret. An error never repeats a value that may be the key itself.
fn key(text: &str, secrets: &[String]) -> Result<String, String> {
    let name = text.strip_prefix(SECRET).ok_or(
        "must refer to a secret; write \"secret://NAME\", and add [secrets.NAME] with env or file",
    )?;
    let known = secrets.iter().find(|known| *known == name).cloned();
    known.ok_or_else(|| format!("unknown secret {name:?}; add [secrets.{name}] with env or file"))
}

fn labels(reader: &mut Reader) -> BTreeMap<String, LabelBudget> {
    let budgets = names(reader, "budgets.labels").into_iter().map(|label| {
        let mut section = reader.section(&format!("budgets.labels.{label}"));
        let budget = LabelBudget {
            usd_per_day: dollars(&mut section, "usd_per_day", None),
            required: section.boolean("required", false),
        };
        (label, budget)
    });
    budgets.collect()
}

/// Reads an amount of money.
pub(super) fn dollars(section: &mut Section<'_>, key: &str, default: Option<Usd>) -> Option<Usd> {
    section.read(
        key,
        default,
        |value| value.dollars().map(Some),
        |amount| amount.map(Usd::dollars).into(),
    )
}

fn require(reader: &mut Reader, place: &str, key: &str, example: &str) {
    if !reader.is_set(&format!("{place}.{key}")) {
        reader.complain(
            place,
            format!("missing {key}; add it, such as {key} = {example}"),
        );
    }
}
