"""The proxy as a client meets it: what it passes on, what it refuses, and what it records."""

import json
from contextlib import closing
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlsplit

import pytest

from frameworks.lab import Lab, Ticket
from frameworks.provider import KEY, PLACEHOLDER
from workflows.sites import until

ROUTES = {
    "openai": "/chat/completions",
    "anthropic": "/v1/messages",
    "gemini": "/v1beta/models/policy:generateContent",
}


class Client:
    """Sends requests to the addresses of a workflow that stands still."""

    def __init__(self, lab: Lab) -> None:
        lab.hire("probes.addresses")
        self.ticket: Ticket = lab.start("probes.addresses", "open")
        self.ticket.await_stop()
        self.account = self.ticket.account
        self.urls: dict[str, str] = self.account.points["open"]
        self.token = self.urls["gemini"].split("/")[-3]

    def question(self, wire: str, text: str = "", **more: Any) -> bytes:
        text = f"{self.account.ticket} {text}"
        if wire == "gemini":
            return json.dumps({"contents": [{"role": "user", "parts": [{"text": text}]}], **more}).encode()
        messages = [{"role": "user", "content": text}]
        return json.dumps({"model": "policy", "max_tokens": 500, "messages": messages, **more}).encode()

    def send(
        self, wire: str, body: bytes, path: str = "", method: str = "POST", headers: dict[str, str] | None = None
    ) -> tuple[int, str]:
        url = urlsplit(self.urls[wire])
        with closing(HTTPConnection(url.netloc)) as connection:
            headers = {"content-type": "application/json", **(headers or {})}
            connection.request(method, url.path + (path or ROUTES[wire]), body, headers)
            response = connection.getresponse()
            text = response.read().decode()
            assert KEY not in text + str(response.headers)
            return response.status, text


@pytest.fixture
def client(lab: Lab) -> Client:
    return Client(lab)


def test_replaces_credentials_and_passes_only_listed_headers(client: Client):
    names = ("authorization", "x-api-key", "x-goog-api-key", "cookie", "openai-organization", "x-private")
    headers = {name: PLACEHOLDER for name in names} | {"anthropic-beta": "some-feature"}
    for wire, route in ROUTES.items():
        body = client.question(wire, "secret://PROVIDER")
        assert client.send(wire, body, f"{route}?key={PLACEHOLDER}", headers=headers)[0] == 200
    for request in client.account.requests:
        assert request.has_key and PLACEHOLDER not in str(request) and client.token not in str(request)
        assert "secret://PROVIDER" in str(request.body) and KEY not in str(request.body)
    assert client.account.requests[1].headers["anthropic-beta"] == "some-feature"


def test_refuses_other_routes_and_methods(client: Client):
    for wire, method, path in [
        ("openai", "GET", "/chat/completions"),
        ("openai", "DELETE", "/responses/resp_1"),
        ("openai", "POST", "/files"),
        ("openai", "POST", "/chat/completions/../../files"),
        ("anthropic", "POST", "/v1/messages/batches"),
        ("gemini", "POST", "/v1beta/cachedContents"),
        ("gemini", "POST", "/v1beta/models/..%2Ffiles%3F:generateContent"),
    ]:
        assert client.send(wire, client.question(wire), path, method)[0] in (400, 404, 405), path
    body = json.dumps({"model": "policy", "input": client.account.ticket, "background": True}).encode()
    status, text = client.send("openai", body, "/responses")
    assert status == 400 and "background" in text
    assert not client.account.requests


def test_follows_no_redirect_and_hides_key_that_provider_repeats(lab: Lab, client: Client):
    client.account.errors.append((307, {"location": f"{lab.provider.url}/moved/chat/completions"}, "moved"))
    assert client.send("openai", client.question("openai"))[0] != 200
    assert len(client.account.requests) == 1
    for status in (400, 401):
        client.account.errors.append((status, {"x-request-id": KEY}, f"invalid key {KEY}"))
        seen, text = client.send("openai", client.question("openai", str(status)))
        assert seen == status and "invalid key" in text
    assert "ANSWER<" in client.send("openai", client.question("openai", "ABOUT<this>", stream=True))[1]
    assert KEY not in str(client.ticket.events()) + str(client.ticket.get())


