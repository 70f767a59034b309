//! Creates and verifies *chat passes*, the tokens with which a web page can use one thread without an API token, and
//! the signed links to that thread's files. Any node can do both. An *order* is the request for a pass, and its `sight`
//! says what the page may see. A pass carries the *marks* of earlier erasures of its thread and tenant, so that a later
//! erasure revokes it.

use std::sync::Arc;

use crane_core::concurrency::thread::Thread;
use crane_core::file::{FileId, files_in};
use crane_core::run::view::chat::calls_of_code;
use crane_core::{Run, ToolName, limits};
use crane_store::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ReadError, Runtime};
use crate::mail::submit::{SubmitError, read_to_submit};
use crate::support::error::finding;
use crate::triggers::passes::{FILES, FileGrant, Order, Pass};
use crate::triggers::submit::{check_pass, takes};
use crate::workers::catalog;

/// What the token of a pass begins with, so that people can tell it from one of the API.
const PREFIX: &str = "pass.";
const PASS_PURPOSE: &str = "pass";

impl Runtime {
    /// The token of a new pass.
    ///
    /// # Errors
    /// All that is wrong with the order; its tenant is being erased; or the store fails.
    pub async fn make_pass(&self, order: Order) -> Result<String, SubmitError> {
        for (option, is_set) in [
            ("on_behalf_of", order.on_behalf_of.is_some()),
            ("unstreamed", order.sight.unstreamed),
            ("sources", order.sight.sources),
            ("reasoning", order.sight.reasoning),
        ] {
            if is_set {
                self.check_option(option).await?;
            }
        }
        if check_pass(&self.services, &order).is_err() {
            catalog::catch_up(&self.services, Some(&*order.workflow)).await?;
        }
        let thread = check_pass(&self.services, &order).map_err(SubmitError::Invalid)?;
        // Read the erasure marks before the check, so that no pass carries the mark of an erasure of its tenant that is
        // still in progress.
        let marks = self.marks_for_pass(&thread).await.map_err(read_to_submit)?;
        let random = self.random_id();
        self.check_erasure(random, &order.labels).await?;
        let random = random.to_string();
        let pass = Pass {
            id: random.rsplit('-').next().unwrap_or_default().into(),
            maker: order.maker,
            on_behalf_of: order.on_behalf_of,
            workflow: order.workflow,
            thread: without_settings(&thread),
            labels: order.labels,
            sight: Arc::new(order.sight),
            regenerate: order.regenerate,
            until: order.until,
            marks,
        };
        let token = format!("{PREFIX}{}", self.seal(PASS_PURPOSE, &pass).await?);
        let (size, most) = (token.len(), limits::PASS_BYTES);
        if size > most {
            let problem = format!(
                "the pass would have {size} bytes, and the limit is {most}; it holds its input and labels, so give it \
                 ids and let the workflow load the rest"
            );
            return Err(SubmitError::Invalid(vec![finding("input", problem)]));
        }
        Ok(token)
    }

    /// What a token allows, even if it has expired or was revoked; `None` when this store has not made it.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn open_pass(&self, token: &str) -> Result<Option<Pass>, ReadError> {
        let sealed = token.strip_prefix(PREFIX).unwrap_or_default();
        let pass: Option<Pass> = self.unseal(PASS_PURPOSE, sealed).await?;
        if let Some(pass) = &pass {
            catalog::learn(&self.services, &[&*pass.workflow]).await?;
        }
        Ok(pass)
    }

    /// A token (*proof*) that opens one file of a pass's thread, for as long as the pass is valid.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn file_proof(&self, pass: &Pass, file: FileId) -> Result<String, ReadError> {
        Ok(self.seal(&file_purpose(file), &pass.file_grant()).await?)
    }

    /// Makes the pass's page show a link with each file that the thread's calls return. `url` builds that link from the
    /// file and its proof.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn link_files(
        &self,
        pass: &mut Pass,
        url: impl Fn(FileId, &str) -> String + Send + Sync + 'static,
    ) -> Result<(), ReadError> {
        let (links, store) = (&self.services.links, self.services.store.as_ref());
        let (sealer, grant) = (links.sealer(store).await?, pass.file_grant());
        Arc::make_mut(&mut pass.sight).link_files(move |run, file| {
            let mut grant = grant.clone();
            grant.run = Some(run);
            // A grant is plain data, and small.
            let content = serde_json::to_vec(&grant).unwrap_or_default();
            let proof = sealer.seal(&file_purpose(file), &content);
            url(file, &proof.unwrap_or_default())
        });
        Ok(())
    }

    /// Whether a call of the run returned this file without having been given its id. Anybody can write a value that
    /// names a file, so one that calls only passed on may come from a page or a model.
    ///
    /// # Errors
    /// When the store fails, or has lost a payload.
    pub async fn has_returned(&self, run: &Run, file: FileId) -> Result<bool, ReadError> {
        let (payloads, id) = (self.payloads(), file.to_string());
        for (input, output) in calls_of_code(run) {
            let returned = files_in(payloads.whole(output).await?.as_str());
            if returned.contains(&file) && !payloads.whole(input).await?.as_str().contains(&id) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What a file's proof allows, even if it has expired; `None` if this store did not make it for this file.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn file_grant(
        &self,
        file: FileId,
        proof: &str,
    ) -> Result<Option<FileGrant>, ReadError> {
        self.unseal(&file_purpose(file), proof).await
    }

    /// Whether the workflow of a pass has a parameter for files. An unknown one is refused for another reason.
    pub fn takes_files(&self, pass: &Pass) -> bool {
        let workflow = self
            .services
            .tasks
            .workflow(&ToolName::new(&*pass.workflow));
        workflow.is_none_or(|workflow| takes(&workflow, FILES))
    }

    /// Where people reach this node, without a slash at the end; `None` if nobody can.
    pub async fn public_url(&self) -> Option<Arc<str>> {
        self.services.links.address().await
    }

    async fn seal(
        &self,
        purpose: &str,
        content: &(impl Serialize + Sync),
    ) -> Result<String, Error> {
        let (links, store) = (&self.services.links, self.services.store.as_ref());
        // Serializing plain data cannot fail.
        let content = serde_json::to_vec(content).unwrap_or_default();
        links.seal(store, purpose, &content).await
    }

    async fn unseal<T: DeserializeOwned>(
        &self,
        purpose: &str,
        token: &str,
    ) -> Result<Option<T>, ReadError> {
        let (links, store) = (&self.services.links, self.services.store.as_ref());
        let content = links.unseal(store, purpose, token).await?;
        Ok(content.and_then(|content| serde_json::from_slice(&content).ok()))
    }
}

fn file_purpose(file: FileId) -> String {
    format!("file {file}")
}

/// Each message gets the settings that the workflow has then, so a token need not carry them.
fn without_settings(thread: &Thread) -> Thread {
    Thread::named(&thread.name, &thread.key, thread.tenant.as_deref())
}
