//! The shared store against the conformance suite.

use crane_core::Timestamp;
use futures_util::{FutureExt, future};

use super::*;
use crate::RunStore;
use crate::conformance::{Open, Retire};

#[derive(Debug)]
struct Direct;

impl Connection for Direct {
    fn exchange(
        &self,
        _: Statement<'_>,
        work: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Reply> {
        work.map(|()| Reply::Answered).boxed()
    }
}

fn open_and_retire() -> (Open, Retire) {
    let clock = Arc::new(|| Timestamp(0));
    let database = Arc::new(Database::new(Duration::from_secs(3_600), clock.clone()));
    let retired = database.clone();
    let open: Open = Box::new(move || {
        let clock = Arc::new(StoreClock::new(clock.clone()));
        let store = Arc::new(SharedStore::new(
            database.clone(),
            Arc::new(Direct),
            "a",
            clock,
        ));
        tokio::runtime::Handle::current().spawn(store.clone().work());
        future::ready(store as Arc<dyn RunStore>).boxed()
    });
    let retire: Retire = Box::new(move |_| {
        retired.contents().retire_ended();
        future::ready(()).boxed()
    });
    (open, retire)
}

crate::conformance_suite!(open_and_retire().0, retire: open_and_retire());
