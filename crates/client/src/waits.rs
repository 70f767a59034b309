//! Client methods that list open waits: the steps that wait for a signal, an approval or an answer.

use crane_api_types::{NEXT, OpenWait, OutcomeQuestion};
use crane_core::RunId;
use crane_core::event::WaitKind;
use crane_core::run::OpenWaits;
use crane_core::tool::CallToApprove;
use reqwest::Url;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Client, Error};

/// Which waits to list.
#[derive(Clone, Debug, Default)]
pub struct WaitQuery {
    /// Only waits of these kinds; empty for all.
    pub kinds: Vec<WaitKind>,
    /// Only waits of runs with all of these labels.
    pub labels: Vec<(String, String)>,
    /// Longest page, from 1 to 100.
    pub limit: usize,
    /// The cursor for the next page: [`WaitPage::next`] of the previous one.
    pub before: Option<String>,
}

/// A page of waits.
#[derive(Clone, Debug, Default)]
pub struct WaitPage {
    /// The waits, those of the newest run first.
    pub waits: Vec<OpenWait>,
    /// The cursor for the next page, if there is one.
    pub next: Option<String>,
}

/// A wait with all that a list says about it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedWait {
    /// The fields common to all waits. A question about a call's outcome has the kind [`OpenWaits::OUTCOME`].
    pub wait: OpenWait,
    /// The call in doubt that it asks about.
    pub outcome: Option<OutcomeQuestion>,
    /// The call that it asks to approve.
    pub call: Option<CallToApprove>,
    /// The people who may not decide it.
    pub excluded: Vec<String>,
    /// The whole entry, as the node sent it.
    pub json: Value,
}

impl Client {
    /// A page of the steps that wait for a signal, an approval or an answer.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn waits(&self, query: &WaitQuery) -> Result<WaitPage, Error> {
        let (waits, next) = self.wait_page(self.route(&["waits"]), query).await?;
        Ok(WaitPage { waits, next })
    }

    /// A page that also has the questions about outcomes, unless the query names kinds without [`OpenWaits::OUTCOME`].
    /// Also returns what continues the list, if there are more.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn listed_waits(
        &self,
        query: &WaitQuery,
    ) -> Result<(Vec<ListedWait>, Option<String>), Error> {
        let mut url = self.route(&["waits"]);
        url.set_query(query.kinds.is_empty().then_some("outcomes=true"));
        let (waits, next) = self.wait_page(url, query).await?;
        Ok((self.listed(waits)?, next))
    }

    /// As [`Client::listed_waits`], with every call in doubt: also those of ended runs, and those without `reconcile`. A
    /// node of an earlier release lists only the questions of open calls.
    ///
    /// # Errors
    /// As [`Client::run`].
    #[doc(hidden)]
    pub async fn waits_with_all_doubts(
        &self,
        query: &WaitQuery,
    ) -> Result<(Vec<ListedWait>, Option<String>), Error> {
        let mut url = self.route(&["waits"]);
        url.set_query(Some("all_doubts=true"));
        match self.wait_page(url, query).await {
            Ok((waits, next)) => Ok((self.listed(waits)?, next)),
            Err(error) if error.detail("parameter") == Some("all_doubts".to_owned()) => {
                self.listed_waits(query).await
            }
            Err(error) => Err(error),
        }
    }

    /// The open approvals of one run. A token with the role `approve` gets those of its groups.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn approvals(&self, id: RunId) -> Result<Vec<ListedWait>, Error> {
        self.listed(
            self.get(self.route(&["runs", &id.to_string(), "approvals"]))
                .await?,
        )
    }

    /// The call that a step asks to approve, with its whole arguments; `None` if it does not ask the caller.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn call_to_approve(
        &self,
        id: RunId,
        step: &str,
    ) -> Result<Option<CallToApprove>, Error> {
        let mut url = self.route(&["runs", &id.to_string(), "approvals"]);
        url.query_pairs_mut().append_pair("step", step);
        // A node of an earlier release ignores the parameter.
        let mut listed = self.listed(self.get(url).await?)?.into_iter();
        Ok(listed
            .find(|one| one.json["step"] == step)
            .and_then(|one| one.call))
    }

    fn listed(&self, waits: Vec<Value>) -> Result<Vec<ListedWait>, Error> {
        let read = |json: Value| {
            let mut wait = json.clone();
            if wait["kind"] == OpenWaits::name(OpenWaits::OUTCOME) {
                wait["kind"] = json!(OpenWaits::OUTCOME);
            }
            let member = |name: &str| json[name].to_string().into_bytes();
            let excluded: Option<_> = self.read(&member("excluded"))?;
            Ok(ListedWait {
                wait: self.read(wait.to_string().as_bytes())?,
                outcome: self.read(&member("outcome"))?,
                call: self.read(&member("call"))?,
                excluded: excluded.unwrap_or_default(),
                json,
            })
        };
        waits.into_iter().map(read).collect()
    }

    async fn wait_page<T: DeserializeOwned>(
        &self,
        mut url: Url,
        query: &WaitQuery,
    ) -> Result<(Vec<T>, Option<String>), Error> {
        {
            let mut pairs = url.query_pairs_mut();
            pairs.append_pair("limit", &query.limit.to_string());
            if !query.kinds.is_empty() {
                let names = query.kinds.iter().copied().map(OpenWaits::name);
                pairs.append_pair("kind", &names.collect::<Vec<_>>().join(","));
            }
            for (name, value) in &query.labels {
                pairs.append_pair("label", &format!("{name}={value}"));
            }
            if let Some(before) = &query.before {
                pairs.append_pair("before", before);
            }
        }
        let answer = self.repeat(self.0.http.get(url)).await?;
        let header = |name: &str| answer.headers.get(name)?.to_str().ok();
        Ok((self.read(&answer.body)?, header(NEXT).map(str::to_owned)))
    }
}
