//! Chooses the configured model, an *entry* of `[models]`, that serves a request to the model proxy. A *wire* is a
//! provider's request format.

use std::sync::Arc;

use crane_core::plan::nearest;

use crate::models::ModelLocation;

/// The `model` of an entry that takes all other models of its provider.
pub(crate) const ANY: &str = "*";

/// What a request says about its model.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    /// The first part of its path. The names of all wires that serve it begin with that.
    pub(crate) family: &'a str,
    pub(crate) model: &'a str,
    /// The base URL that its client has aimed at.
    pub(crate) origin: Option<&'a str>,
}

/// Chooses the entry with the requested name or model, or else one with `*`. Entries at the request's origin are
/// preferred, and if there is one, no `*` of another provider gets the request. Among equal entries, the first wins.
pub(crate) fn choose(
    entries: &[(Arc<str>, ModelLocation)],
    wanted: Wanted<'_>,
) -> Result<Arc<str>, String> {
    let Wanted {
        family,
        model,
        origin,
    } = wanted;
    let own = entries.iter().filter(|(_, at)| at.wire.starts_with(family));
    let is_origin = |at: &ModelLocation| {
        origin.is_some_and(|origin| origin.trim_end_matches('/') == at.url.trim_end_matches('/'))
    };
    let is_aimed = own.clone().any(|(_, at)| is_origin(at));
    let rank = |(name, at): &(Arc<str>, ModelLocation)| {
        let is_any = at.model == ANY;
        let fits = match is_any {
            true => is_origin(at) || !is_aimed,
            false => **name == *model || plain(&at.model) == plain(model),
        };
        fits.then_some((is_any, !is_origin(at), !is_any && **name != *model))
    };
    let ranked = own
        .clone()
        .filter_map(|entry| Some((rank(entry)?, &entry.0)));
    if let Some((_, name)) = ranked.min_by_key(|(rank, _)| *rank) {
        return Ok(name.clone());
    }
    let known = own.flat_map(|(name, at)| [&**name, at.model.as_str()]);
    let nearest = nearest(model, known.filter(|known| *known != ANY));
    Err(format!(
        "no entry of [models] serves the model \"{model:.100}\"{nearest}; add one with wire = \"{family}\" and this \
         model or model = \"*\", or set models.from_env"
    ))
}

/// The name of a model without the prefix that Gemini allows.
fn plain(model: &str) -> &str {
    model.trim_start_matches("models/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chooses_by_name_model_and_origin() {
        let entries = [
            ("any", "openai", "http://one/v1", "*"),
            ("claude", "anthropic", "http://three/v1", "sonnet"),
            ("fast", "openai-responses", "http://one/v1", "small"),
            ("local", "openai", "http://two/v1/", "small"),
            ("small", "openai", "http://four/v1", "tiny"),
        ];
        let entries = entries.map(|(name, wire, url, model)| {
            let [wire, url, model] = [wire, url, model].map(str::to_owned);
            (Arc::from(name), ModelLocation { wire, url, model })
        });
        for (family, model, origin, expected) in [
            ("openai", "fast", None, Some("fast")),
            ("openai", "fast", Some("http://two/v1"), Some("fast")),
            ("openai", "small", None, Some("small")),
            ("openai", "small", Some("http://one/v1"), Some("fast")),
            ("openai", "small", Some("http://two/v1"), Some("local")),
            ("openai", "other", None, Some("any")),
            ("openai", "other", Some("http://official/v1"), Some("any")),
            ("openai", "other", Some("http://two/v1"), None),
            ("anthropic", "sonnet", None, Some("claude")),
            ("anthropic", "fast", None, None),
            ("gemini", "other", None, None),
        ] {
            let chosen = choose(
                &entries,
                Wanted {
                    family,
                    model,
                    origin,
                },
            )
            .ok();
            assert_eq!(chosen.as_deref(), expected, "{family} {model} {origin:?}");
        }
    }
}
