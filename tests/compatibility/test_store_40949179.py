"""The open runs of tests/stores/40949179.tar.gz continue: a workflow with today's Python SDK, and a delivery.

tests/it/upgrade/release_40949179.rs checks the rest of that store. The subscription has a fixed port, which is free in
the network of .ci/isolated.
"""

import base64
import hmac
import json
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import Request, urlopen

import crane
import stores
from test_controls import changed

KEPT = stores.report("40949179")
WAITING = KEPT["waiting"]
APPLICATION = (Path(__file__).parent / "40949179/desk.py").read_text()
MODEL = """
[models.fast]
wire = "openai"
url = "http://127.0.0.1:{port}/v1"
model = "fast"
price = {{ input = 10, output = 20 }}
"""


@contextmanager
def kept_node(folder: Path, settings: str = "") -> Iterator[crane.testing.Server]:
    """Starts a node whose model refuses connections, so that only the record can answer a call of it."""
    with socket.socket() as provider:
        provider.bind(("127.0.0.1", 0))
        model = MODEL.format(port=provider.getsockname()[1])
        with stores.node("40949179", folder, KEPT["settings"] + model + settings, **KEPT["environment"]) as node:
            yield node


def answer_and_serve(folder: Path, application: str) -> tuple[crane.Run, list[str]]:
    """Answers by the link that the release has issued. Returns the run once it has ended or is held, and what ran."""
    with kept_node(folder) as node:
        answer = json.dumps(WAITING["answer"]).encode()
        urlopen(Request(node.url + WAITING["answer_path"], answer, {"content-type": "application/json"})).close()
        with stores.worker(node, application) as worker:
            return worker.finish(WAITING["run_id"]), worker.printed()


def test_the_waiting_workflow_continues_and_repeats_no_call(tmp_path: Path) -> None:
    run, ran = answer_and_serve(tmp_path, APPLICATION)
    assert (run.status, run.result) == ("completed", WAITING["result"]), run
    assert ran == ["ran send"]
    assert (run.spent.model_calls, run.spent.tool_calls) == (1, 2)


def test_the_workflow_is_held_if_a_call_is_not_the_recorded_one(tmp_path: Path) -> None:
    """The negative control. To the node, this looks like an SDK that identifies calls in another way."""
    application = changed(APPLICATION, ("def read(letter:", "def read(mail:"), ("letter.read()", "mail.read()"))
    run, ran = answer_and_serve(tmp_path, application)
    assert (run.status, run.waiting_for.kind, ran) == ("waiting", "diverged", [])


def test_the_open_delivery_arrives_with_the_kept_secret_and_link(tmp_path: Path) -> None:
    received = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.append((self.headers, self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(204)
            self.end_headers()

    subscription, [delivery] = KEPT["subscription"], KEPT["undelivered"]
    url = urlsplit(subscription["url"])
    allowed = f'[tools.http]\nallow = ["{url.hostname}"]\n'
    with HTTPServer((url.hostname, url.port), Receiver) as receiver, kept_node(tmp_path, allowed) as node:
        receiver.handle_request()
        with node.client() as client:
            assert client.wait(delivery).status == "completed"
    [(headers, body)] = received
    key = base64.b64decode(subscription["secret"].removeprefix("whsec_"))
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    assert headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
    assert json.loads(body)["data"]["link"].endswith(WAITING["answer_path"])
