//! Scores of runs, and the figures of a selection of runs.

use crane_api_types::{NewScore, Score, Selection};
use crane_core::RunId;
use serde::Deserialize;

use super::{Client, Error, RunQuery};

impl Client {
    /// Keeps a number with a run, in place of an earlier one with this name.
    ///
    /// # Errors
    /// As [`Client::run`]; `validation_error` for an invalid name or value, `conflict` if the run has too many scores.
    pub async fn score(&self, id: RunId, name: &str, score: &NewScore) -> Result<Score, Error> {
        let url = self.route(&["runs", &id.to_string(), "scores", name]);
        self.read(&self.repeat(self.0.http.put(url).json(score)).await?.body)
    }

    /// The figures of all runs that match the filters of a query, whatever its page is. `by` is `label:NAME`, `plan`,
    /// `model` or `status`.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn figures(&self, query: &RunQuery, by: Option<&str>) -> Result<Selection, Error> {
        #[derive(Deserialize)]
        struct Stats {
            selection: Selection,
        }
        let mut url = self.route(&["stats"]);
        // An empty status selects all runs, and the time series is not needed.
        url.set_query(Some("status=&window=1s"));
        url.query_pairs_mut().extend_pairs(by.map(|by| ("by", by)));
        query.add_filters(&mut url);
        Ok(self.get::<Stats>(url).await?.selection)
    }
}
