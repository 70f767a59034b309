"""Hooks on one node that requires a token of everybody but the senders of webhooks."""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import pytest
import senders
from kit import Node, Received, eventually
from senders import OTHER_SECRET, SECRET

SENDERS: dict[str, tuple[object, Any]] = {
    "standard": ("standard", senders.standard),
    "stripe": ("stripe", senders.of_stripe),
    "slack": ("slack", senders.slack),
    "github": ("github", senders.github),
    "hex": ({"hmac": "X-Proof"}, senders.in_hex),
    "base64": ({"hmac": "X-Proof"}, senders.in_base64),
}
TOKEN = "a-token-that-only-the-tests-have"
HOOKS = json.dumps([*SENDERS, "own", "flood", "flow.v1", "flow.form", "unpacked"])
SETTINGS = f"""
api.tokens = ["{TOKEN}"]
limits.request_bytes = 100000
tenants.label = "customer"
secrets.S = {{ env = "S", hooks = {HOOKS} }}
secrets.NEXT = {{ file = "next", hooks = {HOOKS} }}
secrets.OF_TOOLS = {{ env = "S", tools = ["echo"] }}
"""
FORM = "application/x-www-form-urlencoded"
ECHO = [{"id": "a", "tool": "echo", "input": {"got": "${input}"}}]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("node"), SETTINGS, {"S": SECRET}, TOKEN) as node:
        for name, (verify, _) in SENDERS.items():
            put(node, name, verify=verify)
        yield node
        assert SECRET not in node.log


def put(node: Node, name: str = "own", plan: dict[str, Any] | None = None, **hook: object) -> None:
    hook = {"verify": "stripe", "secrets": ["S"], **hook}
    node.api("PUT", f"/plans/{name}", {"hook": hook, "steps": ECHO, **(plan or {})})


def post(node: Node, name: str, body: str, headers: dict[str, str], kind: str = "application/json") -> Received:
    return node.send("POST", f"/hooks/{name}?source=anything", body, {"Content-Type": kind, **headers})


def send(node: Node, event: object, name: str = "own", **headers: str) -> Received:
    """Sends an event as Stripe does."""
    body = json.dumps(event)
    return post(node, name, body, {**senders.of_stripe(body), **headers})


def started(node: Node, response: Received) -> Any:
    assert response.status == 202, response
    return node.api("GET", f"/runs/{response.json['run_id']}")


def runs(node: Node) -> int:
    return int(node.ask("GET", "/runs").headers["x-total-count"])


def refused(node: Node, name: str) -> list[str]:
    return [one["reason"] for one in node.api("GET", f"/refused-hooks?hook={name}&limit=100")]


@pytest.mark.parametrize("name", SENDERS)
def test_a_signed_webhook_starts_one_run(node: Node, name: str) -> None:
    # Only the raw bytes have this signature: any JSON library would write them differently.
    body = '{ "id":"evt_1",\n\t"event_id": "Ev1", "text": "Grüße \\u00e9 ${input} secret://S" }'
    headers, before = SENDERS[name][1](body), runs(node)
    run = started(node, post(node, name, body, headers))["run_id"]
    assert node.until(run, "completed")["result"] == {"got": json.loads(body)}
    # The content type is not signed, so changing it must not make a new webhook.
    for kind in ["application/json", "text/plain"]:
        again = post(node, name, body, headers, kind)
        assert (again.status, again.json) == (200, {"run_id": run, "duplicate": True})
    assert runs(node) == before + 1


@pytest.mark.parametrize("name", SENDERS)
def test_a_bad_signature_creates_nothing(node: Node, name: str) -> None:
    sign, body, before = SENDERS[name][1], '{"id": "evt_2", "cents": 1}', runs(node)
    for sent, headers in [(body, {}), (body, sign(body, OTHER_SECRET)), (body.replace("1", "9"), sign(body))]:
        assert post(node, name, sent, headers).status == 401
    assert runs(node) == before
    assert refused(node, name)[:3] == ["bad_signature", "bad_signature", "no_signature"]
    assert f'"hook":"{name}","reason":"bad_signature"' in node.log
    # The control: the same request with its own signature.
    started(node, post(node, name, body, sign(body)))


