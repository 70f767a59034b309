"""The tasks of the lost time count for nothing, and no call is repeated beside one that still runs."""

from functools import partial
from typing import Any

import pytest
from kit import Node, eventually
from teller import SDKS, open_teller
from tiers import longer


def poll(node, session, tool="pay", **more):
    return node.api("POST", "/work", {"session": session, "tools": [tool], "slots": 1, "wait": "100ms", **more})


def take(node, session, tool="pay", **more):
    return eventually(lambda: poll(node, session, tool, **more)["tasks"])[0]["task"]


def test_a_task_of_the_lost_time_is_not_taken_for_its_namesake():
    with open_teller() as teller:
        node = teller.node
        node.api("PUT", "/tools/pay", {"idempotent": False, "timeout": "5m", "lease": "5m"})
        node.api("PUT", "/tools/read", {"timeout": "5m", "lease": "5m"})
        teller.plan("held", {"id": "pay", "tool": "pay"})
        held = take(node, "old")
        teller.plan("queued", {"id": "pay", "tool": "pay"})
        teller.plan(
            "read", {"id": "go", "wait": {"signal": "go"}}, {"id": "read", "tool": "read", "depends_on": ["go"]}
        )
        teller.back_up()
        teller.go("read")
        queued, lost = take(node, "old", holding=[held]), take(node, "reader", "read")
        teller.restore("--rewound")

        # The journal has a task with this session, which no longer names it.
        assert poll(node, "old")["tasks"] == []
        for name, task in [("held", held), ("queued", queued)]:
            teller.wait(name)
            assert not node.api("POST", f"/work/{task}/late", {"output": "of another call"})["kept"]
            teller.wait(name)

        teller.go("read")
        new = take(node, "reader", "read", holding=[lost])
        assert new != lost
        assert new.rpartition(".")[0] == lost.rpartition(".")[0]
        stops = poll(node, "reader", "read", holding=[lost, new])["stop"]
        assert [stop["task"] for stop in stops] == [lost]
        for task, output in [(lost, "lost"), (new, "new")]:
            node.api("POST", "/work", {"results": [{"task": task, "output": output}]})
        assert teller.ended("read")["result"] == "new"


@pytest.mark.parametrize("extent", ["certain", *longer("possible")])
def test_no_call_is_repeated_while_its_body_of_the_lost_time_goes_on(extent):
    with open_teller() as teller:
        workers, bank = [teller.hire(sdk) for sdk in SDKS], teller.bank
        ways = [
            (sdk, way)
            for sdk in SDKS
            for way in ["found_step", "found_tool", *["step", "tool"] * (extent == "certain")]
        ]
        running, later = ([teller.order(*way, f"-{when}-slow") for way in ways] for when in ["running", "later"])
        idle = teller.order("python", "found_tool")

        def begin(names):
            for name in names:
                teller.go(name)
            eventually(lambda: bank.asked, holds=lambda asked: all(asked[name] for name in names))

        begin(running)
        teller.back_up()
        begin(later)
        teller.restore(*["--rewound"] * (extent == "certain"))
        for sdk in SDKS:
            teller.meet(sdk)
        for name in [*later, idle]:
            teller.go(name)
        # From here on, only the workers' word holds a call back.
        teller.reconciled(idle)
        asking = [name for name in running + later if "found" not in name]
        finding = [name for name in running + later if "found" in name]
        assert [name for name in asking if "running" not in teller.answer(name, "repeat")] == []
        for name in finding:
            eventually(
                partial(teller.look_again, name),
                holds=lambda doubt: doubt and doubt["looks"] >= 4,
                explain=partial(teller.outline, name),
            )
        assert set(bank.asked.values()) == {1}

        bank.is_open.set()
        eventually(lambda: bank.paid == bank.asked)
        for name in asking:
            assert not teller.answer(name, "assume", output=name)
        for name in running + later:
            assert (teller.reconciled(name)["result"], bank.asked[name]) == (name, 1)
        for worker in workers:
            worker.check_alive()


