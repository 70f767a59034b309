"""The tasks of the lost time count for nothing, and no call is repeated beside one that still runs."""

from functools import partial

import pytest
from kit import eventually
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
