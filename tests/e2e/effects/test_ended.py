"""A doubt outlives its run: it is listed, looked up and settled, and then decides its own undo."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from kit import bearer, eventually
from payments import BOOKED, BROKEN, Bank, nodes_on, on_terminal
from tiers import longer

ALL = "kind=outcome&all_doubts=true"
UNDO = {"tool": "echo", "input": {"paid": "${output | default('unknown')}"}}
ROOM = {**BOOKED, "undo": {"tool": "echo", "input": {}}}


def cancelled(bank: Bank, *, in_child: bool = False) -> tuple[str, str]:
    """A run that has booked a room and was cancelled with a payment in doubt, and the run that has that payment."""
    pay, after = {**bank.step, "undo": UNDO}, {"depends_on": ["booked"]}
    inner = {"id": "inner", "plan": "paying", "child_runs": True, **after}
    run = bank.start(ROOM, inner, plans={"paying": {"steps": [pay]}}) if in_child else bank.start(ROOM, pay | after)
    bank.end(error=BROKEN)
    [wait] = eventually(lambda: bank.waits(ALL))
    bank.node.api("DELETE", f"/runs/{run}")
    assert bank.node.until(run, "cancelled")["undos_kept_back"]
    return run, wait["run_id"]


def undos(bank: Bank, run: str) -> dict[str, str]:
    """The status of each undo, once the run has ended and keeps none back."""

    def ended():
        view = bank.node.api("GET", f"/runs/{run}")
        return view["completed_at"] and not view.get("undo", {}).get("pending") and "undos_kept_back" not in view

    eventually(ended)
    events = bank.node.api("GET", f"/runs/{run}/events?limit=1000")
    ends = {"step_completed", "step_failed", "step_skipped"}
    return {one["step"]: one["type"][5:] for one in events if one["type"] in ends and one["step"].endswith(":undo")}


def look_ups_find(bank: Bank, finding: object, until) -> None:
    """Answers every look-up until the condition holds."""

    def serve():
        for task in bank.poll(bank.look_up, "200ms"):
            bank.end(task, output=finding)
        return until()

    eventually(serve)


def undo_while_look_ups_find(bank: Bank, finding: object, command):
    with ThreadPoolExecutor() as pool:
        result = pool.submit(command)
        look_ups_find(bank, finding, result.done)
        return result.result()


@pytest.mark.parametrize("store", ["embedded", *longer("postgresql", "replicated")])
def test_it_is_listed_only_on_request_and_an_answer_lets_the_undos_go_on(store):
    with nodes_on(store) as nodes:
        # After a restart, an undo waits as long as the lease for news of its step's body.
        node, bank = nodes[0], Bank(nodes[-1], reconcile="ask", lease="3s")
        run, _ = cancelled(bank)
        node.restart()
        [wait] = eventually(lambda: bank.waits(ALL))
        assert (wait["run_id"], wait["outcome"]["ended"], bank.waits(), bank.waits("outcomes=true")) == (
            run,
            True,
            [],
            [],
        )
        listed = node.crane("waits", "--kind", "outcome").stdout
        assert f"crane runs answer {run} pay" in listed and "--repeat" not in listed
        assert "cannot repeat" in node.crane("runs", "answer", run, "pay", "--repeat", code=2).stderr
        node.crane("runs", "answer", run, "pay", "--assume", '"receipt"')
        assert undos(bank, run) == {"pay:undo": "completed", "booked:undo": "completed"}
        assert node.api("GET", f"/runs/{run}/steps/pay:undo")["output"] == {"paid": "receipt"}
        assert bank.waits(ALL) == []
        assert node.ask("POST", f"/runs/{run}/steps/pay/answer", {"outcome": "fail"}).status == 409


def test_a_parent_goes_on_when_the_call_of_its_child_is_settled(node):
    bank = Bank(node, reconcile="ask")
    run, child = cancelled(bank, in_child=True)
    assert f"crane runs answer {child} pay" in node.crane("runs", "answer", run, "--fail", code=1).stderr
    node.crane("runs", "answer", child, "--fail")
    assert (undos(bank, run), undos(bank, child)) == ({"booked:undo": "completed"}, {"pay:undo": "skipped"})


def test_an_order_to_undo_a_completed_parent_is_refused_and_leaves_its_child_alone(node):
    bank = Bank(node, reconcile="look_up")
    inner = {"id": "inner", "plan": "paying", "child_runs": True, "on_error": "continue"}
    run = bank.start(inner, plans={"paying": {"steps": [{**bank.step, "undo": UNDO}]}})
    bank.end(error=BROKEN)
    look_up = bank.take(bank.look_up)
    child = look_up["run_id"]
    node.api("DELETE", f"/runs/{child}")
    node.until(run, "completed")
    refused = undo_while_look_ups_find(bank, {"found": "receipt"}, lambda: node.ask("POST", f"/runs/{run}/undo"))
    assert refused.status == 409
    assert [wait["run_id"] for wait in bank.waits(ALL)] == [child]


@pytest.mark.parametrize("result", [{}, {"error": BROKEN}])
def test_a_call_without_reconcile_is_settled_in_an_open_run_and_in_an_ended_one(node, result):
    bank = Bank(node)
    ended = bank.failed(bank.start(), **result)
    waiting = bank.start({**bank.step, "on_error": "continue"}, {"id": "later", "wait": "1d"})
    bank.end(**result)
    eventually(lambda: [wait["run_id"] for wait in bank.waits(ALL)] == [waiting, ended])
    first = node.ask("GET", f"/waits?label={bank.label}&{ALL}&limit=1")
    assert [wait["run_id"] for wait in bank.waits(f"{ALL}&before={first.headers['x-next']}")] == [ended]
    assert bank.waits() == []

    node.crane("runs", "answer", waiting, "pay", "--fail", "--comment", "not on the statement")
    node.crane("runs", "answer", ended, "pay", "--assume", "7")
    assert (bank.waits(ALL), bank.runs("unknown_outcomes=true")) == ([], [])
    assert node.api("GET", f"/runs/{waiting}")["late_settlements"][0]["comment"] == "not on the statement"
    node.api("POST", f"/runs/{ended}/retry", {"refuse_unknown_outcomes": True})
    assert node.until(ended, "completed")["result"] == 7


def test_a_call_that_was_approved_is_settled_while_its_run_is_open(node):
    bank = Bank(node, approve={"text": "Pay?"})
    run = bank.start({**bank.step, "on_error": "continue"}, {"id": "later", "wait": "1d"})
    eventually(lambda: bank.waits("kind=approval"))
    node.crane("runs", "approve", run, "pay")
    bank.end(error=BROKEN)
    eventually(lambda: bank.waits(ALL))
    node.crane("runs", "answer", run, "pay", "--fail")
    assert bank.waits(ALL) == []


def test_kept_undos_are_pending_until_the_run_is_reopened(node):
    bank = Bank(node, reconcile="ask")
    run, _ = cancelled(bank)
    # The mark keeps the run in the state that otherwise lasts only a moment.
    node.crane("runs", "mark-checked", run)
    node.crane("runs", "answer", run, "pay", "--fail")
    view = node.api("GET", f"/runs/{run}")
    assert (view["undo"], view.get("undos_kept_back")) == ({"completed": 0, "failed": 0, "pending": 2}, True)


def test_a_mark_takes_a_call_that_has_raised_off_the_list(node):
    bank = Bank(node)
    run = bank.failed(bank.start(), error=BROKEN)
    node.crane("runs", "mark-checked", run)
    assert bank.waits(ALL) == []
    assert node.ask("POST", f"/runs/{run}/retry", {"refuse_unknown_outcomes": True}).status == 409
    node.crane("runs", "mark-checked", run, "--withdraw")
    assert [wait["run_id"] for wait in bank.waits(ALL)] == [run]


def test_metrics_count_them_only_on_request():
    with nodes_on("embedded") as [node]:
        bank, asking = Bank(node), Bank(node, reconcile="ask")
        ended = bank.failed(bank.start(), error=BROKEN)
        asking.start(asking.step, {**asking.step, "id": "other"})
        for _ in range(2):
            asking.end(error=BROKEN)

        def scrape(query):
            return node.send("GET", f"/metrics{query}", headers=bearer(node.token)).text

        eventually(lambda: "\ncrane_calls_in_doubt 3\n" in scrape("?all_doubts=true"))
        assert "crane_calls_in_doubt" not in scrape("") and 'crane_waits{kind="outcome"} 2' in scrape("")
        node.crane("runs", "answer", ended, "--fail")
        eventually(lambda: "\ncrane_calls_in_doubt 2\n" in scrape("?all_doubts=true"))


def test_a_bulk_action_takes_them_only_on_request(node):
    bank = Bank(node)
    bank.failed(bank.start())
    assert bank.runs("waiting_for=outcome") == []
    assert bank.bulk("fail", 1, {"unknown_outcomes": "true"})["succeeded"] == 1
    assert bank.waits(ALL) == []


def test_an_undo_that_is_settled_as_done_is_not_made_again(node):
    bank = Bank(node)
    run = bank.failed(bank.start_as_undo(), error=BROKEN)
    assert [wait["step"] for wait in bank.waits(ALL)] == ["booked:undo"]
    node.crane("runs", "answer", run, "booked:undo", "--assume", "null")
    assert (undos(bank, run), bank.poll(bank.name)) == ({"booked:undo": "completed"}, [])


def test_look_ups_go_on_after_the_end_and_only_no_effect_settles(node):
    bank = Bank(node, reconcile="look_up")
    found, _ = cancelled(bank)
    look_ups_find(bank, {"found": "of another run"}, lambda: "found" in bank.waits(ALL)[0]["outcome"])
    assert node.api("GET", f"/runs/{found}")["undos_kept_back"]
    node.crane("runs", "mark-checked", found)

    unpaid, _ = cancelled(bank)
    look_ups_find(bank, {"no_effect": "dropped"}, lambda: not bank.waits(ALL))
    assert undos(bank, unpaid) == {"pay:undo": "skipped", "booked:undo": "completed"}


def test_a_look_up_after_the_end_outlasts_a_command_that_its_run_refuses(node):
    bank = Bank(node, reconcile="look_up")
    run, _ = cancelled(bank)
    look_up = bank.take(bank.look_up)
    assert node.ask("POST", f"/runs/{run}/retry", {}).status == 409
    bank.end(look_up, output={"no_effect": "dropped"})
    assert undos(bank, run) == {"pay:undo": "skipped", "booked:undo": "completed"}


def test_a_repeat_shows_what_a_look_up_has_found_and_asks_on_a_terminal(node):
    bank = Bank(node, reconcile="look_up")
    run, _ = cancelled(bank)
    look_ups_find(bank, {"found": "receipt-7"}, lambda: "found" in bank.waits(ALL)[0]["outcome"])
    found = 'has found "receipt-7"'
    assert found in node.crane("runs", "retry", run, code=1).stderr
    assert found in node.crane("runs", "fork", run, "--preview").stderr
    for verb in ["retry", "fork"]:
        shown = on_terminal(node, "n", "runs", verb, run, "--repeat", "pay", "--detach")
        assert found in shown and "nothing was repeated" in shown
    assert (bank.runs(""), bank.poll(bank.name)) == ([run], [])
    assert found in node.crane("runs", "retry", run, "--repeat", "pay", "--detach").stderr
    bank.end(output="receipt-8")
    assert "found_results" not in node.until(run, "completed")


def test_a_parent_shows_what_a_look_up_has_found_in_its_child(node):
    bank = Bank(node, reconcile="look_up")
    run, child = cancelled(bank, in_child=True)
    look_ups_find(bank, {"found": "receipt-7"}, lambda: "found" in bank.waits(ALL)[0]["outcome"])
    found = f'step pay of the child run {child} has found "receipt-7"'
    for words, code in [(["show"], 0), (["fork", "--preview"], 0), (["fork", "--detach"], 1)]:
        said = node.crane("runs", *words, run, code=code).stderr
        assert found in said and "late result" not in said
    shown = on_terminal(node, "n", "runs", "fork", run, "--repeat", "inner", "--detach")
    assert found in shown and "nothing was repeated" in shown
    assert found in node.crane("runs", "fork", run, "--repeat", "inner", "--detach").stderr
    bank.end(output="receipt-8")
    said = node.crane("runs", "retry", run, "--repeat", "inner", "--detach").stderr
    assert "--repeat inner does not reach step pay" in said and f"crane runs answer {child} pay" in said


@pytest.mark.parametrize("in_child", [False, True])
def test_undo_withholds_the_refund_of_a_call_that_its_look_up_does_not_find(node, in_child):
    bank, nothing = Bank(node, reconcile="look_up"), {"nothing": "not on the statement"}
    run, paying = cancelled(bank, in_child=in_child)
    refused = undo_while_look_ups_find(
        bank, nothing, lambda: node.ask("POST", f"/runs/{run}/undo", {"refuse_unknown_outcomes": True})
    )
    assert refused.status == 409 and paying in refused.text and "calls_in_doubt" in refused.text

    said = undo_while_look_ups_find(bank, nothing, lambda: node.crane("runs", "undo", run, code=1)).stderr
    assert f"crane runs answer {paying} pay" in said and f"crane runs undo {run}" in said
    assert (undos(bank, run)["booked:undo"], undos(bank, paying)["pay:undo"]) == ("completed", "failed")
    agree = (
        (lambda: on_terminal(node, "y", "runs", "undo", run))
        if in_child
        else (lambda: node.crane("runs", "undo", run, "--anyway"))
    )
    undo_while_look_ups_find(bank, nothing, agree)
    assert undos(bank, paying)["pay:undo"] == "completed"


@pytest.mark.parametrize(("finding", "refund"), [({"found": "receipt"}, "completed"), ({"no_effect": "no"}, "skipped")])
def test_undo_follows_what_its_look_up_finds_even_in_a_checked_run(node, finding, refund):
    bank = Bank(node, reconcile="look_up")
    run, _ = cancelled(bank)
    node.crane("runs", "mark-checked", run)
    undo_while_look_ups_find(bank, finding, lambda: node.api("POST", f"/runs/{run}/undo"))
    assert undos(bank, run) == {"pay:undo": refund, "booked:undo": "completed"}
