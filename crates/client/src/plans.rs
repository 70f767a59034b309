//! Stored plans of a server.

use crane_api_types::{NEXT, PlanRun, Run, Schedule, StoredPlan, StoredPlanSummary};
use crane_core::limits::PAGE_RUNS;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Client, Error};

impl Client {
    /// Stores a plan under a name, replacing any plan with that name. [`crate::NewRun::stored_plan`] starts a run of
    /// it.
    ///
    /// # Errors
    /// The server's refusal with its findings; or no response.
    pub async fn put_plan(&self, name: &str, plan: &Value) -> Result<StoredPlanSummary, Error> {
        let url = self.route(&["plans", name]);
        let answer = self.repeat(self.0.http.put(url).json(plan)).await?;
        self.read(&answer.body)
    }

    /// All stored plans without their texts, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn plans(&self) -> Result<Vec<StoredPlanSummary>, Error> {
        self.all_pages("plans").await
    }

    /// All schedules, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn schedules(&self) -> Result<Vec<Schedule>, Error> {
        self.all_pages("schedules").await
    }

    /// Pauses or resumes the schedule of a stored plan.
    ///
    /// # Errors
    /// As [`Client::plan`]; `conflict` for a plan without a schedule.
    pub async fn pause_schedule(&self, name: &str, paused: bool) -> Result<Schedule, Error> {
        let url = self.route(&["plans", name, if paused { "pause" } else { "resume" }]);
        self.read(&self.repeat(self.0.http.post(url)).await?.body)
    }

    /// Runs a stored plan now. The request is sent once.
    ///
    /// # Errors
    /// As [`Client::plan`]; `conflict` if the plan's `overlap` or `concurrency` refuses the run.
    pub async fn run_plan(&self, name: &str, run: &PlanRun) -> Result<Run, Error> {
        let url = self.route(&["plans", name, "run"]);
        self.read(&self.once(self.0.http.post(url).json(run)).await?.body)
    }

    pub(crate) async fn all_pages<T: DeserializeOwned>(&self, list: &str) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        let mut next: Option<String> = None;
        loop {
            let mut url = self.route(&[list]);
            url.query_pairs_mut()
                .append_pair("limit", &PAGE_RUNS.to_string())
                .extend_pairs(next.iter().map(|name| ("before", name)));
            let answer = self.repeat(self.0.http.get(url)).await?;
            let page: Vec<T> = self.read(&answer.body)?;
            items.extend(page);
            let header = answer.headers.get(NEXT);
            next = header.and_then(|name| Some(name.to_str().ok()?.to_owned()));
            if next.is_none() {
                return Ok(items);
            }
        }
    }

    /// A stored plan.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown name.
    pub async fn plan(&self, name: &str) -> Result<StoredPlan, Error> {
        self.get(self.route(&["plans", name])).await
    }

    /// Deletes a stored plan and returns what it was. Runs that started with it continue.
    ///
    /// # Errors
    /// As [`Client::plan`].
    pub async fn delete_plan(&self, name: &str) -> Result<StoredPlanSummary, Error> {
        let url = self.route(&["plans", name]);
        let answer = self.repeat(self.0.http.delete(url)).await?;
        self.read(&answer.body)
    }
}
