"""Who gets the look-up of a call in doubt, and when there is none."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit import eventually, python_worker
from payments import BROKEN, CLAIM, Bank

WORKFLOW = """
import pathlib
import crane

def note(what: str) -> None:
    with pathlib.Path(__file__).with_name("requests").open("a") as file:
        print(what, file=file)

def find_refund() -> None:
    note("look")

@crane.step(reconcile=find_refund)
def refund() -> str:
    note("pay")
    raise KeyError("ref")

@crane.workflow
def complaint() -> str:
    return refund()

crane.serve()
"""


@pytest.fixture
def bank(node):
    return Bank(node, reconcile="look_up")


def hurry(node, run):
    """Skips the pauses between the looks, and returns the question."""

    def skip():
        node.ask("POST", f"/runs/{run}/skip-timer")
        return [wait for wait in node.api("GET", "/waits?kind=outcome") if wait["run_id"] == run]

    return eventually(skip)[0]


def test_only_a_worker_that_announces_it_gets_it(node, bank):
    run, task = bank.start(), bank.end(error=BROKEN)
    assert bank.poll(bank.name) == []
    assert node.ask("POST", "/runs", {"plan": {"steps": [{**bank.step, "tool": bank.look_up}]}}).status == 422
    for method, path in [("PUT", f"/tools/{bank.look_up}"), ("POST", f"/tools/{bank.look_up}/call")]:
        assert 400 <= node.ask(method, path, {}).status < 500
    look = bank.end(bank.take(bank.look_up), output={"found": "receipt"})
    assert (look["input"], look["call"]) == ({"input": CLAIM}, task["call"])
    assert node.until(run, "completed")["result"] == "receipt"


@pytest.mark.long
def test_without_such_a_worker_a_person_is_asked(node, bank):
    run = bank.start()
    bank.end(error=BROKEN)
    assert "worker" in hurry(node, run)["outcome"]["problem"]
    assert node.api("GET", f"/runs/{run}/steps/pay")["in_doubt"]["looks"] == 5
    assert bank.poll(bank.name) == []


def test_a_repeat_without_such_a_worker_goes_on_and_says_so(node, bank):
    run = bank.start()
    bank.end(error=BROKEN)
    said = node.crane("runs", "answer", run, "--repeat").stdout
    assert "was ordered again; last look-up: the look-up has failed" in said
    assert bank.take()["attempt"] == 2


def test_a_repeat_says_that_its_look_up_has_found_the_call(node, bank):
    run = bank.start()
    bank.end(error=BROKEN)
    with ThreadPoolExecutor() as pool:
        command = pool.submit(node.crane, "runs", "answer", run, "--repeat")
        while not command.done():
            for look in bank.poll(bank.look_up, "200ms"):
                is_ordered = node.api("GET", f"/runs/{run}/steps/pay")["in_doubt"].get("answered")
                bank.end(look, output={"found": "receipt"} if is_ordered else {"nothing": "not listed"})
    assert "was not repeated, since it was reconciled" in command.result().stdout
    assert node.until(run, "completed")["result"] == "receipt"


@pytest.mark.parametrize("output", [None, True, "paid", {}, {"found": 1, "no_effect": "both"}, {"failed": 1}])
def test_an_output_that_is_no_verdict_settles_nothing(node, bank, output):
    run = bank.start()
    bank.end(error=BROKEN)
    bank.end(bank.take(bank.look_up), output=output)
    assert node.api("GET", f"/runs/{run}/steps/pay")["in_doubt"]["problem"]


def test_a_call_keeps_reconcile_when_its_tool_loses_it(node, bank):
    run, task = bank.start(), bank.take()
    node.api("PUT", f"/tools/{bank.name}", {"reconcile": False, "idempotent": True})
    bank.end(task, error=BROKEN)
    bank.end(bank.take(bank.look_up), output={"found": "receipt"})
    assert node.until(run, "completed")["result"] == "receipt"


@pytest.mark.parametrize("delivery", [{}, {"delivery": "at_least_once"}])
def test_a_call_gets_reconcile_while_it_waits_for_a_worker(node, delivery):
    bank = Bank(node, idempotent=True)
    run = bank.start({**bank.step, **delivery})
    node.until(run, "waiting")
    node.api("PUT", f"/tools/{bank.name}", {"reconcile": "look_up", "timeout": "5m", "lease": "5m"})
    bank.end(error=BROKEN)
    bank.end(bank.take(bank.look_up), output={"found": "receipt"})
    assert node.until(run, "completed")["result"] == "receipt"


def test_a_run_in_doubt_can_be_cancelled_and_erased(node, bank):
    run = bank.start()
    bank.end(error=BROKEN)
    look = bank.take(bank.look_up)
    node.crane("runs", "cancel", run)
    assert node.until(run, "cancelled")["unknown_outcomes"] == ["pay"]
    node.until(node.api("POST", f"/runs/{run}/erase")["run_id"], "completed")
    bank.end(look, output={"no_effect": "cancelled"})
    assert node.ask("GET", f"/runs/{run}").status == 404
    assert bank.poll(bank.name) == bank.poll(bank.look_up) == []


def test_rehearsals_and_evaluations_make_none(node, tmp_path):
    def evaluate(*options):
        work = f"python {tmp_path}/worker.py"
        return json.loads(
            node.crane("eval", "run", "--of-plan", "complaint", "--work", work, "--json", *options).stdout
        )

    with python_worker(tmp_path, WORKFLOW, node.url, node.variables):
        eventually(lambda: node.ask("GET", "/tools/complaint").status == 200)
        run = node.api("POST", "/runs", {"workflow": "complaint"})["run_id"]
        step = hurry(node, run)["step"]
        requests = (tmp_path / "requests").read_text()
        assert requests.startswith("pay\nlook\n")
        assert [case["verdict"] for case in evaluate("--open")["cases"]] == ["continues"]
        node.api("POST", f"/runs/{run}/steps/{step}/answer", {"outcome": "assume", "output": "receipt"})
        node.until(run, "completed")
        assert [case["outcome"] for case in evaluate()["cases"]] == ["same"]
        assert (tmp_path / "requests").read_text() == requests
