//! The files and settings in the requests of `llm` and `agent`.

use super::*;
use crate::file::{FileId, FileRef};
use crate::limits;
use crate::model::{ContentPart, Reasoning};

pub(super) fn file(name: &str, media_type: &str, bytes: u64) -> Value {
    let file = FileRef {
        id: FileId(u128::from(bytes)),
        name: name.to_owned(),
        media_type: media_type.to_owned(),
        bytes,
    };
    file.to_value()
}

fn llm(input: Value) -> Value {
    json!({"steps": [{"id": "a", "tool": "llm", "input": input}]})
}

fn call_for(input: Value) -> ModelCall {
    asked(&Bench::empty().start(&llm(input))).clone()
}

#[test]
fn files_go_with_the_prompt_and_parts_keep_their_places() {
    let download =
        json!({"status": 200, "body": "JVBERi0x", "encoding": "base64", "type": "application/pdf"});
    let content =
        json!([{"type": "text", "text": "Before"}, file("a.png", "image/png", 1), "after"]);
    let call = call_for(json!({
        "messages": [{"role": "user", "content": content}, {"role": "assistant", "content": [{"type": "text", "text": "Yes?"}]}],
        "prompt": "Compare.",
        "files": [file("b.csv", "text/csv", 2), download],
    }));
    let text = |message: &Message| match message {
        Message::Parts(parts) => ContentPart::text_of(parts),
        Message::Assistant(reply) => reply.text.clone(),
        Message::User(_) | Message::Tool(_) => unreachable!(),
    };
    let texts: Vec<String> = call.request.messages.iter().map(text).collect();
    assert_eq!(
        texts,
        [
            "Before\n[file a.png]\nafter",
            "Yes?",
            "[file b.csv]\n[file file.pdf]\nCompare."
        ]
    );
}

#[test]
fn a_reservation_goes_by_the_kind_of_a_file() {
    let reserved = |media_type, bytes| {
        call_for(json!({"files": [file("a", media_type, bytes)]}))
            .estimate
            .input
    };
    assert_eq!(reserved("image/png", 10), reserved("image/png", 4_000_000));
    assert_eq!(
        reserved("application/pdf", 10),
        reserved("application/pdf", 40_000_000)
    );
    assert!((2_000..2_100).contains(&reserved("image/png", 10)));
    assert!((50_000..50_100).contains(&reserved("text/plain", 100_000)));
}

#[test]
fn what_is_no_file_for_a_model_fails_the_step_before_a_request() {
    for (item, wanted) in [
        (json!("scan.pdf"), "files[0]: a string is not a file"),
        (json!(null), "files[0]: null is not a file"),
        (json!({"status": 200, "body": "text"}), "is not binary"),
        (json!({"$file": {"id": "7"}}), "invalid file value"),
        (
            json!("data:application/zip;base64,UEsDBA=="),
            "no model can read \"file.zip\"",
        ),
        (
            file("a.pdf", "application/pdf", u64::MAX),
            "a model takes at most",
        ),
    ] {
        let bench = Bench::started(&llm(json!({"prompt": "?", "files": [item]})));
        assert!(bench.error().contains(wanted), "{}", bench.error());
    }
}

#[test]
fn the_images_of_a_result_go_beside_its_text() {
    let mut bench = Bench::started(&agent(json!({})));
    bench.reply("a.1", "", &[FIND]);
    let output = json!([
        {"type": "image", "mimeType": "image/png", "data": "iVBORw0KGgo="},
        file("chart.png", "image/png", 9),
        file("huge.png", "image/png", 9 << 20),
        file("report.pdf", "application/pdf", 8),
        {"status": 200, "body": "UEsDBA==", "encoding": "base64", "type": "application/zip"},
    ]);
    let turn = bench.end_call("a.1.1", ok(&output));
    let names: Vec<&str> = asked(&turn)
        .request
        .files()
        .map(|file| &*file.name)
        .collect();
    assert_eq!(names, ["file.png", "chart.png"]);
    let text = results(&turn)[0];
    assert!(
        text.contains("[image 1]")
            && text.contains("report.pdf")
            && text.contains("4 bytes of application/zip")
    );
    assert!(
        !text.contains("iVBOR") && !text.contains("UEsDBA"),
        "{text}"
    );
    let shown = bench
        .run
        .conversation(StepIndex(0), true)
        .unwrap()
        .unwrap()
        .into_json();
    assert_eq!(
        shown[2]["files"],
        json!([{"name": "file.png", "type": "image/png", "bytes": 8}, output[1]])
    );
}

#[test]
fn a_request_has_only_the_newest_images() {
    let mut bench = Bench::started(&agent(json!({})));
    let mut last = None;
    for turn in 1..=limits::RESULT_IMAGES as u64 + 2 {
        bench.reply(&format!("a.{turn}"), "", &[FIND]);
        last = Some(bench.end_call(
            &format!("a.{turn}.1"),
            ok(&file("a.png", "image/png", turn)),
        ));
    }
    let last = last.unwrap();
    let sizes: Vec<u64> = asked(&last)
        .request
        .files()
        .map(|file| file.bytes)
        .collect();
    assert_eq!(sizes, Vec::from_iter(3..=limits::RESULT_IMAGES as u64 + 2));
    assert!(results(&last)[1].ends_with("you cannot be shown them.]"));
}

#[test]
fn settings_are_sent_only_if_they_are_set() {
    let settings = |input| {
        let request = call_for(input).request;
        (request.temperature, request.reasoning)
    };
    assert_eq!(settings(json!({"prompt": "?"})), (None, None));
    let set = settings(json!({"prompt": "?", "temperature": 0, "reasoning": "off"}));
    assert_eq!(set, (Some(0.0), Some(Reasoning::Off)));
}
