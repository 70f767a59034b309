"""Workers and nodes that die, and responses that are lost."""

import signal
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from cluster import Cluster
from proxy import Proxy
from workflows.programs import GO, attempt, block, call, gather, loop, note, step, value, wait
from workflows.sites import Site, ask, until

pytestmark = pytest.mark.server_rule

ORDER = [call("charge"), gather(call("mail", how={"gate": "sent"}), call("book")), step(call("bill")), call("post")]
EFFECTS = ["bill:a", "book:a", "charge:a", "mail:a", "post:a"]
STEPS = {"charge.1", "mail.1", "book.1", "group.1", "group.1.bill.1", "post.1"}


def test_charges_once_when_worker_is_killed_after_the_charge(site: Site):
    first = site.spawn("leased", lease=3)
    case = site.start(call("charge"), block("io"), call("mail"), flow="leased")
    # The function runs ahead of this result, and has no further call to send it with.
    case.expect("charge.1", "completed")
    first.kill()
    first.wait()
    case.open("io")
    site.spawn("leased")
    assert case.result() == ["charge:a", None, "mail:a"]
    assert (case.effects(), case.notes()) == (["charge:a", "mail:a"], ["attempt"] * 2)


def test_reports_unknown_outcome_only_for_at_most_once_calls_when_worker_is_killed(site: Site):
    hangs = {"gate": "bank"}
    caught = [site.start(attempt(call(target, how=hangs), call("mail"))) for target in ("charge", "pay")]
    equal = [site.start(attempt(call(target, how=hangs), call(target, how=hangs))) for target in ("charge", "pay")]
    other = site.start(attempt(call("charge", how=hangs), call("charge", "another card")))
    uncaught = site.start(call("charge", how=hangs))
    repeatable = site.start(value("{uuid}"), call("post", "b"), call("mail", "{uuid}", how=hangs))
    for case in site.cases:
        until(lambda case=case: len(case.effects()) == (2 if case is repeatable else 1), case.describe)
    # What the function had run ahead with was durable before the next body started.
    assert repeatable.steps()["post.1"]["status"] == "completed"
    site.kill()
    for case in site.cases:
        case.open("bank")
    site.revive()

    for case in caught:
        assert case.result() == [{"caught": "OutcomeUnknown", "kind": "outcome_unknown", "then": "mail:a"}]
        assert len(case.effects()) == 2
    for case in [*equal, other]:
        case.held()
        assert len(case.effects()) == 1
    assert uncaught.end("failed")["unknown_outcomes"] == ["program.charge.1"]
    uncaught.post("retry", {"assume": {"program.charge.1": "checked"}})
    assert (uncaught.result(), uncaught.effects()) == (["checked"], ["charge:a"])
    repeatable.result()
    _, lost, repeated = repeatable.executions()
    assert (lost["key"], lost["text"]) == (repeated["key"], repeated["text"])


def test_adds_each_call_once_when_node_is_killed(site: Site):
    case = site.start(*ORDER)
    case.expect("book.1", "completed")
    site.server.kill()
    case.open("sent")
    site.server.start()
    assert case.result() == ["charge:a", ["mail:a", "book:a"], ["bill:a"], "post:a"]
    assert (sorted(case.effects()), case.steps().keys()) == (EFFECTS, STEPS)


def test_adds_each_call_once_when_responses_are_lost(site: Site):
    answered: set[tuple[str, int]] = set()

    def drop_first(entries: list[dict[str, Any]], _: list[dict[str, Any]]) -> None:
        new = {(entry["task"], entry["n"]) for entry in entries if entry.get("calls") or entry.get("end")} - answered
        answered.update(new)
        if new:
            raise ConnectionAbortedError

    with Proxy(site.server.url) as proxy:
        proxy.after_entries = drop_first
        site.spawn("lossy", proxy.url)
        case = site.start(*ORDER, flow="lossy")
        case.open("sent")
        case.result()
        site.kill("lossy")
    assert len(answered) >= 5
    assert (sorted(case.effects()), case.steps().keys()) == (EFFECTS, STEPS)


