"""No run gets the marker of another tenant.

Each way lets `reader` try to get a marker of the tenant `a`, and returns all that it has seen. It must find the marker
if it is `a` itself, and on a node without [tenants]: these are the negative controls.
"""

import json
import re
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from kit import eventually
from tenant_client import TENANTS, Client, node, step

Way = Callable[[Client, str | None, str], Any]
HTTP = 'tools.http = { allow = ["127.0.0.1"], breaker = { failures_in_a_row = 1, open_for = "1m" } }\n'


@pytest.fixture(scope="module")
def separated(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    with node(tmp_path_factory.mktemp("separated"), TENANTS + HTTP) as client:
        yield client


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    with node(tmp_path_factory.mktemp("shared"), HTTP) as client:
        yield client


def turn(crane: Client, tenant: str | None, prompt: str, after: Any = None) -> Any:
    earlier = {"continue": {"run": after["run_id"], "step": "a"}} if after else {}
    return crane.finish(tenant, step("agent", prompt=prompt, tools=["echo"], **earlier))


def by_continue(crane: Client, reader: str | None, marker: str) -> Any:
    return turn(crane, reader, "go on", turn(crane, "a", marker))


def by_continuing_a_refused_turn(crane: Client, reader: str | None, marker: str) -> Any:
    return turn(crane, reader, "once more", by_continue(crane, reader, marker))


def by_the_messages_of_a_refused_turn(crane: Client, reader: str | None, marker: str) -> Any:
    return crane.get(f"/runs/{by_continue(crane, reader, marker)['run_id']}/steps/a/messages").json()


def by_fork(crane: Client, reader: str | None, marker: str) -> Any:
    source = crane.finish("a", step("echo", text=marker))["run_id"]
    return crane.post(f"/runs/{source}/fork?wait=30s", json={"labels": {"customer": reader or ""}}).json()


def by_key(crane: Client, reader: str | None, marker: str) -> Any:
    key = uuid.uuid4().hex
    crane.start("a", step("echo", text=marker), key)
    response = crane.send_run(reader, step("echo"), key).json()
    return crane.run(response.get("run_id") or response["details"]["run_id"])


def by_todos(crane: Client, reader: str | None, marker: str) -> Any:
    added = crane.finish("a", step("todo_store", action="add", text=marker))
    [todo] = re.findall(r"[0-9a-f-]{36}", json.dumps(added["result"]))[:1]
    return [
        crane.finish(reader, step("todo_store", **ask))
        for ask in ({"action": "list"}, {"action": "get", "todo_id": todo})
    ]


def upload(crane: Client, marker: str) -> Any:
    return crane.post("/files", params={"name": "note.txt", **within(crane, "a")}, content=marker).json()


def task_of(crane: Client, tenant: str | None, **given: Any) -> Any:
    tool = f"t{uuid.uuid4().hex}"
    assert crane.put(f"/tools/{tool}", json={"description": "works"}).is_success
    crane.start(tenant, step(tool, **given))
    return eventually(lambda: crane.post("/work", json={"tools": [tool], "wait": "5s"}).json()["tasks"])[0]


def by_a_file_for_a_model(crane: Client, reader: str | None, marker: str) -> Any:
    return crane.finish(reader, step("llm", prompt="read it", files=[upload(crane, marker)]))


def by_a_file_that_a_worker_has_made(crane: Client, reader: str | None, marker: str) -> Any:
    file = crane.post("/files", params={"task": task_of(crane, "a")["task"]}, content=marker).json()
    task = task_of(crane, reader, file=file)["task"]
    return crane.get(f"/files/{file['$file']['id']}", params={"task": task}).text


def by_a_file_behind_a_link(crane: Client, reader: str | None, marker: str) -> Any:
    file, tool = upload(crane, marker), f"t{uuid.uuid4().hex}"
    crane.put(f"/tools/{tool}", json={"description": "sends a link"})
    steps = [
        {"id": "q", "wait": {"approval": "Is it right? ${input.file}"}},
        {"id": "mail", "tool": tool, "input": {"link": "${signals.q.url}"}},
    ]
    crane.start(reader, {"steps": steps}, input={"file": file})
    [task] = eventually(lambda: crane.post("/work", json={"tools": [tool], "wait": "5s"}).json()["tasks"])
    return crane.get(task["input"]["link"], params={"file": file["$file"]["id"]}).text


def thread_with(crane: Client, marker: str) -> str:
    """The name of a new workflow whose thread with the key `k` has the marker as the state of the tenant `a`."""
    name, tenant = f"t{uuid.uuid4().hex}", within(crane, "a")
    assert crane.put(f"/tools/{name}", json={"workflow": {"thread": {"key": "k"}}}).is_success
    run = crane.put(f"/threads/{name}/state", params={"key": "k", "wait": "30s", **tenant}, json={"state": marker})
    assert run.json()["status"] == "completed"
    return name


def within(crane: Client, tenant: str | None) -> dict[str, str]:
    return {"tenant": tenant} if tenant and "tenant_label" in crane.get("/me").json() else {}


def by_a_message_for_a_thread(crane: Client, reader: str | None, marker: str) -> Any:
    name = thread_with(crane, marker)
    crane.start(reader, None, workflow=name)
    poll = {"session": name, "tools": [name], "workflow_slots": 1, "wait": "5s"}
    return eventually(lambda: crane.post("/work", json=poll).json()["tasks"])


def by_reading_a_thread(crane: Client, reader: str | None, marker: str) -> Any:
    return crane.get(f"/threads/{thread_with(crane, marker)}", params={"key": "k", **within(crane, reader)}).json()


WAYS: list[Way] = [
    by_continue,
    by_continuing_a_refused_turn,
    by_the_messages_of_a_refused_turn,
    by_fork,
    by_key,
    by_todos,
    by_a_file_for_a_model,
    by_a_file_that_a_worker_has_made,
    by_a_file_behind_a_link,
    by_a_message_for_a_thread,
    by_reading_a_thread,
]


@pytest.mark.parametrize("way", WAYS)
def test_a_marker_stays_with_its_tenant(separated: Client, shared: Client, way: Way) -> None:
    def finds(crane: Client, reader: str | None) -> bool:
        marker = f"marker-{uuid.uuid4().hex}"
        return marker in json.dumps(way(crane, reader, marker))

    assert finds(shared, "b")
    assert finds(separated, "a")
    assert not finds(separated, "b")
    assert not finds(separated, None)


def test_a_refused_call_does_not_quote_the_error_that_has_opened_the_breaker(separated: Client, shared: Client) -> None:
    def error_of_b(crane: Client) -> str:
        def call(path: str) -> Any:
            return {"id": "a", "tool": "http", "input": {"url": f"{crane.model_url}/{path}"}}

        crane.finish("a", {"steps": [{**call("marker"), "retry": {"max_attempts": 1}}]})
        return crane.finish("b", {"steps": [{**call("other"), "start_within": "1ms"}]})["error"]

    assert "marker" in error_of_b(shared)
    assert "marker" not in error_of_b(separated)


def test_a_refusal_says_why(separated: Client) -> None:
    assert "belongs to another tenant" in by_continue(separated, "b", "hello")["error"]
    assert "labels.customer: a fork cannot have another tenant" in json.dumps(by_fork(separated, "b", "hello"))
    assert "for the tenant of this run" in by_a_file_for_a_model(separated, "b", "hello")["error"]


def test_a_thread_is_listed_stopped_and_erased_within_its_tenant(separated: Client) -> None:
    name = thread_with(separated, "kept")
    runs = {tenant: separated.start(tenant, None, workflow=name) for tenant in ("a", "b")}

    def tenants(**only: str) -> list[str]:
        return sorted(
            one["tenant"] for one in separated.get("/threads", params={"name": name, **only}).json()["threads"]
        )

    assert (tenants(), tenants(tenant="b")) == (["a", "b"], ["b"])
    stop = f"/threads/{name}/stop"
    assert separated.post(stop, params={"key": "k"}).json() == {"stopped": []}
    assert separated.post(stop, params={"key": "k", "tenant": "b"}).json() == {"stopped": [runs["b"]]}
    separated.post(f"/threads/{name}/erase", params={"key": "k", "tenant": "b", "wait": "30s"})
    thread = separated.get(f"/threads/{name}", params={"key": "k", "tenant": "a"}).json()
    assert (tenants(), thread["state"], thread["running"]["run_id"]) == (["a"], "kept", runs["a"])


def holding(overflow: str, key: str) -> Any:
    return {"concurrency": {"key": key, "overflow": overflow}, "steps": [{"id": "a", "wait": {"signal": "go"}}]}


def test_a_conflict_names_only_a_holder_of_the_same_tenant(separated: Client) -> None:
    plan = holding("refuse", "desk")
    holder = separated.start("a", plan)
    assert separated.send_run("a", plan).json()["details"]["holder"] == holder
    refusal = separated.send_run("b", plan)
    assert refusal.status_code == 409
    assert holder not in refusal.text


def test_the_tenant_in_a_key_separates_it(separated: Client, shared: Client) -> None:
    plan = holding("refuse", "${run.tenant}/desk")
    statuses = [separated.send_run(tenant, plan).status_code for tenant in ("a", "b", None, "a", None)]
    assert statuses == [201, 201, 201, 409, 409]
    assert separated.finish("a", step("echo", text="${run.tenant}"))["result"] == {"text": "a"}
    assert "the node has no [tenants] label" in shared.send_run("a", plan).text


def test_a_run_cancels_only_those_of_its_tenant(separated: Client, shared: Client) -> None:
    plan = holding("cancel_running", "printer")
    holder = shared.when(shared.start("a", plan), "waiting")["run_id"]
    shared.start("b", plan)
    shared.when(holder, "cancelled")

    holder = separated.when(separated.start("a", plan), "waiting")["run_id"]
    older, newer = separated.start("b", plan), separated.start("b", plan)
    separated.when(older, "cancelled")
    assert separated.post(f"/runs/{holder}/signals/go").is_success
    assert separated.when(holder, "completed", "cancelled")["status"] == "completed"
    separated.when(newer, "waiting")


def test_a_key_counts_within_its_tenant_also_from_before_there_were_tenants(tmp_path: Path) -> None:
    plan = step("echo")
    with node(tmp_path, "") as crane:
        old = crane.start("a", plan, "order-1")
    with node(tmp_path, TENANTS) as crane:
        first, second = ([crane.start(tenant, plan, "order-1") for tenant in ("a", "b", None)] for _ in range(2))
        assert first == second
        assert (first[0], len(set(first))) == (old, 3)
        forks = [crane.post(f"/runs/{run}/fork", headers={"idempotency-key": "again"}) for run in first * 2]
        assert [fork.status_code for fork in forks] == [201, 201, 201, 200, 200, 200]


@pytest.mark.parametrize(("settings", "named"), [("", "none"), ('tenants.label = "team"\n', "team")])
def test_a_store_keeps_its_label(tmp_path: Path, settings: str, named: str) -> None:
    with node(tmp_path, TENANTS):
        pass
    with (
        pytest.raises(AssertionError, match=rf"label \W+customer\W+ and this node has \W*{named}"),
        node(tmp_path, settings),
    ):
        pass
