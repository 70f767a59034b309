//! Loads a configuration: collects its *layers* (the file, environment variables and flags), reads the settings and
//! runs the checks.
//!
//! *Ambient* settings come from variables that other programs read too, such as `HTTPS_PROXY`. `kit` is the token of an
//! SDK's testing kit, if one started this node.

use std::collections::BTreeMap;
use std::path::Path;

use super::file::File;
use super::origin::{Origin, Refused};
use super::reader::{Layers, PREFIX, Reader};
use super::secrets::Variables;
use super::telemetry::Standard;
use super::value::Value;
use super::{Config, DEFAULT_FILE, Loaded, Purpose, Sources, host_name};
use super::{certificates, cluster, models, proxy, relations, sections};
use crate::telemetry::Format;
use crate::token::TokenHash;
use crate::token::principal::KIT_VARIABLE;

impl Config {
    /// Reads the configuration of this process.
    ///
    /// # Errors
    /// All errors of the configuration together.
    pub fn load(sources: Sources) -> Result<Loaded, Refused> {
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            // A variable whose name is not UTF-8 is not one of Crane's.
            let name = name.into_string().ok()?;
            Some((name, value.to_string_lossy().into_owned()))
        });
        Self::load_from(sources, variables)
    }

    pub(super) fn load_from(
        sources: Sources,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Loaded, Refused> {
        let path = sources.file.or_else(|| {
            let default = Path::new(DEFAULT_FILE);
            default.exists().then(|| default.to_owned())
        });
        let file = match &path {
            Some(path) => File::read(path)?,
            None => File::default(),
        };
        Self::read(file, sources.flags, sources.purpose, variables).map(|mut loaded| {
            loaded.file = path;
            loaded
        })
    }

    pub(super) fn read(
        file: File,
        flags: Vec<(&'static str, Origin, String)>,
        purpose: Purpose,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Loaded, Refused> {
        let flags: BTreeMap<_, _> = flags
            .into_iter()
            .map(|(name, origin, value)| (name, (origin, value)))
            .collect();
        let variables: Variables = variables.into_iter().collect();
        let secret = variables.get(cluster::SECRET_VARIABLE);
        let secret = secret.filter(|value| !value.is_empty()).map(|value| {
            let secret = Value::List(vec![Value::Text(value.clone())]);
            (cluster::SECRET_VARIABLE.to_owned(), secret)
        });
        let environment = variables
            .iter()
            .filter(|(name, _)| name.starts_with(PREFIX))
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        let (mut ambient, unusable_proxy) = proxy::read(&variables);
        let standard = Standard::read(&variables);
        ambient.extend(standard.settings);
        let mut reader = Reader::new(Layers {
            file,
            environment,
            other: secret
                .map(|secret| ("cluster.secrets", secret))
                .into_iter()
                .collect(),
            ambient,
            flags,
        });
        let (mut config, mut warnings) = sections::read(&mut reader, &variables);
        let kit = variables
            .get(KIT_VARIABLE)
            .filter(|token| !token.is_empty());
        config.api.tokens.kit = kit.map(|token| TokenHash::of(token.as_bytes()));
        let configured: Vec<_> = config.models.models.keys().cloned().collect();
        let unusable = models::environment::add(&mut reader, &variables, purpose, &mut config);
        if kit.is_some() {
            models::scripted::redirect(&mut reader, &configured, &mut config.models);
        }
        warnings.extend(unusable);
        warnings.extend(unusable_proxy);
        let unusable = standard.unusable.into_iter();
        let unusable = unusable.filter(|(setting, _)| !reader.is_set(setting));
        warnings.extend(unusable.map(|(_, warning)| warning));
        relations::check(&mut reader, &config);
        cluster::check(&mut reader, &mut config, host_name());
        if purpose != Purpose::Work {
            relations::check_exposure(&mut reader, &config, &mut warnings);
            warnings.extend(relations::short_retention(&config));
            cluster::check_exposure(&mut reader, &config);
        }
        if purpose == Purpose::Serve {
            certificates::check(&mut reader, &config);
        }
        let settings = reader.finish().map_err(|findings| Refused {
            findings,
            is_json_log: config.log.format == Format::Json,
        })?;
        Ok(Loaded {
            config,
            settings,
            file: None,
            warnings,
        })
    }
}