@pytest.mark.only_in("python")
def test_adds_each_call_once_when_shards_move(language: str, tmp_path: Path):
    with ExitStack() as stack:
        cluster = Cluster(stack)
        site = Site(language, tmp_path, cluster.join("a"))
        stack.callback(site.close)
        site.serve("program")
        cases = [site.start(call("post", "b"), GO, *ORDER) for _ in range(12)]
        for case in cases:
            case.signal("go")
        for case in cases:
            case.expect("book.1", "completed")
        site.server = cluster.join("b")
        until(lambda: any(case.get()["node"] == "b" for case in cases))
        # The worker learns of the new node from the response that brings its next task.
        site.start(call("post", "c")).result()
        cluster.kill("a")
        for case in cases:
            case.open("sent")
        for case in cases:
            case.result()
            assert (sorted(case.effects()), case.steps().keys()) == (
                [*EFFECTS, "post:b"],
                {*STEPS, "post.2", "signal.1"},
            )


def test_adds_nothing_when_old_attempt_sends_calls(site: Site):
    sent: list[dict[str, Any]] = []
    with Proxy(site.server.url) as proxy:
        proxy.before_entries = sent.extend
        old = site.spawn("paused", proxy.url, lease=3)
        try:
            case = site.start(call("mail"), block("io"), call("charge", "old"), flow="paused")
            case.expect("mail.1", "completed")
            old.send_signal(signal.SIGSTOP)
            session = site.sessions["paused"][-1]
            case.deploy(call("mail"), GO)
            site.spawn("paused")
            case.expect("signal.1", "waiting")

            # The worker may learn from its poll that it is too late, so the test sends such an entry as well.
            late: dict[str, Any] = {
                "task": sent[0]["task"],
                "n": 1000,
                "after": 0,
                "calls": [{"id": "x", "step": "bill", "input": {}}],
            }
            (answer,) = site.api("POST", "/work/calls", {"session": session, "entries": [late]})["entries"]
            assert (answer["status"], answer["reason"]) == ("over", "stale")
            case.open("io")
            old.send_signal(signal.SIGCONT)
            old.terminate()
            assert old.wait() == 0
        finally:
            old.kill()
            old.wait()
    case.signal("go")
    assert case.result() == ["mail:a", "go"]
    assert (case.effects(), case.steps().keys()) == (["mail:a"], {"mail.1", "signal.1"})


def test_gives_equal_calls_their_own_addresses_and_keys(site: Site):
    case = site.start(loop(2, call("charge"), call("book")), GO, flow="replayed")
    case.replay()
    case.result()
    addresses = ["charge.1", "book.1", "charge.2", "book.2"]
    assert list(case.steps()) == [*addresses, "signal.1"]
    assert [execution["key"] for execution in case.executions()] == [f"{case.id}/replayed.{a}/1" for a in addresses]


def test_holds_no_task_and_survives_restart_when_sleeping(site: Site):
    case = site.start(call("charge"), wait("sleep", "3d"), call("mail"))
    case.suspended()
    until(lambda: [item["holding"] for item in site.api("GET", "/workers") if item["worker"] == "program"] == [0])
    site.kill()
    site.restart_node()
    site.revive()
    assert case.get()["waiting_for"]["kind"] == "time"
    case.post("skip-timer")
    assert case.result() == ["charge:a", None, "mail:a"]
    assert case.effects() == ["charge:a", "mail:a"]
    assert ask(site.server.url, "POST", f"{case.path}/skip-timer")[0] == 409


def test_ends_at_most_once_step_before_suspension_when_worker_is_stopped(site: Site):
    worker = site.spawn("stopped")
    idle = site.start(call("mail"), GO, flow="stopped")
    busy = site.start(gather(call("charge", how={"gate": "bank"}), GO), note("behind"), call("mail"), flow="stopped")
    busy.reach("charge:a")
    idle.expect("signal.1", "waiting")
    worker.terminate()
    idle.suspended()
    assert worker.poll() is None
    busy.open("bank")
    assert worker.wait() == 0
    assert busy.steps()["charge.1"]["status"] == "completed"
    site.revive("stopped")
    for case, effects in ((idle, ["mail:a"]), (busy, ["charge:a", "mail:a"])):
        case.signal("go")
        case.result()
        assert (case.effects(), case.events("step_attempt_lost")) == (effects, [])
