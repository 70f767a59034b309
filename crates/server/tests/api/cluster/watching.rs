//! Watching a cluster with a common store through the node that owns nothing.

use super::*;

#[tokio::test]
async fn reports_each_change_and_order_once() {
    let pair = Pair::new().await;
    let mut stream = activity::feed(&pair.a, "", None).await;
    let run = pair.a.submit(&sleeper()).await;
    activity::read_until(&mut stream, &run).await;
    pair.a.call(change("DELETE", &format!("/runs/{run}"))).await;
    activity::read_until(&mut stream, r#""status":"cancelled""#).await;
    assert_eq!(
        each(&pair.get_both("/audit").await.json(), "action"),
        json!(["cancel"])
    );
    assert_eq!(
        each(&pair.get_both("/runs?tool=sleep").await.json(), "run_id"),
        json!([run])
    );
    pair.network.down("b");
    activity::read_until(&mut stream, "event: lagged").await;
}
