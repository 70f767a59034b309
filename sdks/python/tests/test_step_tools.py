"""Which steps can be undos and tools of agents, and who serves them. sdks/tests/twins shows that their options hold."""

import asyncio
import json
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import kit
import pytest
from payouts import Declined, Office, Receipt

import crane
from crane._engine.scope import current
from crane._worker.served_steps import ServedSteps

ROLES = ["undo", "tool"]


@crane.step
def hold_seat(claim: int, cents: int) -> str:
    return "seat 1"


def give_back(claim: int, cents: int, output: str | None = None) -> Receipt:
    return Receipt(claim)


async def hang(claim: int, cents: int) -> None:
    await asyncio.Event().wait()


def unbook(db: sqlite3.Connection, output: str) -> Receipt:
    return Receipt(db.execute("INSERT INTO returned VALUES (?)", [output]).rowcount)


def top(name: str, **settings: Any) -> Any:
    return crane.step(give_back, name=name, **settings)


def use(office: Office, role: str, step: Any) -> crane.sync.RunHandle[Any]:
    def program() -> object:
        if role == "tool":
            return crane.sync.current().agent("a", prompt="5", tools=[step])
        hold_seat.options(undo=step)(7, 5)
        raise Declined("no")

    return office.start(program)


def stub(office: Office, step: Any) -> Mock:
    office.server.stub(step, body := Mock(return_value=Receipt(3)))
    return body


def test_edit_of_retry_holds_no_agent(office: Office):
    step, attempts = top("edited_back"), iter([None, 2])

    def program() -> object:
        retry = next(attempts)
        answer = crane.sync.current().agent("a", prompt="5", tools=[step.options(retry=retry)])
        if not retry:
            raise Declined("no")
        return answer

    body = stub(office, step)
    office.client.retry(office.client.wait(run := office.start(program)))
    assert json.loads(run.result(timeout=kit.PATIENCE)) == {"id": 3}
    body.assert_called_once()


def nested() -> Any:
    @crane.step
    def inner(claim: int) -> None:
        pass

    return inner


REFUSED: dict[str, Callable[[], list[Any]]] = {
    "define it at the top of a module": lambda: [nested()],
    "its Approve has a function": lambda: [top("lambda_back", approve=crane.Approve(when=lambda cents: cents > 1))],
    "`ignore` works only": lambda: [top("ignoring_back", ignore=["cents"])],
    "`undo` works only": lambda: [top("undone_back", undo=hold_seat)],
    "`idempotent` in options": lambda: [hold_seat.options(idempotent=False)],
    r"the step at .*test_step_tools.py:\d+ has the same name": lambda: [top("twin"), crane.step(hang, name="twin")],
    "a tool of this worker has the same name": lambda: [top("wire")],
    "a built-in tool has the same name": lambda: [top("echo")],
}


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("problem", REFUSED)
def test_refuses_before_any_call(office: Office, role: str, problem: str):
    steps = REFUSED[problem]()
    body = stub(office, hold_seat)
    # Other tests may have a step that is named like the built-in tool.
    with pytest.raises(TypeError, match=problem.replace("a built-in tool", "(a built-in tool|the step at .*)")):
        use(office, role, steps[0]).result()
    body.assert_not_called()


@pytest.mark.parametrize("callee", ["step", "workflow", "child"])
def test_transaction_undoes_a_call_again_after_a_retry(office: Office, tmp_path: Path, callee: str):
    step = crane.transaction(lambda: sqlite3.connect(tmp_path / "app.db"), name=f"unbook_{callee}")(unbook)
    inner = office.add(lambda: hold_seat(7, 5))

    def program() -> None:
        if callee == "step":
            hold_seat.options(undo=step)(7, 5)
        else:
            office.blocking.options(undo=step, child=callee == "child")(inner)
        raise Declined("no")

    with closing(sqlite3.connect(tmp_path / "app.db")) as db:
        db.execute("CREATE TABLE returned (seat text)")
        office.client.retry(office.client.wait(run := office.start(program)))
        counts = office.client.wait(run).undo
        assert counts and not counts.failed
        assert db.execute("SELECT seat FROM returned").fetchall() == [("seat 1",)] * 2


