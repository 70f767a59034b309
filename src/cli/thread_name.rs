//! The arguments that name a thread.

use clap::Args;
use crane_client::{Client, ThreadHandle};
use crane_core::concurrency::thread::Thread;

use super::place::quoted_word;

/// A thread by its name, its key and its tenant.
#[derive(Debug, Args)]
pub(super) struct ThreadName {
    /// The name of the thread; by default that of its workflow
    #[arg(value_name = "NAME", value_parser = name)]
    name: String,

    /// Its key
    #[arg(value_name = "KEY", value_parser = key, allow_negative_numbers = true)]
    key: String,

    /// Its tenant, on a node with `[tenants]`
    #[arg(long, value_name = "NAME", value_parser = super::tenants::tenant_name)]
    tenant: Option<String>,
}

impl ThreadName {
    pub(super) fn at<'a>(&'a self, client: &'a Client) -> ThreadHandle<'a> {
        client.thread(&self.name, &self.key, self.tenant.as_deref())
    }

    /// The arguments with which another command names this thread.
    pub(super) fn words(&self) -> String {
        let tenant = self.tenant.as_ref();
        let tenant = tenant.map(|name| format!(" --tenant {}", quoted_word(name)));
        let (name, key) = (&self.name, quoted_word(&self.key));
        format!("{name} {key}{}", tenant.unwrap_or_default())
    }
}

/// Reads the name of a thread.
pub(super) fn name(text: &str) -> Result<String, String> {
    let checked = Thread::check_name(text).map_err(|rule| format!("a name {rule}"));
    checked.map(|()| text.to_owned())
}

fn key(text: &str) -> Result<String, String> {
    Thread::check_key(text).map(|()| text.to_owned())
}
