//! Answers that take longer than a model's default timeouts.

use std::time::Duration;

use super::*;

/// The provider needs 20 minutes, and the request comes through the node that does not own the run.
#[tokio::test]
async fn an_answer_without_a_stream_may_take_as_long_as_its_client_waits() {
    for (settings, waits, failure) in [
        ("", "3600", None),
        ("", "NOT_GIVEN", Some("within 600s")),
        ("timeout = \"15m\"", "3600", Some("within 900s")),
    ] {
        let hold = Hold::default();
        let whole = Scripted::text("At last").with_fault(ProviderFault::NotStreamed);
        let whole = whole.held(&hold);
        let agent = Agent::with_settings(settings, Value::Null, move |_| whole.clone()).await;
        let mut body = chat("Think.");
        body["stream"] = false.into();
        let mut request = agent.request(CHAT, &body);
        let headers = request.headers_mut();
        headers.insert("x-stainless-timeout", waits.parse().unwrap());
        let provider_thinks = async {
            while agent.provider.count() == 0 {
                tokio::task::yield_now().await;
            }
            tokio::time::pause();
            tokio::time::sleep(Duration::from_secs(20 * 60)).await;
            tokio::time::resume();
            hold.release();
        };
        let (answer, ()) = tokio::join!(agent.pair.a.call(request), provider_thinks);
        assert!(
            answer.text.contains(failure.unwrap_or("At last")),
            "{answer:?}"
        );
        assert_eq!(agent.provider.count(), 1);
    }
}
