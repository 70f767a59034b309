//! When keys are fetched, and how long verified tokens are remembered.

use futures_util::FutureExt as _;
use futures_util::future::join_all;

use super::*;

#[tokio::test(start_paused = true)]
async fn keys_are_fetched_every_hour_and_a_token_ends_with_its_key() {
    let [kept, withdrawn] = ["kept", "withdrawn"].map(Signer::new);
    // Two entries share one fetch.
    let keys = vec![kept.public(), withdrawn.public()];
    let bench = Bench::new(&[entry(), entry()], Some(keys)).await;
    let [stays, ends] = [&kept, &withdrawn].map(|signer| signer.token(&json!({})));
    assert_eq!(
        [bench.status(&stays).await, bench.status(&ends).await],
        [200; 2]
    );
    // Another key under the same id does not keep the old one's tokens alive.
    bench.publish(Some(vec![Signer::new("withdrawn").public(), kept.public()]));
    sleep(limits::ISSUER_REFRESH - LATENCY).await;
    assert_eq!((bench.fetches(), bench.remembers(&ends)), (1, true));
    sleep(3 * LATENCY).await;
    assert_eq!((bench.fetches(), bench.remembers(&stays)), (2, true));
    bench.refuses(&ends, 401, "signature").await;
}

#[tokio::test(start_paused = true)]
async fn a_token_is_remembered_exactly_as_long_as_it_is_valid() {
    let (bench, signer) = Bench::with(&[entry()]).await;
    let token = signer.token(&json!({ "exp": START + 10 }));
    assert!(!bench.remembers(&token));
    assert_eq!(bench.status(&token).await, 200);
    sleep(Duration::from_secs(69)).await;
    assert!(bench.remembers(&token));
    sleep(Duration::from_secs(1)).await;
    bench.refuses(&token, 401, "expired").await;
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_one_fetch_a_minute_for_which_all_requests_wait() {
    let (bench, _) = Bench::with(&[entry()]).await;
    let [second, third] = ["second", "third"].map(Signer::new);
    bench.publish(Some(vec![second.public()]));
    let token = second.token(&json!({}));
    assert_eq!(
        join_all([(); 5].map(|()| bench.status(&token))).await,
        [200; 5]
    );
    assert_eq!(bench.fetches(), 2);

    bench.publish(Some(vec![third.public()]));
    let token = third.token(&json!({}));
    sleep(limits::ISSUER_PAUSE - 2 * LATENCY).await;
    bench.refuses(&token, 401, "within a minute").await;
    assert_eq!(bench.fetches(), 2);
    sleep(2 * LATENCY).await;
    assert_eq!((bench.status(&token).await, bench.fetches()), (200, 3));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_goes_away_does_not_waste_the_fetch() {
    let (bench, _) = Bench::with(&[entry()]).await;
    let second = Signer::new("second");
    bench.publish(Some(vec![second.public()]));
    let token = second.token(&json!({}));
    assert_eq!(bench.status(&token).now_or_never(), None);
    sleep(2 * LATENCY).await;
    assert_eq!(bench.status(&token).now_or_never(), Some(200));
}

#[tokio::test(start_paused = true)]
async fn known_keys_work_while_the_provider_is_down() {
    let (bench, signer) = Bench::with(&[entry()]).await;
    bench.publish(None);
    sleep(limits::ISSUER_REFRESH + limits::ISSUER_PAUSE + 5 * LATENCY).await;
    assert_eq!(bench.fetches(), 3);
    assert_eq!(bench.status(&signer.token(&json!({}))).await, 200);
    let unknown = Signer::new("second").token(&json!({}));
    bench.refuses(&unknown, 503, "cannot fetch").await;
    let forged = Signer::new(signer.id).token(&json!({}));
    bench.refuses(&forged, 401, "signature").await;
}

#[tokio::test(start_paused = true)]
async fn without_keys_the_node_asks_again_soon_however_many_requests_come() {
    let signer = Signer::new("first");
    let token = signer.token(&json!({}));
    for keys in [None, Some(Vec::new())] {
        let bench = Bench::new(&[entry()], keys).await;
        bench.publish(Some(vec![signer.public()]));
        let error = bench.verify(&token).await.unwrap_err();
        assert_eq!((error.error_type.status(), bench.fetches()), (503, 1));
        sleep(Duration::from_secs(error.retry_after.unwrap()) + LATENCY).await;
        assert_eq!((bench.status(&token).await, bench.fetches()), (200, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_remembered_signature_is_worth_nothing_under_other_claims() {
    let (bench, signer) = Bench::with(&[entry()]).await;
    let [own, other] = ["u1", "u2"].map(|subject| signer.token(&json!({ "sub": subject })));
    assert_eq!(
        (bench.status(&own).await, bench.remembers(&own)),
        (200, true)
    );
    let (_, signature) = own.rsplit_once('.').unwrap();
    let (message, _) = other.rsplit_once('.').unwrap();
    bench
        .refuses(&format!("{message}.{signature}"), 401, "signature")
        .await;
    let shown = format!("{:?}", bench.issuers.remembered(own.as_bytes()).unwrap());
    assert!(!shown.contains(signature), "{shown}");
}

#[tokio::test(start_paused = true)]
async fn a_new_key_under_an_old_id_works_at_once() {
    let (bench, old) = Bench::with(&[entry()]).await;
    let new = Signer::new(old.id);
    bench.publish(Some(vec![new.public()]));
    assert_eq!(bench.status(&new.token(&json!({}))).await, 200);
}
