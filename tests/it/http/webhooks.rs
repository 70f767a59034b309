//! What services post to a link, sent by curl.

use std::process::Command;

use super::*;

/// A node, and the service that gets the links of its runs.
struct Receiver {
    node: Serving,
    service: Server,
    home: Home,
}

impl Receiver {
    fn start() -> Self {
        let home = Home::new();
        home.file("latin", b"J\xfcrgen");
        home.file("latin.json", b"[\"J\xfcrgen\"]");
        home.file("logo.png", b"\x89PNG");
        home.file("note.txt", "hi\r\n");
        let (node, service) = (Serving::start(&home), Server::start());
        Self {
            node,
            service,
            home,
        }
    }

    /// A run with this wait, and its link.
    fn waiting(&self, wait: &Value) -> (String, String) {
        let input =
            json!({ "method": "POST", "url": self.service.url, "body": "${signals.w.url}" });
        let id = self.node.submit(&json!({ "plan": { "steps": [
            { "id": "tell", "tool": "http", "input": input },
            { "id": "w", "wait": wait, "depends_on": ["tell"] },
        ] } }));
        let request = self.service.request();
        let link = request.body.clone();
        request.answer_json(&json!({}));
        (id, link)
    }

    /// The response to curl with these arguments, which `|` separates, and its status behind it.
    fn curl(&self, link: &str, arguments: &str) -> String {
        let mut curl = Command::new("curl");
        curl.args(["-qsS", "--noproxy", "*", "-w", "%{http_code}", link]);
        curl.args(arguments.split('|'))
            .current_dir(self.home.path(""));
        String::from_utf8(curl.output().expect("curl is installed").stdout).unwrap()
    }

    /// What a run gets of a request.
    fn received(&self, wait: &Value, arguments: &str) -> Result<Value, String> {
        let (id, link) = self.waiting(wait);
        let response = self.curl(&link, arguments);
        if !response.ends_with("200") {
            return Err(response);
        }
        self.node.follow(&id, "").frames();
        Ok(self.node.get(&format!("/runs/{id}")).json()["result"].take())
    }
}

#[test]
#[ignore = "needs curl"]
fn a_signal_gets_all_that_was_sent() {
    let receiver = Receiver::start();
    let (name, wei) = (
        json!({ "n": "Jürgen" }),
        json!({ "wei": "25000000000000000000" }),
    );
    let files = json!({ "subject": "s", "file": [
        { "filename": "logo.png", "body": "iVBORw==", "encoding": "base64", "type": "image/png" },
        { "filename": "note.txt", "body": "hi\r\n" },
    ] });
    let cases = [
        ("-d|to=a&to=b&cc=c", json!({ "to": ["a", "b"], "cc": "c" })),
        ("-d|off=5%+or+6%25", json!({ "off": "5% or 6%" })),
        (
            "-F|to=a|-F|to=ü|-F|cc=",
            json!({ "to": ["a", "ü"], "cc": "" }),
        ),
        ("-F|subject=s|-F|file=@logo.png|-F|file=@note.txt", files),
        (
            "-F|n=<latin;type=text/plain;charset=ISO-8859-1",
            name.clone(),
        ),
        (
            "-d|n=J%FCrgen|-H|content-type: application/x-www-form-urlencoded; charset=ISO-8859-1",
            name,
        ),
        (
            "-d|n=J%FCrgen&charset=windows-1252",
            json!({ "n": "Jürgen", "charset": "windows-1252" }),
        ),
        (
            "--data-binary|@latin|-H|content-type: text/plain; charset=iso-8859-1",
            json!("Jürgen"),
        ),
        (
            "-d|Jürgen|-H|content-type: text/plain; charset=us-ascii",
            json!("Jürgen"),
        ),
        (
            "-d|@latin.json|-H|content-type: application/json; charset=iso-8859-1",
            json!(["Jürgen"]),
        ),
        (
            "-d|[1]|-H|content-type: application/cloudevents+json; charset=UTF-8",
            json!([1]),
        ),
        ("-d|[1]|-H|content-type:", json!([1])),
        (
            "-d|<a>\r\n</a>|-H|content-type: application/xml",
            json!("<a>\r\n</a>"),
        ),
        (
            r#"-d|{"wei": 25000000000000000000}|-H|content-type: application/json"#,
            wei,
        ),
        (
            r#"-d|"ok \ud83d"|-H|content-type: application/json"#,
            json!("ok \u{fffd}"),
        ),
    ];
    let wrong = cases.into_iter().filter_map(|(arguments, wanted)| {
        let received = receiver.received(&json!({ "signal": "w" }), arguments);
        (received != Ok(wanted)).then(|| format!("{arguments}: {received:?}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
}

#[test]
#[ignore = "needs curl"]
fn a_multipart_form_answers_questions_and_approvals() {
    let receiver = Receiver::start();
    let schema =
        json!({ "properties": { "sum": { "type": "number" }, "to": { "type": "array" } } });
    let ask = json!({ "ask": "How much?", "schema": schema });
    let answer = receiver.received(&ask, "-F|sum=8.5|-F|to=a");
    assert_eq!(answer, Ok(json!({ "sum": 8.5, "to": ["a"] })));
    let approval = receiver.received(
        &json!({ "approval": "Pay?" }),
        "-F|approved=yes|-F|comment=fine",
    );
    assert_eq!(approval.unwrap()["comment"], "fine");
}

#[test]
#[ignore = "needs curl"]
fn a_body_that_cannot_be_read_leaves_the_run_waiting() {
    let receiver = Receiver::start();
    let (id, link) = receiver.waiting(&json!({ "signal": "w" }));
    for (arguments, status, reason) in [
        (
            "-d|n=J%FCrgen",
            "400",
            "the field n is not UTF-8 text; name its charset",
        ),
        (
            "-d|@latin|-H|content-type: text/plain",
            "400",
            "the body is not UTF-8 text",
        ),
        (
            "-d|{|-H|content-type: application/ld+json",
            "400",
            "cannot read the body as JSON",
        ),
        (
            "-d|a|-H|content-type: multipart/form-data",
            "400",
            "boundary",
        ),
        (
            "-d|--b\r\ncontent-disposition: form-data; name=a\r\n\r\ncut|-H|content-type: multipart/form-data; boundary=b",
            "400",
            "incomplete",
        ),
        (
            "-d|@logo.png|-H|content-type: image/png",
            "415",
            "a binary body",
        ),
        (
            "-d|a=1|-H|content-encoding: gzip",
            "415",
            "content-encoding",
        ),
    ] {
        let response = receiver.curl(&link, arguments);
        assert!(
            response.ends_with(status) && response.contains(reason),
            "{arguments}: {response}"
        );
    }
    assert!(receiver.curl(&link, "-d|last=1").ends_with("200"));
    receiver.node.follow(&id, "").frames();
    let run = receiver.node.get(&format!("/runs/{id}")).json();
    assert_eq!(run["result"], json!({ "last": "1" }));
}
