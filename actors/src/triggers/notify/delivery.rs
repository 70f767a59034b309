//! Creates a *delivery*: the run that sends one notification to one subscription. It executes either an internal plan
//! that posts the message, or the plan that the subscription names.

use std::sync::{Arc, LazyLock};

use crane_core::event::{Accepted, Labels};
use crane_core::notify::{self, EVENT_LABEL, Message, RUN_LABEL, SUBSCRIPTION_LABEL};
use crane_core::run::{Lineage, Submission};
use crane_core::tenant::{BOUND_LABEL, Priority};
use crane_core::{Json, RunId};
use serde_json::json;

use super::subscription::{Receiver, Subscription};
use crate::mail::runs::Unreached;
use crate::mail::submit::{Derived, Request};
use crate::triggers::services::Services;
use crate::triggers::submit::hand_on;

static PLAN: LazyLock<Json> = LazyLock::new(|| Json::from_value(&notify::plan()));

/// A delivery that is to be created.
#[derive(Debug)]
pub(crate) struct NewDelivery {
    pub(crate) id: RunId,
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) message: Message,
    pub(crate) lineage: Lineage,
}

impl NewDelivery {
    /// The request for a run of the subscription's plan if it has one, and otherwise of the internal plan.
    pub(crate) fn request(&self, services: &Services) -> Request {
        match &self.subscription.receiver {
            Receiver::Url(_) => self.request_for(services, None),
            Receiver::Plan(plan) => self.request_for(services, Some(plan)),
        }
    }

    /// Builds the request. A run of the subscription's `plan` gets the labels of the reported run, as a child would, so
    /// that the same budgets apply.
    fn request_for(&self, services: &Services, plan: Option<&String>) -> Request {
        let data = &self.message.data;
        let mut labels = plan.map_or_else(Labels::new, |_| data.labels.clone());
        // The subscription starts this run, not the reported run's caller, so it uses the shared concurrency keys.
        labels.remove(BOUND_LABEL);
        let name = self.subscription.name.clone();
        labels.insert(SUBSCRIPTION_LABEL.to_owned(), name.clone());
        labels.insert(EVENT_LABEL.to_owned(), self.message.type_name().to_owned());
        labels.extend(
            data.run_id
                .map(|run| (RUN_LABEL.to_owned(), run.to_string())),
        );
        if let Some(label) = services.tenants.label() {
            labels.remove(label);
            let tenant = data.labels.get(label).cloned();
            labels.extend(tenant.map(|tenant| (label.to_owned(), tenant)));
        }
        Request {
            id: Some(self.id),
            input: Some(self.message.to_json()),
            labels,
            derived: Some(Box::new(Derived::Delivery {
                subscription: name,
                plan: plan.cloned(),
            })),
            ..Request::default()
        }
    }

    /// Makes sure that the run exists. If its plan is refused, the internal plan takes its place: that tries again for
    /// three days, and shows the reason.
    pub(super) async fn ensure(&self, services: &Services) -> Result<(), Unreached> {
        let is_plan = matches!(self.subscription.receiver, Receiver::Plan(_));
        match self.submit(services, self.request(services)).await {
            Err(error) if is_plan && !error.is_retryable => {
                self.submit(services, self.request_for(services, None))
                    .await
            }
            done => done,
        }
    }

    /// Creates the run on whichever node owns it, unless it exists.
    pub(super) async fn submit(
        &self,
        services: &Services,
        mut request: Request,
    ) -> Result<(), Unreached> {
        let later = |message: String| Unreached {
            message,
            is_retryable: true,
            is_gone: false,
        };
        let unreadable = |error: crane_store::Error| later(error.to_string());
        if matches!(self.subscription.receiver, Receiver::Plan(_)) {
            let marks = services.rewinds().await.map_err(unreadable)?;
            let mut lineage = self.lineage.clone();
            // A restored backup may contain the event but not its delivery, which may then have run before.
            lineage.add(marks.for_tick(self.message.timestamp));
            hand_on(services, &mut request, lineage)
                .await
                .map_err(unreadable)?;
        }
        let runs = services
            .runs()
            .ok_or_else(|| later("the node is starting or stopping".to_owned()))?;
        runs.ensure(self.id, request).await
    }
}

/// The run of the internal plan for a request whose input is a message.
pub(crate) fn submission(services: &Services, request: &Request, subscription: &str) -> Submission {
    let input = json!({ "subscription": subscription, "message": request.input });
    let tenant = |label: &str| Arc::from(request.labels.get(label).map_or("", String::as_str));
    let accepted = Accepted {
        prompt: None,
        plan: Some(PLAN.clone()),
        labels: request.labels.clone(),
        input: Json::from_value(&input),
        request_hash: None,
        trace_id: None,
        parent_span: None,
        scheduled_at: None,
        claims: Vec::new(),
        worker_group: None,
        tenant: services.tenants.label().map(tenant),
        priority: Priority::Normal,
    };
    Submission {
        accepted,
        plan: services.load_plan(&PLAN),
        inheritance: None,
    }
}
