//! How long a request of the proxy may take.

use super::digests::{CHAT, GEMINI, parse};
use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn only_a_stream_is_limited_by_silence() {
    let question = json!([{"role": "user", "content": "Think.", "parts": [{"text": "Think."}]}]);
    for (wire, path, body, is_stream) in [
        (
            Wire::OpenAi,
            CHAT,
            json!({"model": "m", "messages": question}),
            false,
        ),
        (
            Wire::OpenAi,
            CHAT,
            json!({"model": "m", "messages": question, "stream": true}),
            true,
        ),
        (Wire::Gemini, GEMINI, json!({"contents": question}), true),
    ] {
        let hold = Hold::default();
        let fake = always(
            Scripted::text("Done.")
                .with_fault(Fault::NotStreamed)
                .held(&hold),
        );
        let model = HttpModel::new(fake.provider("m", wire));
        let mut parsed = parse(path, &body.to_string()).unwrap();
        parsed.request.query = if wire == Wire::Gemini { "alt=sse" } else { "" }.to_owned();
        let provider_thinks = async {
            while fake.count() == 0 {
                tokio::task::yield_now().await;
            }
            tokio::time::pause();
            tokio::time::sleep(HOUR).await;
            tokio::time::resume();
            hold.release();
        };
        let response = model.forward(&parsed, Some(100), ModelContext::default());
        let (response, ()) = tokio::join!(response, provider_thinks);
        let outcome = response.map(|response| response.status());
        let expected = if is_stream {
            Err(ErrorKind::Timeout)
        } else {
            Ok(200)
        };
        assert_eq!(
            outcome.map_err(|failure| failure.error.kind),
            expected,
            "{body}"
        );
    }
}

#[test]
fn only_the_default_timeout_follows_that_of_a_client() {
    let default = Timeouts::default();
    for (own, client, expected) in [
        (default.total, Duration::ZERO, default.total),
        (default.total, HOUR, HOUR),
        (default.total, Duration::MAX, 24 * HOUR),
        (HOUR / 2, HOUR, HOUR / 2),
        (HOUR / 60, HOUR, HOUR / 60),
    ] {
        let timeouts = Timeouts {
            total: own,
            ..default
        };
        let model = HttpModel::new(formats::provider(Wire::OpenAi)).with_timeouts(timeouts);
        assert_eq!(model.timeout_for(client), expected);
    }
}
