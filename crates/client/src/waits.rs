//! What runs of a server wait for and somebody can send.

use crane_api_types::{NEXT, OpenWait};
use crane_core::event::WaitKind;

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
    /// Only what follows: [`WaitPage::next`] of the page before.
    pub before: Option<String>,
}

/// A page of waits.
#[derive(Clone, Debug, Default)]
pub struct WaitPage {
    /// The waits, those of the newest run first.
    pub waits: Vec<OpenWait>,
    /// What continues the list, if there are more.
    pub next: Option<String>,
}

impl Client {
    /// A page of the steps that wait for a signal, an approval or an answer.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn waits(&self, query: &WaitQuery) -> Result<WaitPage, Error> {
        let mut url = self.route(&["waits"]);
        {
            let mut pairs = url.query_pairs_mut();
            pairs.append_pair("limit", &query.limit.to_string());
            if !query.kinds.is_empty() {
                let names = query.kinds.iter().map(|kind| kind.as_str());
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
        Ok(WaitPage {
            waits: self.read(&answer.body)?,
            next: header(NEXT).map(str::to_owned),
        })
    }
}
