//! Handles a webhook on the node that receives it: finds its *hook* (the configured endpoint), verifies its signature,
//! and builds the request for its run.

use std::sync::Arc;

use crane_core::hook::{Hook, Webhook};
use crane_core::plan::Finding;
use crane_core::{Json, RunId, ToolName};
use serde_json::{Value, json};

use super::{ReadError, Runtime};
use crate::mail::submit::{Request, WorkflowRun};
use crate::observe::activity::{AuditKind, AuditNote};
use crate::triggers::hooks::{
    Headers, NamedHook, Refusal, RefusalReason, Verdict, Verified, senders, signature,
};
use crate::triggers::schedules::state::is_name;
use crate::triggers::stored_plans;
use crate::workers::catalog;

/// Who has started the run of a webhook, as events name it.
const BY: &str = "hook";

/// Whether a plan or a workflow takes an input of this name.
type Takes = Box<dyn Fn(&str) -> bool + Send>;

impl Runtime {
    /// The hook of the stored plan with this name, or else that of the workflow.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn hook(&self, name: &str) -> Result<Option<NamedHook>, ReadError> {
        if !is_name(name) {
            return Ok(None);
        }
        let version = stored_plans::version(self.services.store.as_ref(), name).await?;
        let hook = match &version {
            Some(version) => self.stored_hook(name, version).await?,
            None => {
                self.services.hooks.compiled().remove(name);
                let plan = self.workflow_plan(name).await?;
                compile(name, &plan.unwrap_or_default())?
            }
        };
        Ok(hook.map(|hook| NamedHook {
            name: name.to_owned(),
            hook,
            is_of_workflow: version.is_none(),
        }))
    }

    async fn stored_hook(&self, name: &str, version: &str) -> Result<Option<Arc<Hook>>, ReadError> {
        let known = self.services.hooks.compiled().get(name).cloned();
        if let Some((_, hook)) = known.filter(|(known, _)| known == version) {
            return Ok(hook);
        }
        let Some(stored) = self.stored_plan(name).await? else {
            return Ok(None);
        };
        let hook = compile(name, &stored.text.to_value())?;
        let compiled = (stored.head.version, hook.clone());
        let hooks = &self.services.hooks;
        hooks.compiled().insert(name.to_owned(), compiled);
        Ok(hook)
    }

    /// Checks the signature of a request to a hook, and its time.
    ///
    /// # Errors
    /// Why the request does not count as one of the hook's sender.
    pub async fn verify_webhook(
        &self,
        hook: NamedHook,
        mut headers: Headers,
        body: &[u8],
    ) -> Result<Verified, Refusal> {
        let (secrets, cause) = self.hook_secrets(&hook).await?;
        let scheme = &hook.hook.scheme;
        let signed = signature::verify(scheme, &secrets, (&headers, body), self.now());
        let signed = signed.map_err(|refusal| Refusal { cause, ..refusal })?;
        headers.retain(|name, _| !signature::is_private(scheme, name));
        Ok(Verified {
            hook,
            headers,
            signed,
            form_text: None,
        })
    }

    /// Adds the headers with which the sender of a hook would sign this body. They must not leave the node.
    ///
    /// # Errors
    /// When the node has none of the hook's secrets.
    pub async fn sign_webhook(
        &self,
        hook: &NamedHook,
        headers: &mut Headers,
        body: &[u8],
    ) -> Result<(), Refusal> {
        let (secrets, _) = self.hook_secrets(hook).await?;
        let id = format!("msg_{}", self.random_id());
        if let Some(secret) = secrets.first() {
            signature::sign(&hook.hook.scheme, secret, (headers, body), &id, self.now());
        }
        Ok(())
    }

    /// The values of a hook's secrets, and why some are missing. One value is enough, since another secret may be in
    /// rotation.
    async fn hook_secrets(
        &self,
        hook: &NamedHook,
    ) -> Result<(Vec<String>, Option<String>), Refusal> {
        let (mut values, mut problems) = (Vec::new(), Vec::new());
        for name in &hook.hook.secrets {
            match self.services.secrets.of_hook(name, &hook.name).await {
                Ok(value) => values.push(value),
                Err(problem) => problems.push(problem),
            }
        }
        let cause = (!problems.is_empty()).then(|| problems.join("; "));
        if values.is_empty() {
            let detail = "the node has no secret for this hook; see its log";
            let refusal = Refusal::new(RefusalReason::NoSecret, detail);
            return Err(Refusal { cause, ..refusal });
        }
        Ok((values, cause))
    }

    /// Decides whether a webhook starts a run, is a duplicate, is a challenge to answer or is ignored, or returns which
    /// expression of its hook failed. `body` is the parsed body.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn judge_webhook(
        &self,
        verified: Verified,
        body: &Value,
    ) -> Result<Result<Verdict, Finding>, ReadError> {
        let (named, signed) = (verified.hook, verified.signed);
        if let Some(challenge) = signed.challenge {
            return Ok(Ok(Verdict::Challenge(challenge)));
        }
        if senders::is_notice(named.scheme(), &verified.headers, body) {
            return Ok(Ok(Verdict::Ignored));
        }
        let with_text = verified.form_text.filter(|_| body.is_object()).map(|text| {
            let mut body = body.clone();
            body[senders::PAYLOAD] = text.into();
            body
        });
        let webhook = Webhook {
            body: Json::from_value(with_text.as_ref().unwrap_or(body)),
            headers: Json::from_value(&json!(verified.headers)),
        };
        let id = named.hook.key(&webhook).map(|key| {
            let key = key.unwrap_or(signed.key);
            RunId::from_key("crane.hook", &format!("{}/{key}", named.name))
        });
        // Check for a duplicate before the other expressions, which may fail on a repeat with another body.
        if let Ok(id) = id
            && self.summary(id).await?.is_some()
        {
            return Ok(Ok(Verdict::Duplicate(id)));
        }
        // An ignored event need not have the fields that the key is made of.
        let id = match (named.hook.wants(&webhook), id) {
            (Ok(false), _) => return Ok(Ok(Verdict::Ignored)),
            (Ok(true), Ok(id)) => id,
            (Err(finding), _) | (Ok(true), Err(finding)) => return Ok(Err(finding)),
        };
        let (request, takes) = self.hook_request(&named).await?;
        let mut for_input = webhook.clone();
        if with_text.is_some() && !self.takes_form_text(&named).await? {
            for_input.body = Json::from_value(body);
        }
        let input = named.hook.input(&for_input, takes);
        Ok(input.and_then(|input| {
            let request = Request {
                input: Some(input.into()),
                labels: named.hook.labels(&webhook)?,
                id: Some(id),
                // With a key, the owner looks for the run before it lets the request claim a concurrency key.
                key: Some(id.to_string()),
                by: Some(BY.into()),
                ..request
            };
            Ok(Verdict::Start(id, Box::new(request)))
        }))
    }

    /// Whether the input of a hook's run is made from the text in GitHub's form, and not only from its event.
    async fn takes_form_text(&self, hook: &NamedHook) -> Result<bool, ReadError> {
        if senders::reads_payload(hook.hook.written_input()) {
            return Ok(true);
        }
        if hook.is_of_workflow {
            let name = ToolName::new(hook.name.as_str());
            let tool = self.services.tasks.workflow(&name);
            let schema = tool.as_ref().and_then(|tool| tool.record.schemas.first());
            return Ok(schema.is_some_and(|(_, schema)| {
                senders::allows_string(&schema["properties"][senders::PAYLOAD])
            }));
        }
        let plan = self.stored_plan(&hook.name).await?;
        Ok(plan.is_some_and(|plan| senders::plan_takes_payload(plan.text.to_value())))
    }

    /// The request for a run of a hook's plan or workflow, and which inputs that takes.
    async fn hook_request(&self, hook: &NamedHook) -> Result<(Request, Takes), ReadError> {
        let mut request = Request::default();
        if hook.is_of_workflow {
            request.workflow = Some(Box::new(WorkflowRun {
                name: hook.name.clone(),
                ..WorkflowRun::default()
            }));
            let tool = self
                .services
                .tasks
                .workflow(&ToolName::new(hook.name.as_str()));
            let takes = move |name: &str| {
                let schema = tool.as_ref().and_then(|tool| tool.record.schemas.first());
                schema.is_none_or(|(_, schema)| is_parameter(schema, name))
            };
            return Ok((request, Box::new(takes)));
        }
        let stored = self.named_plan(&hook.name).await?;
        let source = stored.plan.as_ref().ok();
        if let Some(source) = source {
            catalog::learn_for(&self.services, source).await?;
        }
        // The submission reports what is wrong with the plan.
        let plan = source.and_then(|source| self.services.check_plan(source).ok());
        request.stored_plan = Some(stored);
        let takes = move |name: &str| plan.as_ref().is_none_or(|plan| plan.takes_input(name));
        Ok((request, Box::new(takes)))
    }

    /// Counts a refused webhook, and logs and lists it unless there are many of its kind. `name` is what the request
    /// has asked for, and `exists` whether that is known to be a hook.
    pub fn refuse_webhook(&self, name: &str, exists: bool, reason: RefusalReason, detail: &str) {
        let refusals = &self.services.hooks.refusals;
        if !refusals.admit(exists.then_some(name), reason, self.now()) {
            return;
        }
        let hook = if is_name(name) { name } else { "(not a name)" };
        let detail = self.services.secrets.mask_text(detail.to_owned());
        let note = AuditNote::new(AuditKind::Hook, reason.as_str(), hook, &detail);
        reason.log(hook, &note.detail);
        self.activity().audit.record(note);
    }
}

/// The hook of a plan that was checked when it was stored.
fn compile(name: &str, plan: &Value) -> Result<Option<Arc<Hook>>, ReadError> {
    let written = plan.get("hook").filter(|hook| !hook.is_null());
    let hook = written.map(Hook::read).transpose().map_err(|findings| {
        let problems = crate::support::error::summary(&findings);
        ReadError::Damaged(format!("the hook of {name} cannot be read: {problems}"))
    })?;
    Ok(hook.map(Arc::new))
}

/// Whether the schema of a workflow's input allows a member of this name.
fn is_parameter(schema: &Value, name: &str) -> bool {
    schema["additionalProperties"] != false || schema["properties"].get(name).is_some()
}
