//! How the tenants divide the rate of a model.

use std::sync::Mutex;

use crane_core::tenant::{Share, Tenant};

use super::*;
use crate::admission;

#[tokio::test(start_paused = true)]
async fn divides_the_tokens_of_a_minute_evenly() {
    let rig = Rig::with(|model| model.tokens_per_minute = Some(1_000)).await;
    let services = rig.runtime.services();
    let gate = &services.tools.model("m").unwrap().gate;
    let (start, used) = (Instant::now(), &Mutex::new(BTreeMap::new()));
    let call = |tenant: &'static str, tokens: u64| async move {
        let share = Share {
            tenant: Tenant::new(tenant),
            ..Share::default()
        };
        let request = admission::Request {
            tokens,
            ..admission::Request::task(&gate.spec().name, &share)
        };
        let permit = gate.acquire(&services.admission, request, WaitLimit::TRY);
        drop(permit.await.unwrap());
        if (60..300).contains(&start.elapsed().as_secs()) {
            *used.lock().unwrap().entry(tenant).or_insert(0) += tokens;
        }
    };
    let large = (0..20).map(|_| call("large", 250));
    join_all(large.chain((0..60).map(|_| call("small", 50)))).await;
    let expected = BTreeMap::from([("large", 2_000), ("small", 2_000)]);
    assert_eq!(*used.lock().unwrap(), expected);
}