@pytest.mark.parametrize("name", ["standard", "stripe", "slack"])
def test_an_old_timestamp_creates_nothing(node: Node, name: str) -> None:
    sign, body, before = SENDERS[name][1], '{"id": "evt_3"}', runs(node)
    for age in [400, -400]:
        response = post(node, name, body, sign(body, age=age))
        assert (response.status, response.json["details"]) == (401, {"reason": "old_timestamp"})
    assert runs(node) == before
    started(node, post(node, name, body, sign(body, age=200)))


def test_an_oversized_or_unreadable_body_creates_nothing(node: Node) -> None:
    put(node)
    before = runs(node)
    assert send(node, {"text": "x" * 100_000}).status == 413
    assert post(node, "own", "{", senders.of_stripe("{")).status == 400
    # Nothing is parsed for a stranger.
    assert post(node, "own", "{", {}).status == 401
    assert (runs(node), refused(node, "own")[:3]) == (before, ["no_signature", "bad_body", "too_large"])
    assert "too_large" in node.log


def test_a_copy_with_another_body_is_a_duplicate(node: Node) -> None:
    put(node, input={"n": "${body.n}"})
    run = started(node, send(node, {"id": "evt_4", "n": 1}))["run_id"]
    for other in [{"n": 2}, {}]:
        assert send(node, {"id": "evt_4", **other}).json == {"run_id": run, "duplicate": True}
    assert started(node, send(node, {"id": "evt_4"}, "stripe"))["run_id"] != run
    first, second = [post(node, "standard", body, senders.standard(body, id="m")) for body in ["{}", '{"a": 1}']]
    assert second.json == {**first.json, "duplicate": True}


def test_expressions_choose_and_shape_the_run(node: Node) -> None:
    put(
        node,
        when="${body.type == 'invoice.paid'}",
        key="${body.invoice.id}",
        input={"invoice": "${body.invoice.id}", "headers": "${headers}"},
        labels={"customer": "${body.invoice.customer}"},
    )
    paid = {"type": "invoice.paid", "invoice": {"id": "in_1", "customer": "acme"}}
    run = started(node, send(node, paid, Region="eu", Cookie="a=b"))
    assert (run["input"]["invoice"], run["labels"]) == ("in_1", {"customer": "acme"})
    assert run["input"]["headers"]["region"] == "eu"
    assert not {"cookie", "stripe-signature"} & set(run["input"]["headers"])
    assert send(node, {**paid, "id": "evt_5"}).json["run_id"] == run["run_id"]
    of_another = {**paid, "invoice": {"id": "in_1", "customer": "other"}}
    assert send(node, of_another).json == {"run_id": run["run_id"], "duplicate": True}
    before = runs(node)
    ignored = send(node, {"type": "customer.created"})
    assert (ignored.status, ignored.json) == (200, {"ignored": True})
    failed = send(node, {"type": "invoice.paid", "invoice": {"id": "in_2"}})
    assert (failed.status, failed.json["details"]["errors"][0]["path"]) == (422, "hook.labels")
    assert (runs(node), refused(node, "own")[0]) == (before, "invalid")


def test_a_plan_that_declares_its_input_gets_those_members(node: Node) -> None:
    steps = [{"id": "a", "tool": "echo", "input": {"cents": "${input.cents}"}}]
    put(node, plan={"input": {"cents": 0, "note": "none"}, "steps": steps})
    assert started(node, send(node, {"id": "evt_6", "cents": 5}))["input"] == {"cents": 5, "note": "none"}


def test_forms_and_text_are_read_as_at_an_answer_link(node: Node) -> None:
    put(node, input={"body": "${body}"})
    form = "command=%2Frefund&text=A+17&tag=a&tag=b"
    run = started(node, post(node, "own", form, senders.of_stripe(form), FORM))
    assert run["input"]["body"] == {"command": "/refund", "text": "A 17", "tag": ["a", "b"]}
    assert started(node, post(node, "own", "hi", senders.of_stripe("hi"), "text/plain"))["input"]["body"] == "hi"
    assert "set input" in post(node, "slack", "hi", senders.slack("hi"), "text/plain").json["detail"]


