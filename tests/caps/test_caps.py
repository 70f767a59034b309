"""Caps through the API and the command line of the built program. A rate of one an hour lets only its burst through."""

import json
import subprocess
import threading
import time
from collections.abc import Callable, Generator
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import crane
import crane.testing
import pytest

Node = crane.testing.Server
TWO_ONLY = {"rate": "1/1h", "burst": 2}


class Provider(BaseHTTPRequestHandler):
    """A model whose every answer costs 1,000 tokens, and a web page."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        choice = {"index": 0, "delta": {"content": "done"}, "finish_reason": "stop"}
        chunk = {"choices": [choice], "usage": {"prompt_tokens": 900, "completion_tokens": 100}}
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        self.wfile.write(f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n".encode())

    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()


worker = crane.Worker()
held = threading.Semaphore(0)


@worker.tool
def remote() -> int:
    return 1


@worker.tool
def slow() -> bool:
    return held.acquire(timeout=120)


@crane.step
def local() -> int:
    return 1


@worker.workflow
def flow() -> int:
    return local()


@pytest.fixture(scope="module")
def url() -> Generator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def node(url: str) -> Generator[Node]:
    config = f"""
        tenants.label = "customer"
        tools.http.allow = ["127.0.0.1/32"]
        models.m = {{ wire = "openai", url = "{url}", model = "m" }}
    """
    with crane.testing.server(worker, config=config) as server:
        yield server


@pytest.fixture(autouse=True)
def without_caps(node: Node) -> None:
    for cap in get(node, "/caps"):
        send(node, "DELETE", f"/caps/{cap['name']}")


def send(node: Node, method: str, path: str, body: object = None) -> tuple[int, Any]:
    with closing(HTTPConnection(node.url.removeprefix("http://"), timeout=90)) as connection:
        content = None if body is None else json.dumps(body)
        connection.request(method, f"/api/v1{path}", content, {"content-type": "application/json"})
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "null")


def get(node: Node, path: str) -> Any:
    return send(node, "GET", path)[1]


def put(node: Node, name: str, on: str, limits: dict[str, Any]) -> None:
    status, cap = send(node, "PUT", f"/caps/{name}", {"on": [on]} | limits)
    assert status in (200, 201), cap


def start(node: Node, request: dict[str, Any], tenant: str = "a") -> str:
    status, run = send(node, "POST", "/runs", request | {"labels": {"customer": tenant}})
    assert status == 201, run
    return f"/runs/{run['run_id']}"


def one(tool: str, **input: object) -> dict[str, Any]:
    return {"plan": {"steps": [{"id": "a", "tool": tool, "input": input}]}}


def until(node: Node, path: str, holds: Callable[[Any], object]) -> Any:
    deadline = time.monotonic() + 60
    while not holds(found := get(node, path)):
        assert time.monotonic() < deadline, found
        time.sleep(0.05)
    return found


def completes(node: Node, run: str) -> None:
    assert until(node, run, lambda found: found["completed_at"])["status"] == "completed"


def waits(node: Node, run: str, cap: str) -> dict[str, Any]:
    """Returns `waiting_for` of the step, once it names the cap."""

    def named(found: Any) -> list[dict[str, Any]]:
        assert not found["completed_at"], found
        steps = found["execution_log"] + get(node, f"{run}/steps")
        reasons: list[dict[str, Any]] = [step.get("waiting_for") or {} for step in steps]
        return [reason for reason in reasons if f'"{cap}"' in (reason.get("text") or "")]

    return named(until(node, run, named))[0]


@pytest.mark.parametrize("on", ["ech*", "http:127.0.0.1", "model:m", "remote", "local"])
def test_a_call_above_the_rate_waits_and_names_its_cap_until_that_is_deleted(node: Node, url: str, on: str) -> None:
    request = {
        "ech*": one("echo", text="hello"),
        "http:127.0.0.1": one("http", url=url),
        "model:m": one("llm", prompt="hello"),
        "remote": one("remote"),
        "local": {"workflow": "flow"},
    }[on]
    put(node, "hourly", on, TWO_ONLY)
    for tenant in "ab":
        completes(node, start(node, request, tenant))
    third = start(node, request, "c")
    assert waits(node, third, "hourly")["kind"] == "rate"
    completes(node, start(node, one("sleep", milliseconds=1), "c"))
    assert send(node, "DELETE", "/caps/hourly") == (204, None)
    completes(node, third)


def test_a_tenant_at_its_own_cap_holds_up_no_other(node: Node) -> None:
    put(node, "each", "remote", TWO_ONLY | {"per": "tenant"})
    for _ in range(2):
        completes(node, start(node, one("remote")))
    waiting = start(node, one("remote"))
    waits(node, waiting, "each")
    completes(node, start(node, one("remote"), "b"))
    assert get(node, "/caps/each")["waiting_tenants"] == 1
    put(node, "each", "remote", {"rate": "100/1s", "per": "tenant"})
    completes(node, waiting)


def test_a_place_is_free_when_its_call_ends(node: Node) -> None:
    put(node, "single", "slow", {"parallel": 1})
    first = start(node, one("slow"))
    until(node, "/caps/single", lambda cap: cap["running"] == 1)
    second = start(node, one("slow"), "b")
    assert waits(node, second, "single")["kind"] == "all_busy"
    held.release(2)
    for run in (first, second):
        completes(node, run)
    until(node, "/caps/single", lambda cap: cap["running"] == 0)


def test_tokens_count_as_the_provider_reports_them(node: Node) -> None:
    put(node, "tokens", "model:*", {"tokens": "1/1d", "token_burst": 2500})
    for _ in range(3):
        completes(node, start(node, one("llm", prompt="hello")))
    assert "tokens" in waits(node, start(node, one("llm", prompt="hello")), "tokens")["text"]


def test_a_run_above_the_rate_of_starts_stays_pending(node: Node) -> None:
    put(node, "starts", "runs", TWO_ONLY | {"per": "tenant"})
    for _ in range(2):
        completes(node, start(node, one("echo")))
    third = start(node, one("echo"))
    until(node, "/caps/starts", lambda cap: cap["waiting_tenants"] == 1)
    completes(node, start(node, one("echo"), "b"))
    assert get(node, third)["status"] == "pending"
    send(node, "DELETE", "/caps/starts")
    completes(node, third)


def test_a_cap_survives_a_crash_with_an_empty_bucket() -> None:
    with crane.testing.server() as node:
        put(node, "hourly", "echo", TWO_ONLY)
        node.kill()
        node.start()
        waits(node, start(node, one("echo")), "hourly")


def test_a_cap_reads_back_as_it_was_put_and_a_mistake_changes_nothing(node: Node) -> None:
    cap = {"on": ["model:m"], "per": "tenant", "parallel": 20, "rate": "500/1m", "burst": 10, "tokens": "400000/1m"}
    assert [send(node, "PUT", "/caps/smart", cap)[0] for _ in range(2)] == [201, 200]
    status, error = send(node, "PUT", "/caps/smart", cap | {"rate": "fast", "parallel": 0})
    assert (status, [found["path"] for found in error["details"]["errors"]]) == (422, ["parallel", "rate"])
    assert [send(node, "PUT", path, body)[0] for path, body in [("/caps/a%20b", cap), ("/caps/a", None)]] == [422, 422]
    [stored] = get(node, "/caps")
    assert stored == stored | cap | {"name": "smart"}
    status, error = send(node, "DELETE", "/caps/smrt")
    assert (status, error["detail"]) == (404, 'there is no cap "smrt"; did you mean "smart"?')


def test_the_command_line_puts_lists_and_deletes(node: Node) -> None:
    def caps(arguments: str) -> subprocess.CompletedProcess[str]:
        command = [crane.testing.binary(), "caps", *arguments.split(), "--server", node.url]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    assert caps("put crm --on crm.*,echo --per tenant --rate 5/1s --parallel 2").returncode == 0
    assert "crm crm.*, echo tenant parallel 2, rate 5/1s 0 0" in " ".join(caps("list").stdout.split())
    wrong = caps("put crm --on echo --rate 5")
    assert (wrong.returncode, "500/1m" in wrong.stderr) == (2, True)
    assert [caps("delete crm").returncode for _ in range(2)] == [0, 1]


def test_the_command_line_keeps_caps_in_a_data_directory(tmp_path: Path) -> None:
    for arguments in ("put crm --on echo --parallel 2", "list -o ids", "delete crm"):
        command = [crane.testing.binary(), "caps", *arguments.split(), "--data", str(tmp_path)]
        assert "crm" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
