"""Which look-ups are refused, what their values mean, and look-ups in another process than their call."""

# pyright: reportUnknownLambdaType=false, reportUnknownArgumentType=false

import asyncio
import importlib
import json
import os
import pty
import shlex
import signal
import subprocess
import sys
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from datetime import date
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import kit
import pytest
from kit.programs import environment
from payouts import Office, Receipt
from pydantic import BaseModel, SecretStr, field_validator

import crane
from crane._workflow.step import step_of

pytestmark = pytest.mark.usefixtures("office")

PROGRAM = """
import os, signal, sys, crane

def find(claim: int) -> str | None:
    open("looked", "w").close()
    return "found" if "FINDS" in os.environ and open("paid").read().split() == [crane.current().reference] else None

@crane.step(reconcile=os.environ.get("HOW", find))
def pay(claim: int) -> str:
    with open("paid", "a") as file:
        print(crane.current().reference, file=file)
    signal.raise_signal(int(os.environ["SIGNAL"]))
    return "late"

@crane.workflow(lease=300)
def payout() -> str:
    return pay(7)

crane.configure(name=sys.argv[0])
crane.serve() if "CRANE_SERVER" in os.environ else print("result", payout.run())
"""


class Cents(BaseModel):
    amount: int

    @field_validator("amount")
    @classmethod
    def _from_euros(cls, amount: int) -> int:
        return 100 * amount


def send(order: Any, connection: Any = None) -> None:
    pass


def verdict(hint: Any, value: object) -> dict[str, Any]:
    def typed() -> Any:
        pass

    typed.__annotations__ = {"return": hint}
    step = step_of(crane.step(typed, reconcile=_nothing))
    assert step and step.source.look_up
    answer = json.loads(step.source.look_up.verdict(value, print))
    if "found" in answer:
        answer["found"] = step.source.returns.take(Mock(), json.dumps(answer["found"]).encode())
    return answer


@contextmanager
def hired(
    stack: ExitStack, folder: Path, url: str, name: str, variables: dict[str, str]
) -> Generator[subprocess.Popen[Any], None, None]:
    """Serves `PROGRAM` until the stack is closed. The end of the block ends its two sessions, as their leases would."""

    def sessions() -> list[str]:
        own = [one["session"] for one in kit.fetch(f"{url}/api/v1/workers").json if one["worker"] == f"{name}.py"]
        return own if len(own) == 2 else []

    worker = stack.enter_context(kit.python_worker(folder, PROGRAM, url, variables, name=name))
    listed = kit.eventually(sessions)
    yield worker.process
    for session in listed:
        kit.fetch(f"{url}/api/v1/workers/{session}", method="DELETE")


def _nothing() -> None:
    pass


@pytest.mark.interpreter
def test_only_a_fitting_value_is_a_result():
    empty: list[Any] = [None, False, [], (), {}, "", iter([])]
    unfit: list[Any] = [(int, True), (Receipt | None, True), (Receipt, [Receipt(1)]), (Receipt, "404"), (None, "no")]
    for hint in (Any, None, bool, list[int]):
        unfit += [(hint, KeyError()), (hint, crane.NoEffect)]
        for value in empty:
            assert list(verdict(hint, value)) == ["nothing"], (hint, value)
    for hint, value in unfit:
        assert list(verdict(hint, value)) == ["unclear"], (hint, value)
    for hint, value in [(int, 0), (bool, True), (Any, Receipt(1)), (date, date.max), (Cents, Cents(amount=2))]:
        assert verdict(hint, value) == {"found": value}
    assert verdict(None, True) == {"found": None}


@pytest.mark.parametrize(
    ("settings", "advice"),
    [
        ({"reconcile": "look"}, 'or "ask"'),
        ({"reconcile": "ask", "idempotent": True}, "remove idempotent=True"),
        ({"reconcile": "ask", "pure": True}, "remove pure=True"),
        ({"reconcile": lambda claim: None}, 'needs "claim".* connection, order'),
        ({"reconcile": lambda *all: None}, "by name"),
        ({"reconcile": lambda connection: None, "ignore": ["connection"]}, '"connection", which is not recorded'),
        ({"reconcile": lambda order: None, "ignore": ["order.id"]}, '"order.id", which is not recorded'),
    ],
)
def test_refuses_definition(settings: dict[str, Any], advice: str):
    for define in [crane.step] if "ignore" in settings else [crane.step, crane.Worker().tool]:
        with pytest.raises((TypeError, ValueError), match=advice):
            define(send, **settings)