def test_only_a_verified_challenge_of_slack_is_answered(node: Node) -> None:
    body, before = '{"type": "url_verification", "challenge": "c-123"}', runs(node)
    forged = post(node, "slack", body, senders.slack(body, OTHER_SECRET))
    assert forged.status == 401 and "c-123" not in forged.text
    answered = post(node, "slack", body, senders.slack(body))
    assert (answered.status, answered.json, runs(node)) == (200, {"challenge": "c-123"}, before)


def from_github(node: Node, name: str, event: object, is_form: bool) -> Received:
    body = urlencode({"payload": json.dumps(event)}) if is_form else json.dumps(event)
    headers = {**senders.github(body), "X-GitHub-Event": name}
    return post(node, "own", body, headers, FORM if is_form else "application/json")


@pytest.mark.parametrize("is_form", [False, True])
def test_a_ping_of_github_starts_no_run(node: Node, is_form: bool) -> None:
    put(node, verify="github", plan={"input": {"ref": "refs/heads/main"}})
    ping, before = {"zen": "Keep it simple.", "hook_id": 7, "hook": {"events": ["push"]}}, runs(node)
    # The header is not signed.
    for name in ["ping", "push"]:
        response = from_github(node, name, ping, is_form)
        assert (response.status, response.json, runs(node)) == (200, {"ignored": True}, before)


@pytest.mark.parametrize("declared", [{}, {"input": {"ref": "refs/heads/main"}}])
def test_a_form_of_github_gives_the_same_input_as_json(node: Node, declared: dict[str, Any]) -> None:
    put(node, verify="github", plan=declared, when="${body.ref is defined}")
    push = {"ref": "refs/heads/test", "message": f"Grüße & 100% + more, {len(declared)}", "id": 2**70}
    as_json, as_form = [started(node, from_github(node, "push", push, is_form))["input"] for is_form in (False, True)]
    assert as_form == as_json and as_form["ref"] == "refs/heads/test"


def test_a_hook_can_still_read_the_form_of_github_itself(node: Node) -> None:
    put(node, verify="github", input="${body.payload | from_json}")
    assert started(node, from_github(node, "push", {"ref": "a"}, True))["input"] == {"ref": "a"}
    steps = [{"id": "a", "tool": "echo", "input": {"ref": "${(input.payload | from_json).ref}"}}]
    put(node, verify="github", plan={"steps": steps})
    run = started(node, from_github(node, "push", {"ref": "b"}, True))["run_id"]
    assert node.until(run, "completed")["result"] == {"ref": "b"}


@pytest.mark.parametrize("declared", [{}, {"input": {"payload": {}}}])
def test_the_text_of_a_form_stays_out_of_a_plan_that_takes_no_such_string(node: Node, declared: dict[str, Any]) -> None:
    steps = [{"id": "a", "tool": "echo", "input": {"payload": "${input.client_payload}"}}]
    put(node, verify="github", plan={"steps": steps, **declared}, when="${body.payload is defined}")
    event = {"client_payload": len(declared)}
    assert started(node, from_github(node, "push", event, True))["input"] == {**declared.get("input", {}), **event}


@pytest.mark.parametrize("kind", ["object", "string", None])
def test_a_workflow_gets_the_text_of_a_form_only_as_a_string_parameter(node: Node, kind: str | None) -> None:
    schema = {
        "type": "object",
        "properties": {"payload": {"anyOf": [{"type": kind}, {"type": "null"}]}} if kind else {},
    }
    hook = {"verify": "github", "secrets": ["S"]}
    node.api("PUT", "/tools/flow.form", {"input_schema": schema, "workflow": {"hook": hook}})
    event = {"ref": kind}
    form = urlencode({"payload": json.dumps(event), "more": "ignored"})
    given = started(node, post(node, "flow.form", form, senders.github(form), FORM))["input"]
    assert given == ({**event, "payload": json.dumps(event)} if kind == "string" else event)


def test_another_sender_may_sign_an_ordinary_form_as_github_does(node: Node) -> None:
    put(node, verify="github")
    assert started(node, post(node, "own", "a=b", senders.github("a=b"), FORM))["input"] == {"a": "b"}


