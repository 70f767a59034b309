"""Caps through the API and the command line of the built program. A rate of one an hour lets only its burst through."""

import subprocess
import threading
from collections.abc import Generator
from pathlib import Path
from typing import Any

import crane
import pytest
from crane.testing import Server
from kit import Model, Reply, Request, Response, Usage, eventually, fetch

TWO_ONLY = {"rate": "1/1h", "burst": 2}


def answer(request: Request) -> Reply | Response:
    """A model whose every answer costs 1,000 tokens, and a web page."""
    return Response(204) if request.method == "GET" else Reply("done", usage=Usage(900, 100))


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
    with Model(answer) as model:
        yield model.url


@pytest.fixture(scope="module")
def node(url: str) -> Generator[Server]:
    config = f"""
        tenants.label = "customer"
        tools.http.allow = ["127.0.0.1/32"]
        models.m = {{ wire = "openai", url = "{url}", model = "m" }}
    """
    with crane.testing.server(worker, config=config) as server:
        yield server


@pytest.fixture(autouse=True)
def without_caps(node: Server) -> None:
    for cap in get(node, "/caps"):
        send(node, "DELETE", f"/caps/{cap['name']}")


def send(node: Server, method: str, path: str, body: object = None) -> tuple[int, Any]:
    response = fetch(f"{node.url}/api/v1{path}", body, {"content-type": "application/json"}, method)
    return response.status, response.json


def get(node: Server, path: str) -> Any:
    return send(node, "GET", path)[1]


def put(node: Server, name: str, on: str, limits: dict[str, Any]) -> None:
    status, cap = send(node, "PUT", f"/caps/{name}", {"on": [on]} | limits)
    assert status in (200, 201), cap


def start(node: Server, request: dict[str, Any], tenant: str = "a") -> str:
    status, run = send(node, "POST", "/runs", request | {"labels": {"customer": tenant}})
    assert status == 201, run
    return f"/runs/{run['run_id']}"


def one(tool: str, **input: object) -> dict[str, Any]:
    return {"plan": {"steps": [{"id": "a", "tool": tool, "input": input}]}}


def completes(node: Server, run: str) -> None:
    assert eventually(lambda: get(node, run), holds=lambda found: found["completed_at"])["status"] == "completed"


def waits(node: Server, run: str, cap: str) -> dict[str, Any]:
    """Returns `waiting_for` of the step, once it names the cap."""

    def named(found: Any) -> list[dict[str, Any]]:
        assert not found["completed_at"], found
        steps = found["execution_log"] + get(node, f"{run}/steps")
        reasons: list[dict[str, Any]] = [step.get("waiting_for") or {} for step in steps]
        return [reason for reason in reasons if f'"{cap}"' in (reason.get("text") or "")]

    return eventually(lambda: named(get(node, run)), lambda: get(node, run))[0]


@pytest.mark.parametrize("on", ["ech*", "http:127.0.0.1", "model:m", "remote", "local"])
def test_a_call_above_the_rate_waits_and_names_its_cap_until_that_is_deleted(node: Server, url: str, on: str) -> None:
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


def test_a_tenant_at_its_own_cap_holds_up_no_other(node: Server) -> None:
    put(node, "each", "remote", TWO_ONLY | {"per": "tenant"})
    for _ in range(2):
        completes(node, start(node, one("remote")))
    waiting = start(node, one("remote"))
    waits(node, waiting, "each")
    completes(node, start(node, one("remote"), "b"))
    assert get(node, "/caps/each")["waiting_tenants"] == 1
    put(node, "each", "remote", {"rate": "100/1s", "per": "tenant"})
    completes(node, waiting)


def test_a_place_is_free_when_its_call_ends(node: Server) -> None:
    put(node, "single", "slow", {"parallel": 1})
    first = start(node, one("slow"))
    eventually(lambda: get(node, "/caps/single"), holds=lambda cap: cap["running"] == 1)
    second = start(node, one("slow"), "b")
    assert waits(node, second, "single")["kind"] == "all_busy"
    held.release(2)
    for run in (first, second):
        completes(node, run)
    eventually(lambda: get(node, "/caps/single"), holds=lambda cap: cap["running"] == 0)


def test_tokens_count_as_the_provider_reports_them(node: Server) -> None:
    put(node, "tokens", "model:*", {"tokens": "1/1d", "token_burst": 2500})
    for _ in range(3):
        completes(node, start(node, one("llm", prompt="hello")))
    assert "tokens" in waits(node, start(node, one("llm", prompt="hello")), "tokens")["text"]


def test_a_run_above_the_rate_of_starts_stays_pending(node: Server) -> None:
    put(node, "starts", "runs", TWO_ONLY | {"per": "tenant"})
    for _ in range(2):
        completes(node, start(node, one("echo")))
    third = start(node, one("echo"))
    eventually(lambda: get(node, "/caps/starts"), holds=lambda cap: cap["waiting_tenants"] == 1)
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


def test_a_cap_reads_back_as_it_was_put_and_a_mistake_changes_nothing(node: Server) -> None:
    cap = {"on": ["model:m"], "per": "tenant", "parallel": 20, "rate": "500/1m", "burst": 10, "tokens": "400000/1m"}
    assert [send(node, "PUT", "/caps/smart", cap)[0] for _ in range(2)] == [201, 200]
    status, error = send(node, "PUT", "/caps/smart", cap | {"rate": "fast", "parallel": 0})
    assert (status, [found["path"] for found in error["details"]["errors"]]) == (422, ["parallel", "rate"])
    assert [send(node, "PUT", path, body)[0] for path, body in [("/caps/a%20b", cap), ("/caps/a", None)]] == [422, 422]
    [stored] = get(node, "/caps")
    assert stored == stored | cap | {"name": "smart"}
    status, error = send(node, "DELETE", "/caps/smrt")
    assert (status, error["detail"]) == (404, 'there is no cap "smrt"; did you mean "smart"?')


def test_the_command_line_puts_lists_and_deletes(node: Server) -> None:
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
