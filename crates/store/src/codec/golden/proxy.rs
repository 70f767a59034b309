//! Sample events for the golden tests of the stored format: those of the model proxy, and of tracebacks. The *terms* of
//! a proxied request are the hashes and other facts by which a later request is matched with it.

use std::sync::Arc;

use crane_core::event::{
    CallKind, ErrorTrace, Fact, Guard, ProxySession, RememberedCall, RequestMatch, RequestTerms,
    Stamp,
};
use crane_core::{Event, Seq, Timestamp};

use crate::codec;

fn terms() -> Arc<RequestTerms> {
    let stamp = Stamp {
        text: "2027-01-31".into(),
        is_now: true,
    };
    Arc::new(RequestTerms {
        exact: 1,
        masked: 2,
        clocked: Some(3),
        head: 4,
        has_head: true,
        base: Some("model.1".into()),
        shared: 5,
        links: vec![6],
        time_count: 8,
        times: vec![(7, stamp)],
    })
}

pub(super) fn events() -> [Event; 5] {
    let session = ProxySession {
        key: 7,
        started_ms: 100,
        clock_offset_ms: -3,
        utc_offset_s: 60,
        exact: true,
        refusal: Some("no".into()),
        conversation: false,
    };
    let trace = ErrorTrace {
        traceback: Some("line 1".into()),
        log: vec!["paid".into()],
    };
    [
        Event::ProxyOpened(Arc::new(session)),
        Event::ProxyClosed,
        Event::RequestReceived {
            id: Some(9),
            terms: Some(terms()),
            matched: None,
        },
        Event::ToolsUnrecorded {
            names: vec!["refund".into()],
            quiet: false,
        },
        Event::ErrorTraced(Box::new(trace)),
    ]
}

/// A proxied call that a fork takes over.
pub(super) fn remembered() -> Event {
    Event::CallRemembered(Box::new(RememberedCall {
        key: None,
        call: super::workflows::call(CallKind::Model, Guard::Ignored),
        is_value: false,
        detail: None,
        terms: Some(terms()),
        matches: Vec::new(),
    }))
}

#[test]
fn the_fields_of_a_match_are_read_back() {
    let mut matched = RequestMatch::default();
    (matched.masked, matched.edit) = (1, 2);
    let (matched, mut inherited) = (Arc::new(matched), remembered());
    if let Event::CallRemembered(call) = &mut inherited {
        call.matches.push(matched.clone());
    }
    let session = ProxySession {
        conversation: true,
        ..ProxySession::default()
    };
    let received = Event::RequestReceived {
        id: None,
        terms: None,
        matched: Some(matched),
    };
    for event in [Event::ProxyOpened(Arc::new(session)), received, inherited] {
        let record = Fact::from(event).record(Seq(1), Timestamp(0));
        let bytes = codec::encode(std::slice::from_ref(&record)).bytes;
        assert_eq!(codec::records(&bytes).next().unwrap().unwrap(), record);
    }
}
