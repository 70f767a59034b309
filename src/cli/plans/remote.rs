//! `crane plans --server`: the same commands, for the plans of a server.

use std::path::Path;

use crane_actors::submit::UsedPlans;
use crane_api_types::{ErrorType, StoredPlan, StoredPlanSummary};
use crane_client::{Client, Error};
use crane_core::plan::PlanResolver;
use serde_json::Value;

use super::super::failure::Failure;
use super::super::remote::attend;
use super::super::request;

/// Stores a plan, which the server checks: its tools and limits may differ.
pub(super) async fn put(
    name: &str,
    file: &Path,
    client: &Client,
) -> Result<StoredPlanSummary, Failure> {
    let document = request::read_document(file, &request::server_limits())?;
    attend(async {
        let put = client.put_plan(name, &document.value).await;
        put.map_err(|error| request::refused_by_server(error, &document))
    })
    .await
}

/// The stored plans that a plan uses.
pub(super) async fn used(plan: &Value, client: &Client) -> Result<UsedPlans, Failure> {
    attend(async {
        let mut resolver = PlanResolver::new(plan);
        while let Some(name) = resolver.wanted() {
            let stored = match client.plan(name).await {
                Ok(stored) => Some(stored.plan),
                Err(error) if error.is(ErrorType::NotFound) => None,
                Err(error) => return Err(error.into()),
            };
            resolver.add(stored.as_ref());
        }
        Ok(resolver.finish())
    })
    .await
}

pub(super) async fn list(client: &Client) -> Result<Vec<StoredPlanSummary>, Failure> {
    attend(async { Ok(client.plans().await?) }).await
}

pub(super) async fn show(name: &str, client: &Client) -> Result<StoredPlan, Failure> {
    attend(async { client.plan(name).await.map_err(failed) }).await
}

pub(super) async fn delete(name: &str, client: &Client) -> Result<StoredPlanSummary, Failure> {
    attend(async { client.delete_plan(name).await.map_err(failed) }).await
}

/// The failure of a request about one plan; for an unknown one with the words of the server, which name the
/// nearest.
fn failed(error: Error) -> Failure {
    match error {
        Error::Refused(refusal) if refusal.error_type == ErrorType::NotFound => {
            Failure::failed(refusal.detail)
        }
        error => error.into(),
    }
}