def test_refuses_what_another_worker_would_not_have(office: Office):
    with pytest.raises(TypeError, match=r"payouts\.py.* with different look-ups"):
        crane.step(send, name="pay", reconcile=_nothing)
    with pytest.raises(TypeError, match="give it to the step"):
        office.payers["step"].options(reconcile=_nothing)
    with pytest.raises(TypeError, match='unknown option "reconcile"'):
        office.payers["tool"].options(reconcile="ask")
    with pytest.raises(TypeError, match="defined while a workflow runs"):
        office.start(lambda: crane.step(send, reconcile=_nothing)(1)).result()
    step = crane.step(send, reconcile=lambda order: None)
    for argument in (lambda: Receipt(1), lambda: SecretStr("x"), lambda: 2**70, crane.current):
        with pytest.raises(TypeError, match=r'the look-up of step "send" .*"order"'):
            office.start(lambda argument=argument: step(argument())).result()
    assert office.start(lambda: step({"id": 1}, Receipt(1))).result() is None


def test_module_that_is_executed_again_replaces_its_look_up(
    office: Office, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    source = "import crane\n@crane.step(reconcile=lambda: %d)\ndef edited() -> int:\n    raise KeyError\n"
    monkeypatch.setattr(sys, "path", [str(tmp_path), *sys.path])
    (tmp_path / f"{tmp_path.name}.py").write_text(source % 1)
    earlier = (module := importlib.import_module(tmp_path.name)).edited
    (tmp_path / f"{tmp_path.name}.py").write_text(source % 22)
    importlib.reload(module)
    assert office.start(earlier).result() == 22


def test_worker_has_a_second_session_only_for_look_ups(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("crane._workflow.look_ups.of_steps", {})
    worker, steps = crane.Worker(), list[Any]()
    flow = worker.workflow(lambda: [one(1) for one in steps], name="flow")
    with crane.testing.server(worker) as server:
        assert flow.run() == [] and len(kit.fetch(f"{server.url}/api/v1/workers").json) == 1
        steps.append(crane.step(send, reconcile=lambda: True))
        server.lose_answer(steps[0])
        assert flow.run() == [None]


@pytest.mark.interpreter
def test_replays_agree_with_an_approved_call_that_was_looked_up():
    worker, paid = crane.Worker(), list[str]()

    def find(day: date) -> Receipt | None:
        return Receipt(day.day) if crane.current().reference in paid else None

    @crane.step(reconcile=find, approve=crane.Approve(when=lambda cents: cents > 5, timeout="3d"))
    def transfer(cents: int, day: date = date.max) -> Receipt:
        paid.append(crane.current().reference)
        return Receipt(0)

    @worker.workflow
    def claims() -> list[int]:
        receipts = [transfer(cents).id for cents in (9, 1, 1)]
        with suppress(crane.Expired):
            transfer(9)
        return [*receipts, transfer(1).id]

    with crane.testing.server(worker, replay=True) as server:
        server.lose_answer(transfer, times=2)
        server.approve(run := claims.start())
        server.question(run)
        server.skip(run)
        assert (run.result(), len(paid), len(set(paid))) == ([31, 31, 0, 0], 4, 4)


def test_current_describes_a_tool_and_makes_no_calls():
    async def look() -> str:
        with pytest.raises(RuntimeError, match=r"current\(\).sleep is used outside of a workflow"):
            await crane.current().sleep(1)
        assert (crane.current().step, crane.current().approval) == ("test", None)
        return crane.current().reference

    tool = crane.Worker().tool(look)
    assert asyncio.run(crane.testing.call(tool, context := crane.Context())) == context.reference
    with pytest.raises(crane.Error, match="upgrade all nodes"):
        asyncio.run(crane.testing.call(tool, crane.Context(facts={})))
    with pytest.raises(RuntimeError, match="outside of a workflow"):
        crane.current()


@pytest.mark.server_rule
@pytest.mark.parametrize("fate", [signal.SIGKILL, signal.SIGSTOP])
def test_another_worker_continues_after_the_payment(tmp_path: Path, fate: int):
    with crane.testing.server() as server, server.client() as client, ExitStack() as stack:
        with hired(stack, tmp_path, server.url, "first", {"SIGNAL": f"{fate:d}"}) as first:
            run = client.submit(workflow="payout")
            os.waitid(os.P_PID, first.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
        variables = {"FINDS": "1"} if fate == signal.SIGKILL else {}
        with hired(stack, tmp_path, server.url, "second", variables):
            if fate == signal.SIGSTOP:
                server.outcome(run)
                first.send_signal(signal.SIGCONT)
            assert client.wait(run).result == ("found" if variables else "late")
    assert len((tmp_path / "paid").read_text().split()) == 1


@pytest.mark.long
@pytest.mark.server_rule
def test_asks_without_a_worker_and_no_replay_looks(tmp_path: Path):
    looked, finder = tmp_path / "looked", {"FINDS": "1", "PYTHONPATH": str(Path(crane.__file__).parents[1])}

    def replay(*options: str) -> dict[str, Any]:
        work = shlex.join([sys.executable, "first.py"])
        command = [kit.program(), "eval", "run", "--json", "--server", server.url, "--work", work, *options]
        return json.loads(subprocess.check_output(command, cwd=tmp_path, env=environment(finder)))["cases"][0]

    with crane.testing.server() as server, server.client() as client, ExitStack() as stack:
        with hired(stack, tmp_path, server.url, "first", {"SIGNAL": f"{signal.SIGKILL:d}"}) as first:
            run = client.submit(workflow="payout")
            first.wait()
        wait = server.outcome(run)
        assert (replay("--open")["verdict"], server.outcome(run), looked.exists()) == ("continues", wait, False)
        with hired(stack, tmp_path, server.url, "second", finder):
            client.try_now(run, wait.step)
            assert client.wait(run).result == "found"
        looked.unlink()
        assert client.get(replay("--run", run.run_id)["replay"]).result == "found"
    assert (looked.exists(), len((tmp_path / "paid").read_text().split())) == (False, 1)


@pytest.mark.older
@pytest.mark.parametrize("option", [{"reconcile": "ask"}, {"approve": crane.Approve()}], ids=min)
def test_earlier_node_drops_no_option(monkeypatch: pytest.MonkeyPatch, option: dict[str, Any]):
    monkeypatch.setenv("CRANE_BIN", os.environ["CRANE_168B84C5_BIN"])
    worker, body = crane.Worker(), Mock()
    flow = worker.workflow(lambda: crane.step(lambda: body(), **option)(), name="flow")
    with crane.testing.server(worker):
        with pytest.raises(crane.CallFailed, match="too old"):
            flow.run()
        with pytest.raises(crane.ApiError, match="too old"):
            flow.options(on_behalf_of="ada").start()
    worker.tool(send, **option)
    with pytest.raises(crane.ApiError, match="too old"), crane.testing.server(worker):
        pass
    body.assert_not_called()


@pytest.mark.server_rule
def test_script_asks_on_its_terminal(tmp_path: Path):
    (tmp_path / "script.py").write_text(PROGRAM)
    variables = {"CRANE_BIN": kit.program(), "HOW": "ask", "PYTHONPATH": str(Path(crane.__file__).parents[1])}
    ours, theirs = pty.openpty()

    def read_until(text: str) -> str:
        seen = ""
        while text not in seen:
            seen += os.read(ours, 4096).decode(errors="replace")
        return seen

    with ExitStack() as stack:
        stack.callback(os.close, ours)
        streams: Any = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
        script = subprocess.Popen([sys.executable, "script.py"], cwd=tmp_path, env=environment(variables), **streams)
        stack.enter_context(script)
        stack.callback(script.kill)
        os.close(theirs)
        shown = read_until("or look: ")
        for part in ('{"claim": 7}', (tmp_path / "paid").read_text().strip(), "KeyError", "--assume JSON"):
            assert part in shown
        for line in (b"y\n", b"assume\n", b"repeat\n"):
            os.write(ours, line)
            read_until("or look: ")
        os.write(ours, b'assume "checked"\n')
        read_until("result checked")
        assert (script.wait(), len((tmp_path / "paid").read_text().split())) == (0, 2)