@pytest.mark.parametrize(("form", "status"), [("payload=%7B%22ref%22%3A", 400), ("payload=[1]", 422)])
def test_a_form_of_github_without_an_event_starts_no_run(node: Node, form: str, status: int) -> None:
    put(node, "unpacked", verify="github", plan={"input": {"ref": "refs/heads/main"}})
    headers, before = senders.in_hex(form), runs(node)
    headers = {"X-Hub-Signature-256": "sha256=" + headers["X-Proof"].removeprefix("sha256=")}
    assert (post(node, "unpacked", form, headers, FORM).status, runs(node)) == (status, before)


@pytest.mark.parametrize("kind", ["command", "block_actions", "view_submission"])
def test_what_a_user_does_in_slack_gets_an_empty_200(node: Node, kind: str) -> None:
    field = "command" if kind == "command" else "payload"
    expression = "body.command" if kind == "command" else "(body.payload | from_json).type"
    form = urlencode({field: kind if kind == "command" else json.dumps({"type": kind}), "text": "&ssl_check=1&"})
    for when, more in [(False, 0), (True, 1), (True, 0)]:
        put(node, verify="slack", when=when, input={"kind": f"${{{expression}}}"})
        before = runs(node)
        response = post(node, "own", form, senders.slack(form), FORM)
        assert (response.status, response.text, runs(node)) == (200, "", before + more)
    assert node.api("GET", f"/runs/{node.api('GET', '/runs')[0]['run_id']}")["input"] == {"kind": kind}
    assert post(node, "own", form, senders.slack(form, OTHER_SECRET), FORM).status == 401


def test_the_checks_and_notices_of_slack_start_no_run(node: Node) -> None:
    check, before = "token=abc&ssl_check=1", runs(node)
    for headers in [senders.slack(check), {}]:
        response = post(node, "slack", check, headers, FORM)
        assert (response.status, response.text) == (200, "")
    assert post(node, "stripe", check, {}, FORM).status == 401
    notice = '{"type": "app_rate_limited", "minute_rate_limited": 1518467820}'
    assert post(node, "slack", notice, senders.slack(notice)).json == {"ignored": True}
    assert runs(node) == before


def test_secrets_overlap_while_they_are_rotated(node: Node) -> None:
    def status(body: str, secret: str) -> int:
        return post(node, "own", body, senders.of_stripe(body, secret)).status

    put(node, secrets=["NEXT"])
    assert (status('{"n": 1}', OTHER_SECRET), refused(node, "own")[0]) == (503, "no_secret")
    put(node, secrets=["NEXT", "S"])
    assert [status('{"n": 1}', SECRET), status('{"n": 2}', OTHER_SECRET)] == [202, 401]
    (node.folder / "next").write_text(OTHER_SECRET + "\n")
    assert [status('{"n": 2}', OTHER_SECRET), status('{"n": 3}', SECRET)] == [202, 202]
    put(node, secrets=["NEXT"])
    assert status('{"n": 4}', SECRET) == 401
    # A sender that rotates sends several signatures.
    old, new = [senders.standard("{}", secret, id="both") for secret in [OTHER_SECRET, SECRET]]
    new["webhook-signature"] = f"{old['webhook-signature']} v1a,AAAA {new['webhook-signature']}"
    started(node, post(node, "standard", "{}", new))


def test_a_hook_gets_only_the_secrets_that_name_it(node: Node) -> None:
    for name, secret, advice in [
        ("own", "OF_TOOLS", "secrets.OF_TOOLS.hooks"),
        ("other", "S", "secrets.S.hooks"),
        ("own", "MISSING", "add [secrets.MISSING]"),
    ]:
        hook = {"verify": "github", "secrets": [secret]}
        assert advice in node.ask("PUT", f"/plans/{name}", {"hook": hook, "steps": ECHO}).json["detail"]
    hook = {"verify": "github", "secrets": ["S"]}
    assert "secrets.S.hooks" in node.ask("PUT", "/tools/other", {"workflow": {"hook": hook}}).json["detail"]
    leak = {"steps": [{"id": "a", "tool": "echo", "input": {"text": "secret://S"}}]}
    assert node.ask("POST", "/runs", {"plan": leak}).status == 422


