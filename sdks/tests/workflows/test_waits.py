"""The order of ends, waits, and what happens when a function is suspended."""

from typing import Any

import pytest

from proxy import Proxy
from workflows.programs import (
    GO,
    always,
    attempt,
    block,
    call,
    gather,
    loop,
    note,
    pause,
    race,
    step,
    wait,
    workflow,
)
from workflows.sites import Site

pytestmark = pytest.mark.alternating


@pytest.mark.parametrize("winner", [0, 1])
@pytest.mark.parametrize("target", ["mail", "book"])
@pytest.mark.interpreter
def test_has_same_winner_when_race_is_replayed(site: Site, target: str, winner: int):
    # The other worker has a slot for the second tool.
    site.serve("program")
    shops = [call(target, str(shop), how={"gate": str(shop)}) for shop in range(2)]
    case = site.start(race(*shops, then=call("charge", "{last}")), GO, flow="replayed")
    case.reach(f"{target}:0")
    case.reach(f"{target}:1")
    case.open(str(winner))
    case.reach(f"charge:{winner}")
    case.open(str(1 - winner))
    case.expect("signal.1", "waiting")
    case.replay()
    assert case.result()[0] == [winner, f"charge:{winner}", [f"{target}:0", f"{target}:1"]]
    assert len(case.effects()) == 3


@pytest.mark.interpreter
def test_gives_no_signal_to_cancelled_wait(site: Site):
    paid = wait("signal", "paid")
    case = site.start(race(paid, wait("sleep", "3d")), GO, paid, flow="replayed")
    case.suspended()
    case.post("skip-timer")
    case.expect("signal.2", "waiting")
    case.suspended()
    assert case.steps()["signal.1"]["status"] == "cancelled"
    case.signal("paid", "late")
    case.replay()
    assert case.result() == [[1, [], [None, None]], "go", "late"]


def test_keeps_early_signals_in_order(site: Site):
    case = site.start(block("io"), loop(2, wait("signal", "word")))
    case.signal("word", "one")
    case.signal("word", "two")
    case.open("io")
    assert case.result() == [None, [["one"], ["two"]]]


def test_replays_whole_record_once_for_each_long_wait(site: Site):
    case = site.start(loop(3, note("turn"), call("charge", "{place}"), wait("sleep", "7d")), flow="replayed")
    for turn in range(3):
        case.expect(f"sleep.{turn + 1}", "waiting")
        case.suspended()
        case.post("skip-timer")
    case.result()
    assert [len(turns.split()) for turns in " ".join(case.notes()).split("attempt")[1:]] == [1, 2, 3, 3]
    assert len(case.effects()) == 3


@pytest.mark.server_rule
def test_starts_next_attempt_when_end_crosses_suspension(site: Site):
    def signal_first(entries: list[dict[str, Any]]) -> None:
        if any(entry.get("suspend") for entry in entries):
            proxy.before_entries = lambda _: None
            case.signal("go")

    with Proxy(site.server.url) as proxy:
        site.spawn("crossed", proxy.url, workflow_slots=1)
        case = site.start(block("io"), GO, call("mail"), flow="crossed")
        proxy.before_entries = signal_first
        case.open("io")
        assert case.result() == [None, "go", "mail:a"]
        site.kill("crossed")
    assert case.notes() == ["attempt"] * 2


@pytest.mark.interpreter
def test_makes_no_call_in_finally_when_suspended(site: Site):
    cleanup = [note("finally"), attempt(call("mail"), note("refused"), everything=True)]
    case = site.start(always(GO, cleanup), flow="replayed")
    case.suspended()
    at_suspension = ["finally", "refused"] if site.language == "python" else []
    for text in at_suspension:
        case.reach(text)
    assert (case.effects(), list(case.steps())) == ([], ["signal.1"])
    case.signal("go")
    assert (case.result(), case.effects()) == (["go"], ["mail:a"])
    assert case.notes() == ["attempt", *at_suspension, "attempt", "finally"]


@pytest.mark.parametrize("is_nested", [False, True])
@pytest.mark.interpreter
def test_records_no_result_when_suspension_is_swallowed(site: Site, is_nested: bool):
    swallows = attempt(GO, note("swallowed"), everything=True)
    case = site.start(step(swallows) if is_nested else swallows, flow="replayed")
    case.suspended()
    if site.language == "python":
        case.reach("swallowed")
    case.signal("go")
    assert case.result() == ([["go"]] if is_nested else ["go"])


@pytest.mark.interpreter
def test_repeats_timers_and_io_without_warning_when_replayed(site: Site):
    case = site.start(pause(20), note("outside"), call("charge"), GO, flow="replayed")
    case.replay()
    case.result()
    assert (case.notes(), case.effects()) == (["attempt", "outside"] * 2, ["charge:a"])
    assert "warn" not in site.log().lower()


@pytest.mark.interpreter
def test_stays_in_memory_while_own_step_works(site: Site):
    case = site.start(gather(call("mail", how={"gate": "sent"}), GO), flow="replayed")
    case.reach("mail:a")
    case.expect("signal.1", "waiting")
    case.open("sent")
    case.replay()
    case.result()
    ends = [event["type"] for event in case.events() if event["type"] in ("step_completed", "code_suspended")]
    assert (ends[:2], case.effects()) == (["step_completed", "code_suspended"], ["mail:a"])


@pytest.mark.server_rule
@pytest.mark.parametrize("child", [False, True])
def test_completes_with_one_slot_when_workflows_are_five_deep(site: Site, child: bool):
    site.serve("replayed")
    if "program" in site.workers and not child:
        site.kill("program")
    program, result = [call("book"), call("mail")], ["book:a", "mail:a"]
    for _ in range(4):
        program, result = [workflow(*program, **({"child": True} if child else {}))], [result]
    case = site.start(*program, flow="replayed")
    assert case.result() == result
    assert len(site.api("GET", f"/runs?parent={case.id}")) == child


def test_shows_arguments_and_runs_only_when_approved(site: Site):
    case = site.start(call("refund", "five"), attempt(call("refund", "six")), attempt(wait("approve", "More?")))
    waiting = case.expect("refund.1", "waiting")
    assert (waiting["waiting_for"]["kind"], case.effects()) == ("approval", [])
    assert "five" in waiting["waiting_for"]["text"]
    case.reply("refund.1", "approve")
    case.reply("refund.2", "reject")
    case.reply("approval.1", "reject")
    rejected: dict[str, Any] = {"caught": "Rejected", "kind": "rejected", "then": []}
    assert (case.result(), case.effects()) == (["refund:five", rejected, rejected], ["refund:five"])


def test_returns_default_or_raises_when_wait_times_out(site: Site):
    case = site.start(wait("signal", "paid", timeout="7d", default="no"), attempt(wait("ask", "Why?", timeout="7d")))
    for address in ("signal.1", "ask.1"):
        case.expect(address, "waiting")
        case.post("skip-timer")
    assert case.result() == ["no", {"caught": "Expired", "kind": "timeout", "then": []}]


@pytest.mark.server_rule
def test_starts_no_step_while_paused(site: Site):
    case = site.start(call("mail", how={"gate": "sent"}), note("behind"), call("charge"))
    case.reach("mail:a")
    case.post("pause")
    case.open("sent")
    case.expect("mail.1", "completed")
    case.reach("behind")
    case.post("resume")
    case.result()
    (start,) = (event for event in case.events("step_started") if event["step"] == "program.charge.1")
    (resume,) = case.events("run_resumed")
    assert resume["seq"] < start["seq"]
