//! Builds a replay from a recorded run, its *source*, and reads what a run did so that the two can be compared.

use crane_core::event::Accepted;
use crane_core::replay::{self, Options, Record};
use crane_core::run::{ChildSource, Inheritance, Submission};
use crane_core::tenant::Priority;
use crane_core::tool::ToolCatalog as _;
use crane_core::{Address, Json, Run, RunId, limits};
use serde_json::{Value, json};

use super::Runtime;
use crate::mail::submit::{Request, SubmitError};
use crate::support::error::finding;
use crate::triggers::source::Source;
use crate::triggers::submit;

fn invalid(path: &str, message: impl Into<String>) -> SubmitError {
    SubmitError::Invalid(vec![finding(path, message)])
}

impl Runtime {
    /// The checked submission of a replay.
    pub(super) async fn derive_replay(
        &self,
        request: &Request,
        source: RunId,
        plan: Option<&Value>,
        options: &Options,
        hash: Option<u128>,
    ) -> Result<Submission, SubmitError> {
        self.check_swaps(options)?;
        let _permit = self.forks.acquire().await;
        let mut source = Source::read(&self.services, source).await?;
        let group = request.worker_group.clone();
        if group.is_some() && !replay::is_replay_group(group.as_deref()) {
            let problem = format!("must begin with \"{}\" for a replay", replay::GROUP_PREFIX);
            return Err(invalid("worker_group", problem));
        }
        let request = Request {
            worker_group: group,
            priority: request.priority.or(Some(Priority::Low)),
            ..source.request(request, plan).await?
        };
        let mut replay = submit::check(&self.services, &request, hash)?;
        replay.accepted.claims.clear();
        let evaluation = options
            .evaluation
            .map(|id| (replay::EVALUATION_LABEL.to_owned(), id.to_string()));
        replay.accepted.labels.extend(evaluation);
        // The replay of a prompt stays a prompt run, since a plan that a planner made must not get secrets.
        replay.plan = replay.plan.or_else(|| source.run.plan.clone());
        let inheritance = source
            .with_payloads(&mut 0, |run| run.replay_inheritance(options, None))
            .await?;
        replay.inheritance = Some(Box::new(inheritance));
        Ok(replay)
    }

    /// Builds the run for a *rehearsal*, which replays one unfinished workflow function to test whether new code could
    /// continue it. The run has the labels of its source, and so its tenant.
    pub(super) async fn derive_rehearsed(
        &self,
        request: &Request,
        (id, step): (RunId, &Address),
        evaluation: RunId,
    ) -> Result<Submission, SubmitError> {
        let _permit = self.forks.acquire().await;
        let mut source = Source::read(&self.services, id).await?;
        let functions = source.with_payloads(&mut 0, Run::open_functions).await?;
        // The function may have ended since it was listed.
        let function = functions.into_iter().find(|open| open.step == *step);
        let (function, accepted) = function
            .zip(source.run.accepted)
            .ok_or(SubmitError::NoSource(id))?;
        let (name, timeout) = (
            &function.workflow,
            format!("{}s", limits::REHEARSAL_TIMEOUT.as_secs()),
        );
        let step =
            json!({ "id": "rehearsal", "workflow": name, "input": "${input}", "timeout": timeout });
        let mut labels = accepted.labels.clone();
        labels.insert(replay::EVALUATION_LABEL.to_owned(), evaluation.to_string());
        Ok(Submission {
            inheritance: Some(Box::new(Inheritance::of_rehearsal(
                id, &function, evaluation,
            ))),
            accepted: Accepted {
                prompt: None,
                plan: Some(Json::from_value(&json!({ "name": name, "steps": [step] }))),
                input: function.input,
                labels,
                request_hash: None,
                trace_id: None,
                parent_span: None,
                scheduled_at: None,
                claims: Vec::new(),
                worker_group: request.worker_group.clone(),
                tenant: accepted.tenant.clone(),
                priority: Priority::Low,
            },
            plan: None,
        })
    }

    fn check_swaps(&self, options: &Options) -> Result<(), SubmitError> {
        let mut names = options.models.values();
        match names.find_map(|name| self.unknown_model(name)) {
            Some(message) => Err(invalid("models", message)),
            None => Ok(()),
        }
    }

    /// What to tell the user, if this node has no such model.
    pub(super) fn unknown_model(&self, name: &str) -> Option<String> {
        let tools = self.services.tools.current();
        let known = &tools.models().specs;
        (!known.contains_key(name)).then(|| {
            let nearest = crane_core::plan::nearest(name, known.keys().map(|name| &**name));
            format!("unknown model \"{name:.100}\"{nearest}; `crane models` lists them")
        })
    }

    /// The checked submission of a replay's child. Its sources are in memory one at a time.
    pub(super) async fn derive_replayed_child(
        &self,
        request: &Request,
        sources: &[ChildSource],
        options: &Options,
    ) -> Result<Submission, SubmitError> {
        let ids = request
            .order
            .as_ref()
            .map(|order| order.parent)
            .zip(request.id);
        let (parent, id) =
            ids.ok_or_else(|| invalid("source", "only a replay can start this run"))?;
        let mut child = submit::check(&self.services, request, None)?;
        child.accepted.claims.clear();
        let _permit = self.forks.acquire().await;
        let (mut all, mut bytes) = (Vec::new(), 0);
        for ChildSource { run, items, .. } in sources {
            let mut source = match Source::read(&self.services, *run).await {
                Err(SubmitError::NoSource(_)) => continue,
                source => source?,
            };
            let read = |run: &mut crane_core::Run| run.replay_inheritance(options, items.as_ref());
            all.push(source.with_payloads(&mut bytes, read).await?);
        }
        let new = || Inheritance::of_new_child(parent, id, options.clone());
        let inheritance = all
            .into_iter()
            .reduce(Inheritance::join)
            .unwrap_or_else(new);
        child.inheritance = Some(Box::new(inheritance));
        Ok(child)
    }

    /// What a run and its children have done, with whole values; `None` if there is no such run.
    ///
    /// # Errors
    /// When the store fails, or the run has more values or children than can be held at once.
    pub async fn case_record(&self, id: RunId) -> Result<Option<Record>, SubmitError> {
        self.services.case_record(id).await
    }
}