def test_ends_address_with_attempt_and_shows_it_nowhere(lab: Lab, client: Client):
    body = client.question("openai")
    assert client.send("openai", body)[0] == 200
    client.account.may_continue.set()
    client.ticket.result()
    assert client.send("openai", body)[0] == 402
    assert client.ticket.paid().total() == 1
    shown = [client.ticket.events(), client.ticket.get(), lab.site.api("GET", "/workers"), lab.metrics()]
    logs = [(lab.site.server.directory / "log").read_text(), lab.site.log()]
    assert client.token.partition(".")[0] not in str(shown + logs)


def test_refuses_address_with_other_key(client: Client):
    key = client.token.partition(".")[0]
    client.urls["openai"] = client.urls["openai"].replace(key, key[::-1])
    assert client.send("openai", client.question("openai"))[0] in (401, 402)
    assert not client.account.requests


def test_explains_body_that_is_no_request(client: Client):
    for wire in ROUTES:
        for body in (b"", b"{", b"[]", b"\xff", b"[" * 100_000):
            status, text = client.send(wire, body)
            assert status == 400 and json.loads(text)["error"]["message"], (wire, body[:9])
    assert not client.account.requests


def test_gives_errors_that_official_clients_can_read(lab: Lab):
    lab.hire("probes.bad_bodies")
    ticket = lab.start("probes.bad_bodies")
    for wire, seen in ticket.result().items():
        assert [status for status, _ in seen.values()] == [400, 413, 200], (wire, seen)
        assert ("contents" if wire == "gemini" else "messages") in seen["malformed"][1]
        assert "limits." in seen["oversized"][1]
    assert len(ticket.account.requests) == 3


@pytest.mark.parametrize(("status", "is_recorded"), [(400, True), (401, False), (404, False)])
def test_records_only_errors_that_request_has_caused(lab: Lab, status: int, is_recorded: bool):
    lab.hire("probes.once")
    ticket = lab.start("probes.once", "start")
    ticket.account.errors.append((status, {}, "as planned"))
    ticket.account.move_stop("end")
    ticket.await_stop()
    lab.kill_workers()
    lab.hire("probes.once")
    assert (ticket.result()[0], len(ticket.account.requests)) == ((status, 1) if is_recorded else (200, 2))


def test_lets_client_retry_when_provider_is_overloaded(lab: Lab):
    lab.hire("probes.once")
    ticket = lab.start("probes.once", "start", budget={"model_calls": 3})
    ticket.account.errors += [(status, {"retry-after-ms": "1"}, "busy") for status in (529, 500)]
    ticket.account.move_stop("end")
    ticket.await_stop()
    lab.kill_workers()
    lab.hire("probes.once")
    assert (ticket.result()[0], len(ticket.account.requests), ticket.paid().total()) == (200, 3, 1)


def test_records_embeddings_and_only_forwards_counts(lab: Lab):
    (ticket,) = lab.kill_at("probes.embed_and_count", "end")
    assert ticket.result() == [7, 7, 7]
    assert ticket.account.points["vector"] == ticket.account.points["vector 2"]
    assert (ticket.paid(), len(ticket.account.requests)) == ({"embed": 1}, 7)
    assert ticket.get()["spent"]["model_calls"] == 1


def test_leaves_other_requests_alone_and_lists_unknown_provider(lab: Lab):
    lab.hire("probes.past_proxy")
    ticket = lab.start("probes.past_proxy")
    (listed,) = ticket.end("completed")["unrecorded_tools"]
    assert listed.endswith("/unknown/v1/chat/completions")
    assert [request.has_key for request in ticket.account.requests] == [False] * 3
    until(lambda: listed in lab.site.log())
