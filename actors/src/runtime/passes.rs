//! Makes chat passes and the links to the files of their threads, and recognizes them. Any node can do both.

use std::sync::Arc;

use crane_core::concurrency::thread::Thread;
use crane_core::file::FileId;
use crane_core::{ToolName, limits};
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
        if order.on_behalf_of.is_some() {
            self.check_option("on_behalf_of").await?;
        }
        if check_pass(&self.services, &order).is_err() {
            catalog::catch_up(&self.services, Some(&*order.workflow)).await?;
        }
        let thread = check_pass(&self.services, &order).map_err(SubmitError::Invalid)?;
        // In this order, no pass has the mark of an erasure of its tenant that is still in progress.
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

    /// What opens one file of the thread of a pass, for as long as that is valid.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn file_proof(&self, pass: &Pass, file: FileId) -> Result<String, ReadError> {
        let grant = FileGrant {
            thread: pass.thread.clone(),
            until: pass.until,
            marks: pass.marks,
        };
        Ok(self.seal(&file_purpose(file), &grant).await?)
    }

    /// What such a proof allows, even if it has expired; `None` when this store has not made it for this file.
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
        // Plain data always has a text.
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