def test_refuses_a_transaction_for_an_agent(office: Office):
    with pytest.raises(TypeError, match=r"call give_back\(...\) from the workflow"):
        use(office, "tool", crane.transaction(lambda: None)(give_back)).result()


@pytest.mark.parametrize("may_list", [True, False])
def test_finds_declared_steps_with_one_request_or_else_by_name(may_list: bool):
    steps = {name: top(name) for name in (f"listed_{may_list}_{number}" for number in range(20))}
    stored = {"name": min(steps), "schema": "1", "output_schema": {"$comment": "step of workflow trip"}}
    read: list[str] = []

    def request(method: str, target: str, *_: object) -> bytes:
        read.extend([target] if method == "GET" else [])
        if target == "/tools" and may_list:
            return json.dumps([{"name": "echo"}, stored]).encode()
        if target.partition("?")[0] != f"/tools/{min(steps)}":
            raise crane.ApiError(403 if target == "/tools" else 404, b"{}")
        return json.dumps(stored).encode()

    async def run(function: Callable[[], object]) -> object:
        return function()

    own = {"trip": crane.Worker().tool(give_back, name="trip")}
    served = ServedSteps(own, Mock(request=request), True, add := Mock())
    for _ in range(2):
        asyncio.run(served.look(Mock(run=run)))
    assert [call.args[0].name for call in add.call_args_list] == [min(steps)]
    assert read == ["/tools"] * 2 if may_list else read.count("/tools") == 1


def test_leaves_the_tool_of_another_program_alone(office: Office):
    other = crane.Worker(office.server.url)
    other.tool(give_back, name="theirs")
    step = top("theirs")

    async def main() -> None:
        async with other.running():
            plan = [other.tools["theirs"].step("a", claim=1, cents=1)]
            await asyncio.to_thread(lambda: office.client.wait(office.client.submit(plan)))
            await asyncio.to_thread(lambda: use(office, "undo", step).result())

    with pytest.raises(TypeError, match="another worker serves"):
        asyncio.run(main())


def test_outage_at_the_first_use_fails_no_run(office: Office, monkeypatch: pytest.MonkeyPatch):
    request = vars(ServedSteps)["_request"]

    def fail_once(*args: Any) -> object:
        if not current.get():
            return request(*args)
        monkeypatch.undo()
        raise crane.Unreachable("the node", ConnectionResetError())

    monkeypatch.setattr(ServedSteps, "_request", fail_once)
    assert json.loads(use(office, "tool", top("patient_back")).result()) == {"id": 7}
    assert vars(ServedSteps)["_request"] is request


PROGRAM = """
import sys, crane

@crane.step(approve=True)
def release(claim: int, cents: int) -> None:
    with open("released", "a") as file:
        file.write(sys.argv[1])

@crane.step(undo=release)
def take(claim: int, cents: int) -> None: ...

@crane.workflow(lease=3)
def trip(ctx, role: str):
    if role == "tool":
        return ctx.agent("a", prompt="5", tools=[release])
    take(7, 5)
    ctx.approve("Go on?")

crane.configure(version=sys.argv[1])
if role := sys.argv[2:]:
    print(trip.start(*role).run_id, flush=True)
crane.serve()
"""


@contextmanager
def serving(folder: Path, *arguments: str) -> Generator["subprocess.Popen[str]", None, None]:
    (folder / "app.py").write_text(PROGRAM)
    command = [sys.executable, "app.py", *arguments]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.short_with(role=["undo"])
def test_new_code_in_a_new_process_makes_the_call_after_a_kill(office: Office, role: str, tmp_path: Path):
    with serving(tmp_path, f"old-{role}", role) as old:
        assert old.stdout
        office.server.question(run := old.stdout.readline().strip())
        work = f"{sys.executable} app.py rehearsed"
        rehearsal = [crane.testing.binary(), "eval", "run", "--open", "--run", run, "--work", work]
        report = subprocess.run(rehearsal, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert "passed: 1 of 1" in report.stdout, report.stdout + report.stderr
        if role == "undo":
            office.server.reject(run)
            assert "release" in (office.server.question(run).text or "")
    office.server.approve(run)
    with serving(tmp_path, "new") as new:
        assert office.client.wait(run).status == ("failed" if role == "undo" else "completed")
        new.terminate()
        new.wait()
    assert (tmp_path / "released").read_text() == "new"
