//! Records the count and the latency of HTTP requests, by route.
//!
//! The route is the pattern that matched, such as `/api/v1/runs/{id}`, or `other` if none did, so that no path from
//! outside becomes a label. Latency is the time until the response begins: for an event stream that is its start, and
//! for `?wait=` the end of the wait.

use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use metrics::{
    Counter, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge,
    histogram,
};
use utoipa::openapi::path::{Operation, PathItem};

/// Requests answered.
const REQUESTS: &str = "crane_http_requests_total";
/// Time until an answer begins.
const SECONDS: &str = "crane_http_request_seconds";
/// Readers of event streams.
pub(in crate::api) const SUBSCRIBERS: &str = "crane_event_stream_subscribers";

/// The label of requests that matched no route.
const OTHER: &str = "other";
/// The status codes whose counters are created in advance for requests that match no route.
const OTHER_CODES: [u16; 2] = [401, 404];

/// The metrics of one route.
#[derive(Debug)]
pub(in crate::api) struct RouteMetrics {
    name: String,
    seconds: Histogram,
    codes: RwLock<Vec<(u16, Counter)>>,
}

impl RouteMetrics {
    /// The metrics of a route. A counter for each status code in the OpenAPI document exists before the first request,
    /// so that rates are right from the start. Other codes are added when they occur.
    pub(in crate::api) fn of(path: &str, item: &PathItem) -> Self {
        Self::new(path, codes(item))
    }

    /// The metrics of all requests that match no route.
    pub(in crate::api) fn unmatched() -> Self {
        Self::new(OTHER, OTHER_CODES)
    }

    fn new(name: &str, codes: impl IntoIterator<Item = u16>) -> Self {
        let metrics = Self {
            name: name.to_owned(),
            seconds: histogram!(SECONDS, "route" => name.to_owned()),
            codes: RwLock::default(),
        };
        for code in codes {
            metrics.count(code, 0);
        }
        metrics
    }

    /// Counts a request and the time until its response began.
    pub(in crate::api) fn record(&self, code: u16, took: Duration) {
        self.seconds.record(took);
        self.count(code, 1);
    }

    fn count(&self, code: u16, more: u64) {
        {
            let codes = self.codes.read().unwrap_or_else(PoisonError::into_inner);
            if let Some((_, counter)) = codes.iter().find(|(known, _)| *known == code) {
                counter.increment(more);
                return;
            }
        }
        let labels = [("route", self.name.clone()), ("code", code.to_string())];
        let counter = counter!(REQUESTS, &labels);
        counter.increment(more);
        let mut codes = self.codes.write().unwrap_or_else(PoisonError::into_inner);
        codes.push((code, counter));
    }
}

/// Describes the metrics; once is enough.
pub(in crate::api) fn describe() {
    describe_counter!(
        REQUESTS,
        "Requests answered; the route is a pattern such as `/api/v1/runs/{id}`, or `other`. \
         Labels: route, code."
    );
    describe_histogram!(
        SECONDS,
        Unit::Seconds,
        "Time until the response starts, including `?wait`. Labels: route."
    );
    describe_gauge!(SUBSCRIBERS, "Open event streams.");
    gauge!(SUBSCRIBERS).increment(0.0);
    crate::api::access::issuers::describe_metrics();
}

fn codes(item: &PathItem) -> Vec<u16> {
    let operations: [&Option<Operation>; 6] = [
        &item.get,
        &item.put,
        &item.post,
        &item.delete,
        &item.patch,
        &item.head,
    ];
    let answers = operations
        .into_iter()
        .flatten()
        .flat_map(|operation| operation.responses.responses.keys());
    let mut codes: Vec<u16> = answers.filter_map(|code| code.parse().ok()).collect();
    codes.sort_unstable();
    codes.dedup();
    codes
}