def test_a_hook_ends_with_its_field_or_its_plan(node: Node) -> None:
    put(node)
    started(node, send(node, {"id": "evt_7"}))
    node.api("PUT", "/plans/own", {"steps": ECHO})
    without_field = send(node, {"id": "evt_8"})
    node.api("DELETE", "/plans/own")
    assert (without_field.status, without_field.text) == (404, send(node, {"id": "evt_8"}).text)


def test_a_workflow_has_a_hook_like_a_plan(node: Node) -> None:
    schema = {"type": "object", "properties": {"cents": {"type": "integer"}}, "additionalProperties": False}
    declaration = {"input_schema": schema, "workflow": {"hook": {"verify": "stripe", "secrets": ["S"]}}}
    assert node.api("PUT", "/tools/flow.v1", declaration)["workflow"]["hook"]["verify"] == "stripe"
    assert started(node, send(node, {"id": "evt_9", "cents": 5}, "flow.v1"))["input"] == {"cents": 5}
    assert send(node, {"id": "evt_10", "cents": "five"}, "flow.v1").status == 422
    assert "hooks go by name" in node.ask("PUT", "/tools/stripe", declaration).json["detail"]
    node.api("PUT", "/tools/flow.v1", {"workflow": {}})
    assert send(node, {"id": "evt_11"}, "flow.v1").status == 404


@pytest.mark.parametrize("name", SENDERS)
def test_the_command_line_sends_a_sample(node: Node, name: str) -> None:
    (node.folder / "sample.json").write_text('{"sample": true}')
    run = node.crane("hooks", "try", name, "--body", "sample.json").stdout.strip()
    assert node.api("GET", f"/runs/{run}")["input"] == {"sample": True}


def test_the_command_line_explains_refusals(node: Node) -> None:
    put(node, when="headers['x-event'] == 'push'")
    (node.folder / "sample.json").write_text("{}")
    sample = ["hooks", "try", "own", "--body", "sample.json"]
    assert "ignored" in node.crane(*sample, "--header", "X-Event: ping").stderr
    assert "hook.when" in node.crane(*sample, code=2).stderr
    assert post(node, "own", "{}", {}).status == 401
    assert "stripe-signature is missing" in node.crane("hooks", "refused", "own").stdout


def test_a_flood_is_counted_and_displaces_nothing(node: Node) -> None:
    put(node, "flood")
    series = 'crane_hooks_refused_total{reason="no_signature"}'
    counted, audit = node.metric(series), node.api("GET", "/audit")
    for _ in range(100):
        assert post(node, "flood", "{}", {}).status == 401
    assert node.metric(series) == counted + 100
    # Twenty in a minute, and a new one may have begun.
    assert 20 <= len(refused(node, "flood")) < 100
    assert node.api("GET", "/audit") == audit
    first = node.ask("GET", "/refused-hooks?hook=flood&limit=3")
    second = node.api("GET", f"/refused-hooks?hook=flood&limit=3&before={first.headers['x-next']}")
    assert first.json + second == node.api("GET", "/refused-hooks?hook=flood&limit=6")


def test_a_copy_does_not_bring_back_an_erased_run(node: Node) -> None:
    run = started(node, send(node, {"id": "evt_12"}, "stripe"))["run_id"]
    node.until(run, "completed")
    node.api("POST", f"/runs/{run}/erase")
    eventually(lambda: node.ask("GET", f"/runs/{run}").status != 200)
    assert (send(node, {"id": "evt_12"}, "stripe").status, refused(node, "stripe")[0]) == (410, "not_accepted")


def test_a_standard_sender_is_not_told_to_disable_the_address(node: Node) -> None:
    headers = senders.standard("{}")
    run = started(node, post(node, "standard", "{}", headers))["run_id"]
    node.until(run, "completed")
    node.api("POST", f"/runs/{run}/erase")
    eventually(lambda: node.ask("GET", f"/runs/{run}").status != 200)
    again = post(node, "standard", "{}", headers)
    assert (again.status, again.json["duplicate"]) == (200, True)
    assert node.ask("GET", f"/runs/{run}").status != 200
