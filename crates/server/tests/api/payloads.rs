//! Large inputs and outputs: which are shown, and how the others are downloaded.

use super::*;

const MIB: usize = 1 << 20;

/// A run with a step for each number, whose input and output have that many copies of the run's text.
fn copies(text: &str, numbers: &[usize]) -> Value {
    let step = |(place, copies): (usize, &usize)| {
        let input = json!({ "t": "${input.t}".repeat(*copies) });
        json!({ "id": format!("s{place}"), "tool": "echo", "input": input })
    };
    let steps: Vec<Value> = numbers.iter().enumerate().map(step).collect();
    json!({ "input": { "t": text }, "plan": { "steps": steps } })
}

fn path(run: &Value, rest: &str) -> String {
    format!("/runs/{}{rest}", run["run_id"].as_str().unwrap())
}

async fn events(bench: &Bench, run: &Value) -> Answer {
    let request = get(&path(run, "/events")).header("accept", "application/json");
    bench.call(request.body(Body::empty()).unwrap()).await
}

#[tokio::test]
#[ignore = "slow"]
async fn shows_a_mebibyte_and_serves_more_on_request() {
    for inline_bytes in [1 << 10, MIB] {
        let mut config = Config::default();
        config.limits.inline_bytes = inline_bytes;
        let bench = Bench::with(config).await;
        // With the braces and the name it has exactly 1 MiB. Pieces of a download end inside of characters.
        let text = format!("x{}x", "é".repeat(MIB / 2 - 5));
        let run = bench.ended(&copies(&text, &[1, 5])).await;
        let (shown, large) = (json!({ "t": text }), json!({ "t": text.repeat(5) }));
        assert!(run["input"] == shown && run["execution_log"][0]["output"] == shown);
        let reference = &run["result"];
        assert_eq!(reference["$payload"]["bytes"], large.to_string().len());
        assert_eq!(run["execution_log"][1]["tool_input"], *reference);
        assert!(bench.get(&path(&run, "")).await.json() == run);
        for value in ["/steps/s1/input", "/steps/s1/output", "/result"] {
            assert!(
                bench.get(&path(&run, value)).await.json() == large,
                "{value}"
            );
        }
        assert!(bench.get(&path(&run, "/input")).await.json() == shown);
        let events = events(&bench, &run).await.json();
        let events = events.as_array().unwrap();
        assert!(events[0]["data"]["input"] == shown);
        assert_eq!(events.last().unwrap()["data"]["result"], *reference);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn leaves_values_out_of_a_response_that_has_32_mebibytes() {
    let bench = Bench::new().await;
    let mut message = copies(&"x".repeat(MIB - 8), &[1; 18]);
    let steps = message["plan"]["steps"].as_array_mut().unwrap();
    steps.push(json!({ "id": "medium", "tool": "echo", "input": { "t": "y".repeat(2_000) } }));
    steps.push(json!({ "id": "small", "tool": "echo", "input": { "t": "z" } }));
    bench.ended(&copies(&"y".repeat(2_000), &[1])).await;
    let run = bench.ended(&message).await;
    let log = &run["execution_log"];
    assert!(log[15]["tool_input"]["t"].is_string());
    assert_eq!(log[15]["output"]["$payload"]["bytes"], MIB);
    assert_eq!(log[18]["output"]["$payload"]["bytes"], 2_008);
    assert_eq!(run["result"], json!({ "t": "z" }));
    assert_eq!(events(&bench, &run).await.text.len() / MIB, 32);
    let list = bench.get("/runs").await.json();
    assert_eq!(list[1]["result"]["$payload"]["bytes"], 2_008);
}

#[tokio::test]
async fn puts_the_output_of_a_loop_together_from_its_payloads() {
    let bench = Bench::new().await;
    let text = "x".repeat(300_000);
    let steps = json!([
        { "id": "page", "for_each": "${range(20)}", "tool": "echo", "input": { "t": "${item}${input.t}" } },
        { "id": "all", "tool": "echo",
          "input": { "n": "${steps.page.output | map(attribute='t') | join('') | length}" } },
    ]);
    let run = bench
        .ended(&json!({ "input": { "t": text }, "plan": { "steps": steps } }))
        .await;
    assert_eq!(run["result"], json!({ "n": 6_000_030 }), "{}", run["error"]);
    let pages: Value = (0..20)
        .map(|n| json!({ "t": format!("{n}{text}") }))
        .collect();
    let whole = bench.get(&path(&run, "/steps/page/output")).await;
    assert!(whole.json() == pages);
    assert_eq!(
        run["execution_log"][0]["output"]["$payload"]["bytes"],
        whole.text.len()
    );
    let newest = bench.get(&path(&run, "/steps?limit=1")).await.json();
    assert!(newest[0]["output"] == pages[19]);
}

#[tokio::test]
async fn a_run_that_has_slept_reads_its_payloads_again() {
    let bench = Bench::new().await;
    let (before, sent) = ("x".repeat(50_000), "y".repeat(50_000));
    let steps = json!([
        { "id": "go", "wait": { "signal": "go" } },
        { "id": "poll", "depends_on": ["go"], "tool": "echo", "until": "input.t | length == 50000" },
        { "id": "both", "depends_on": ["poll"], "tool": "echo", "input": { "t": "${input.t}${steps.go.output}" } },
    ]);
    let id = bench
        .submit(&json!({ "input": { "t": before }, "plan": { "steps": steps } }))
        .await;
    let stream = bench.stream(&id).await.into_body();
    bench
        .get(&format!("/runs/{id}/result"))
        .await
        .refused(404, "not_found");
    bench
        .post(&format!("/runs/{id}/signals/go"), &json!(sent))
        .await;
    let frames = String::from_utf8(stream.collect().await.unwrap().to_bytes().into()).unwrap();
    assert!(!frames.contains("$payload"));
    assert!(frames.contains(&format!(r#""result":{{"t":"{before}{sent}"}}"#)));
}

#[tokio::test]
async fn hides_credentials_in_inputs_that_are_stored_apart() {
    let bench = Bench::new().await;
    for copies in [1, 60] {
        let input = json!({ "headers": { "authorization": "Bearer hush" }, "t": "${input.t}".repeat(copies) });
        let mut message = one("echo", &input);
        message["input"] = json!({ "t": "x".repeat(20_000) });
        let run = bench.ended(&message).await;
        assert!(
            !run["execution_log"][0]["tool_input"]
                .to_string()
                .contains("hush")
        );
        let whole = bench.get(&path(&run, "/steps/a/input")).await.json();
        assert_eq!(whole["headers"]["authorization"], "***");
    }
}

#[tokio::test]
async fn refuses_answers_of_a_hundred_megabytes() {
    let bench = Bench::new().await;
    let question = json!({ "id": "w", "depends_on": ["tell"], "wait": { "ask": "Well?" } });
    let (id, link) = links::waiting(&bench, question, 1).await;
    let run = format!("{BASE}/runs/{id}");
    for path in [
        link,
        format!("{run}/signals/w"),
        format!("{run}/steps/w/answer"),
    ] {
        // Without a length, so that it is refused while it is read.
        let pieces = (0..100).map(|_| std::io::Result::Ok(vec![b' '; MIB]));
        let body = Body::from_stream(futures_util::stream::iter(pieces));
        let request = Request::post(path).header("content-type", "application/json");
        bench
            .call(request.body(body).unwrap())
            .await
            .refused(413, "payload_too_large");
    }
    assert_eq!(bench.get("/waits").await.json()[0]["run_id"], id);
}
