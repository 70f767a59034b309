"""Each row of the table meets each path of a client and of a worker. The server's address has a password."""

import base64
import json
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import eventually
from kit.model import Model

import crane
from proxy import Proxy
from responses.table import FAILURES, SUCCESSES, whole

PASSWORD = "open-sesame"
POSTS = ("work", "work results", "work/calls", "work/calls results", "work/text", "files", "runs", "runs/signals/go")
# These fail a request three times in a row, which takes it through the pauses and the change of node.
LASTING = ("login page", "foreign refusal", "redirect")
TRANSFERS = {"GET /work/input", "PUT /work/output", "GET /files", "GET /runs"}
ROUTES = TRANSFERS | {f"POST /{one}" for one in (*POSTS, "proxy/-/openai/v1/chat/completions")}


class Gateway:
    """A node behind a proxy, and app.py or app.mjs in front of that."""

    def __init__(self, stack: ExitStack, language: str, folder: Path) -> None:
        self.stack, self.log = stack, folder / "log"
        self.model = stack.enter_context(Model(lambda _: "yes"))
        server = stack.enter_context(crane.testing.server(config=self.model.config()))
        self.client = stack.enter_context(server.client())
        self.proxy = stack.enter_context(Proxy(server.url))
        (folder / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
        program, app = (sys.executable, "app.py") if language == "python" else ("node", "app.mjs")
        self.command = [program, str(shutil.copy(Path(__file__).with_name(app), folder))]

    def start(self, role: str) -> "subprocess.Popen[str]":
        address = self.proxy.url.replace("//", f"//ada:{PASSWORD}%2F@")
        variables = os.environ | {"CRANE_SERVER": address, "MODEL": f"{self.model.url}/v1/chat/completions"}
        log = self.stack.enter_context(self.log.open("a"))
        output = log if role == "worker" else subprocess.PIPE
        process = subprocess.Popen(
            [*self.command, role], env=variables, stdin=subprocess.PIPE, stdout=output, stderr=log, text=True
        )
        self.stack.callback(self.stack.enter_context(process).kill)
        return process


@pytest.fixture
def gateway(language: str, tmp_path: Path) -> Iterator[Gateway]:
    with ExitStack() as stack:
        yield (gateway := Gateway(stack, language, tmp_path))
    print(log := gateway.log.read_text())
    assert PASSWORD not in log and "\x1b" not in log
    sent = {value for name, value in gateway.proxy.request_headers if name in ("host", "authorization")}
    basic = base64.b64encode(f"ada:{PASSWORD}/".encode()).decode()
    assert sent == {gateway.proxy.url.removeprefix("http://"), f"Basic {basic}"}


def test_client_names_each_failure_and_takes_each_success(gateway: Gateway):
    run = gateway.client.submit([{"id": "a", "tool": "echo"}], wait=30)
    given = json.dumps([run.run_id, gateway.client.upload(b"content", name="a").to_json()])
    app, proxy = gateway.start("client"), gateway.proxy

    def errors() -> dict[str, str | None]:
        assert app.stdin and app.stdout
        print(given, file=app.stdin, flush=True)
        return json.loads(app.stdout.readline())

    wrong: list[object] = []
    for name, proxy.rewrites in SUCCESSES.items():
        wrong += [(name, use, error) for use, error in errors().items() if error]
    proxy.rewrites = lambda status, headers, body: [
        whole(status, {name: value for name, value in headers.items() if name[:2] != "x-"}, body)
    ]
    wrong += [("without its headers", use, error) for use, error in errors().items() if error]
    for name, (response, phrase) in FAILURES.items():
        # A stream that takes the response for an interruption comes to an end, and so has no error.
        left = iter([response] * 20)
        proxy.answers = lambda _, __, left=left: next(left, None)
        for use, error in errors().items():
            is_clear = error and error.startswith("crane: ") and phrase in error and error.isprintable()
            wrong += [] if is_clear and PASSWORD not in str(error) else [(name, use, error)]
    assert not wrong, "\n".join(map(repr, wrong))


def test_worker_repeats_after_each_failure_and_takes_each_success(gateway: Gateway):
    gateway.start("worker")
    proxy, seen, paid = gateway.proxy, Counter[str](), list[str]()
    eventually(lambda: "serving" in gateway.log.read_text(), gateway.log.read_text)

    def run_everything(name: str) -> None:
        run = gateway.client.submit(workflow="everything", input={"text": "x" * 600_000})
        run = gateway.client.wait(run, timeout=120)
        assert run.result == [[0, 1, 2], True, "small", "yes", "went"], (name, run.error)
        paid.extend("012")
        assert re.findall(r"paid (\d)", gateway.log.read_text()) == paid, name

    for name, (response, _) in FAILURES.items():

        def answer(route: str, body: bytes, name: str = name, response: bytes = response) -> bytes | None:
            kind = re.sub(r"\?.*|/[^/?]{20,}", "", route) + (" results" if b'"results":[{' in body else "")
            seen[kind] += 1
            # The later requests use connections that have succeeded, and so the SDK's short ways.
            hits = (1, 2, 3, 5) if name in LASTING else (1, 5)
            is_hit = seen[kind] in hits and not (name == "too large" and len(body) > 8000)
            return response if is_hit else None

        proxy.answers = answer
        seen.clear()
        run_everything(name)
        least = 3 if name in LASTING else 1
        assert ROUTES <= {kind for kind, count in seen.items() if count >= least}, (name, seen)
    proxy.answers = lambda _, __: None
    for name, proxy.rewrites in SUCCESSES.items():
        run_everything(name)
    assert len(gateway.model.requests) == len(FAILURES) + len(SUCCESSES)
