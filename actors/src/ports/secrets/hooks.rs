//! Controls which secrets a webhook endpoint (*hook*) may use to verify signatures: only those whose settings name that
//! hook.

use std::collections::BTreeMap;

use super::{Secret, Secrets};

/// The names of the hooks that may use a secret, by the name of the secret.
pub type SecretHooks = BTreeMap<String, Vec<String>>;

impl Secrets {
    /// Sets which hooks may use each secret.
    #[must_use]
    pub fn with_hooks(self, hooks: SecretHooks) -> Self {
        Self { hooks, ..self }
    }

    /// Whether the hook of this name may use the secret `name`.
    pub(crate) fn check_for_hook(&self, name: &str, hook: &str) -> Result<(), String> {
        self.find_for_hook(name, hook).map(drop)
    }

    /// The current value of a secret that this hook may use.
    pub(crate) async fn of_hook(&self, name: &str, hook: &str) -> Result<String, String> {
        let value = self.find_for_hook(name, hook)?.source.read().await;
        let value =
            value.map_err(|problem| format!("secret \"{name}\" has no value: {problem}"))?;
        self.remember(&value);
        Ok(value)
    }

    fn find_for_hook(&self, name: &str, hook: &str) -> Result<&Secret, String> {
        let Some(secret) = self.configured.get(name) else {
            return Err(format!(
                "unknown secret \"{name}\"; add [secrets.{name}] with hooks = [\"{hook}\"] to the configuration"
            ));
        };
        let mut allowed = self.hooks.get(name).into_iter().flatten();
        match allowed.any(|allowed| allowed == hook) {
            true => Ok(secret),
            false => Err(format!(
                "secret \"{name}\" is not for the hook {hook}; an operator can allow it in secrets.{name}.hooks"
            )),
        }
    }
}
