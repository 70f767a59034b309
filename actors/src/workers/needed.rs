//! Finds the open runs that still need a worker of an old code version, although the store does not list them under
//! that version.

use std::collections::HashSet;

use crane_core::run::view::Lineage;
use crane_core::{Run, RunId, RunStatus, limits};
use crane_store::{Filter, pages};
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;

use super::service::TaskService;
use crate::support::error::ReadError;
use crate::tasks::queues::programs::OldSchema;

impl TaskService {
    /// Counts two kinds of runs: those that have not begun and whose input only this version accepts, and those of
    /// other programs that are calling one of this version's workflows. It reads runs from the store only if the
    /// workers' declarations show that there can be such runs.
    ///
    /// # Errors
    /// When the store fails.
    pub fn further_runs_of<'a>(
        &'a self,
        version: &'a str,
    ) -> BoxFuture<'a, Result<usize, ReadError>> {
        let services = &self.0.services;
        let queues = services.tasks.lock();
        let (schemas, programs) = (queues.old_schemas(version), queues.other_programs(version));
        let plans = schemas
            .iter()
            .map(|it| (Some(it.tool.record.name.to_string()), None));
        let versions = programs.iter().map(|other| (None, Some(other.to_string())));
        let filters = Vec::from_iter(plans.chain(versions).map(|(plan, code_version)| {
            Filter {
                statuses: RunStatus::ALL
                    .into_iter()
                    .filter(|it| !it.is_ended())
                    .collect(),
                lineage: Lineage::Any,
                skips_total: true,
                plan,
                code_version,
                ..Filter::default()
            }
        }));
        Box::pin(async move {
            let mut found = HashSet::<RunId>::new();
            for filter in filters {
                let list = |page| services.store.list(filter.clone(), page);
                let mut pages = pages(None, limits::BULK_PAGE, list);
                while let Some(listed) = pages.try_next().await? {
                    for (id, _) in listed.runs {
                        if let Some(run) = services.load(id).await?
                            && self.needs(run, version, &schemas).await?
                        {
                            found.insert(id);
                        }
                    }
                }
            }
            Ok(found.len())
        })
    }

    async fn needs(
        &self,
        run: Run,
        version: &str,
        schemas: &[OldSchema],
    ) -> Result<bool, ReadError> {
        if let Some(own) = run.code_version() {
            return Ok(**own != *version && run.has_function_of(version));
        }
        let name = run.plan.as_ref().and_then(|plan| plan.name.as_deref());
        let schema = schemas
            .iter()
            .find(|it| Some(it.tool.record.name.as_str()) == name);
        let Some((schema, accepted)) = schema.zip(run.accepted) else {
            return Ok(false);
        };
        let input = self.0.services.payloads.whole(&accepted.input).await?;
        Ok(schema.is_needed_for(&input.to_value()))
    }
}