def test_after_a_possible_rewind_only_the_calls_that_the_store_knows_take_results():
    with open_teller() as teller:
        node = teller.node
        node.api("PUT", "/tools/pay", {"reconcile": "ask", "timeout": "5m", "lease": "5m"})
        node.api("PUT", "/tools/mail", {"idempotent": False, "timeout": "5m", "lease": "5m"})
        tasks = {}
        for tool in ["pay", "mail"]:
            teller.plan(tool, {"id": tool, "tool": tool})
            tasks[tool] = take(node, tool, tool)
        teller.plan("lost", {"id": "go", "wait": {"signal": "go"}}, {"id": "pay", "tool": "pay", "depends_on": ["go"]})
        teller.back_up()
        teller.go("lost")
        lost = take(node, "lost")
        teller.restore()
        teller.go("lost")
        teller.wait("lost")
        assert not node.api("POST", f"/work/{lost}/late", {"output": "of another call"})["kept"]
        for tool, task in tasks.items():
            node.api("POST", "/work", {"results": [{"task": task, "output": "done"}]})
            assert teller.ended(tool)["result"] == "done"


class Function:
    """A worker of its own for one attempt of the workflow with its name."""

    def __init__(self, node: Node, name: str, *holding: str) -> None:
        self.node, self.name, self.count, self.after = node, name, 0, 0
        self.task = take(node, name, name, workflow_slots=1, holding=holding)

    def say(self, **parts: object) -> Any:
        self.count += 1
        request = {
            "session": self.name,
            "entries": [{"task": self.task, "n": self.count, "after": self.after, **parts}],
        }
        answer = eventually(
            lambda: self.node.api("POST", "/work/calls", request)["entries"][0],
            holds=lambda it: it["status"] != "later",
        )
        self.after = answer.get("after", self.after)
        return answer

    def call(self, name: str, **options: object) -> None:
        assert self.say(calls=[{"id": name, "step": name, "input": {}, "options": options}])["start"]

    def stops(self, *others: str) -> list[str]:
        answer = poll(self.node, self.name, self.name, workflow_slots=0, holding=[self.task, *others])
        return [stop["task"] for stop in answer["stop"]]


@pytest.fixture(scope="module")
def survivors():
    """Functions that have lived through a possible rewind."""
    with open_teller() as teller:
        node, functions = teller.node, dict[str, Function]()
        for name in ["namesake", "whole", "ahead", "doubted"]:
            node.api("PUT", f"/tools/{name}", {"workflow": {}, "lease": "5m"})
            teller.runs[name] = node.api("POST", "/runs", {"workflow": name})["run_id"]
            functions[name] = Function(node, name)
        functions["namesake"].say(calls=[{"id": "go", "wait": {"signal": "go"}}], suspend=True)
        functions["whole"].call("pay")
        functions["ahead"].call("read", idempotent=True)
        functions["doubted"].call("pay", reconcile="ask")
        teller.back_up()
        teller.go("namesake")
        functions["namesake"] = Function(node, "namesake")
        functions["ahead"].say(results=[{"id": "read", "attempt": 1, "output": "lost"}])
        teller.restore()
        yield teller, functions


def test_a_function_of_the_lost_time_does_not_stand_in_for_its_namesake(survivors):
    teller, lost = survivors[0], survivors[1]["namesake"]
    teller.go("namesake")
    new = Function(teller.node, "namesake", lost.task)
    assert new.task.rpartition(".")[0] == lost.task.rpartition(".")[0]
    assert lost.stops(new.task) == [lost.task]
    assert lost.say(end={"output": "lost"})["reason"] == "stale"
    new.say(end={"output": "new"})
    assert teller.ended("namesake")["result"] == "new"


def test_a_function_that_has_lost_nothing_keeps_its_result(survivors):
    teller, function = survivors[0], survivors[1]["whole"]
    assert function.say()["status"] == "ok"
    assert function.stops() == []
    function.say(results=[{"id": "pay", "attempt": 1, "output": "paid"}], end={"output": "paid"})
    assert teller.ended("whole")["result"] == "paid"


def test_a_function_that_has_read_lost_events_begins_anew_though_its_run_has_as_many_again(survivors):
    teller, function = survivors[0], survivors[1]["ahead"]
    teller.go("ahead")
    assert function.say().get("reason") == "stale"
    Function(teller.node, "ahead").call("read", idempotent=True)


def test_a_function_is_stopped_if_its_running_call_is_in_doubt_and_may_still_report_it(survivors):
    teller, function = survivors[0], survivors[1]["doubted"]
    assert eventually(function.stops) == [function.task]
    assert "running" in teller.answer("doubted", "repeat")
    function.say(results=[{"id": "pay", "attempt": 1, "output": "paid"}])
    assert [call["output"] for call in Function(teller.node, "doubted").say()["record"]] == ["paid"]
