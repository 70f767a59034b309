//! Samples of what tenants, priorities and approvers add to events.

use crane_core::Event;
use crane_core::approvers::Approvers;
use crane_core::event::{Accepted, Fact};
use crane_core::tenant::Priority;

/// A run with a tenant, and one with nothing but a priority.
pub(super) fn accepted(bare: &Accepted) -> [(String, Fact); 2] {
    let of_tenant = Accepted {
        tenant: Some("acme".into()),
        ..bare.clone()
    };
    let urgent = Accepted {
        priority: Priority::High,
        ..bare.clone()
    };
    [("of_tenant", of_tenant), ("urgent", urgent)].map(|(name, accepted)| {
        let event = Event::RunAccepted(Box::new(accepted));
        (format!("run_accepted_{name}"), event.into())
    })
}

pub(super) fn approvers() -> Event {
    let approvers = Approvers {
        groups: vec!["finance".into()],
        not_submitter: true,
    };
    Event::ApproversNamed(approvers.into())
}
