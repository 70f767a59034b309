"""At-most-once calls without `reconcile` that may have had an effect: guards, questions and warnings."""

import pytest
from kit import Node, eventually, python_worker, token_hash
from payments import BOOKED, BROKEN, FAILING, Bank, nodes_on, on_terminal, seq, warnings
from people import token

GUARD = {"refuse_unknown_outcomes": True}
DECLINED = {"kind": "permanent", "message": "declined"}
WORKFLOWS = """
import asyncio
import crane

@crane.step(idempotent=False, approve=True)
def transfer(cents: int) -> str:
    print("transferred")
    return {"reference": "1"}["ref"]

@crane.workflow
def payout() -> str:
    return transfer(40_000)

@crane.step(idempotent=False)
def charge(cents: int) -> str:
    raise ConnectionError("reset")

@crane.workflow
def checkout() -> str:
    return charge(5)

@crane.workflow
def shop(handles: bool) -> str:
    try:
        return checkout.options(child=True)()
    except Exception:
        if handles:
            return "declined"
        raise

@crane.workflow
async def impatient(ctx: crane.Flow, tool: str, gives_up: bool) -> None:
    payment = asyncio.ensure_future(ctx.call(tool, {}))
    await ctx.approve("Go on?")
    if gives_up:
        payment.cancel()
    await ctx.approve("And now?")
    await asyncio.wait([payment])

crane.serve()
"""


@pytest.fixture
def bank(node):
    return Bank(node)


@pytest.fixture(scope="module")
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKFLOWS, node.url, node.variables) as running:
        eventually(
            lambda: all(node.ask("GET", f"/tools/{name}").status == 200 for name in ["payout", "impatient", "shop"])
        )
        yield running


def refusal(node, run, verb="retry"):
    before, response = seq(node, run), node.ask("POST", f"/runs/{run}/{verb}", GUARD)
    assert (response.status, seq(node, run)) == (409, before)
    return response.json["details"]


def asking(node, run):
    [wait] = eventually(lambda: [one for one in node.api("GET", "/waits") if one["run_id"] == run])
    return f"/runs/{run}/steps/{wait['step']}/approve"


def test_a_guarded_retry_does_not_pay_an_approved_payout_again(node, worker):
    run = node.api("POST", "/runs", {"workflow": "payout"})["run_id"]
    node.api("POST", asking(node, run))
    failed = node.until(run, "failed")
    assert refusal(node, run)["steps"] == failed["possible_effects"] == ["payout.transfer.1"]
    assert "unknown_outcomes" not in failed
    assert len(node.api("POST", f"/runs/{run}/fork?preview")["possible_effects"]) == 1
    assert worker.log.count("transferred\n") == 1
    node.api("POST", f"/runs/{run}/retry")
    node.until(run, "failed")
    assert (worker.log.count("transferred\n"), warnings(node, run)) == (2, [("repeated_effect", "payout.transfer.1")])


@pytest.mark.parametrize(
    ("error", "named"),
    [
        (BROKEN, {"repeat": ["pay"]}),
        (BROKEN, {"assume": {"pay": 1}}),
        (DECLINED, {}),
        ({"kind": "transient", "message": "no effect: refused"}, {}),
    ],
)
def test_a_call_that_is_named_or_had_no_effect_passes_without_a_warning(node, bank, error, named):
    run = bank.failed(bank.start(), error=error)
    node.api("POST", f"/runs/{run}/retry", GUARD | named)
    assert warnings(node, run) == []


def test_a_repeatable_call_passes(node):
    bank = Bank(node, idempotent=True)
    run = bank.failed(bank.start({**bank.step, "retry": {"max_attempts": 1}}), error=BROKEN)
    assert "warnings" not in node.api("POST", f"/runs/{run}/retry", GUARD)


def test_the_guard_of_a_fork_keeps_its_meaning(node, bank):
    run = bank.failed(bank.start(), error=BROKEN)
    assert node.ask("POST", f"/runs/{run}/fork", GUARD).status == 201


@pytest.mark.parametrize("handles", [False, True])
def test_a_fork_warns_of_a_call_in_a_child_workflow_unless_it_keeps_that_childs_failure(node, worker, handles):
    run = node.api("POST", "/runs", {"workflow": "shop", "input": {"handles": handles}})["run_id"]
    status = "completed" if handles else "failed"
    node.until(run, status)
    fork = node.until(node.api("POST", f"/runs/{run}/fork", GUARD)["run_id"], status)["run_id"]
    assert warnings(node, fork) == ([] if handles else [("repeated_effect", "shop")])


def check_child(node, bank):
    run = bank.failed(bank.start_in_child(), error=BROKEN)
    [child] = bank.runs(f"parent={run}")
    calls = [{"run_id": child, "step": "pay", "error": BROKEN["message"], "via": "inner"}]
    assert refusal(node, run) == {"steps": ["inner"], "possible_effects": calls, "run_id": run}
    assert node.api("POST", f"/runs/{run}/fork?preview")["possible_effects"] == calls
    for options, warned in [(GUARD | {"repeat": ["inner"]}, []), ({}, [("repeated_effect", "pay")])]:
        node.api("POST", f"/runs/{run}/retry", options)
        bank.failed(run, error=BROKEN)
        assert warnings(node, child) == warned


def test_a_call_in_a_child_run_counts(node, bank):
    check_child(node, bank)


@pytest.mark.long
def test_every_node_of_a_cluster_guards():
    with nodes_on("replicated") as nodes:
        bank = Bank(nodes[0])
        for node in nodes:
            check_child(node, bank)


@pytest.mark.parametrize("verb", ["undo", "retry"])
@pytest.mark.parametrize("end", [{}, {"error": BROKEN}], ids=["unknown", "raised"])
def test_an_undo_has_the_same_guard_and_warning(node, bank, verb, end):
    run = bank.failed(bank.start_as_undo(), **end)
    assert refusal(node, run, verb)["steps"] == ["booked:undo"]
    assert "nothing was repeated" in on_terminal(node, "n", "runs", verb, run)
    node.api("POST", f"/runs/{run}/{verb}", GUARD | {"repeat": ["booked:undo"]} if verb == "retry" else None)
    bank.failed(run, error=DECLINED)
    assert warnings(node, run) == [("repeated_effect", "booked:undo")]
    node.api("POST", f"/runs/{run}/{verb}", GUARD)


def test_a_run_that_is_retried_after_an_undo_in_doubt_stays_listed(node, bank):
    booked = {"id": "booked", "tool": "echo", "undo": {"tool": bank.name, "input": {}}}
    run = bank.start(booked, {**bank.step, "depends_on": ["booked"]})
    bank.end(error=DECLINED)
    node.api("POST", f"/runs/{bank.failed(run, error=BROKEN)}/retry")
    bank.end(output="paid")
    assert node.until(run, "completed")["undos_in_doubt"] == ["booked:undo"]
    assert (bank.runs("failed_undos=true"), warnings(node, run)) == ([run], [("repeated_effect", "booked:undo")])
    shown = node.crane("runs", "show", run)
    assert "booked:undo may have undone a step" in shown.stdout + shown.stderr
    node.crane("runs", "mark-checked", run)
    assert bank.runs("failed_undos=true") == []


def test_a_guarded_bulk_retry_leaves_those_runs_out(node, bank):
    paid, declined = (bank.failed(bank.start(), error=error) for error in [BROKEN, DECLINED])
    preview = node.api("POST", "/runs/bulk?preview", {"action": "retry", "filter": {"label": bank.label}})
    assert (preview["runs_with_possible_effects"], preview["possible_effects"][0]["run_id"]) == (1, paid)
    report = bank.bulk("retry", 2, {}, **GUARD)
    assert {one["run_id"]: one["ok"] for one in report["results"]} == {paid: False, declined: True}
    assert bank.runs("status=failed") == [paid]


@pytest.mark.parametrize("verb", ["retry", "fork", "bulk"])
def test_a_terminal_asks_and_a_script_repeats(node, bank, verb):
    run = bank.failed(bank.start(), error=BROKEN)
    words = [
        "runs",
        verb,
        *(["retry", "--label", bank.label, "--expect", "1"] if verb == "bulk" else [run, "--detach"]),
    ]
    before, shown = seq(node, run), on_terminal(node, "n", *words)
    assert all(part in shown for part in ["70000", "KeyError", "nothing was repeated"]), shown
    if verb != "fork":
        node.crane(*words, "--refuse-unknown-outcomes", code=1)
    assert (seq(node, run), bank.runs("")) == (before, [run])
    on_terminal(node, "y", *words)
    bank.failed(run, error=BROKEN)
    node.crane(*words)
    bank.take()


@pytest.mark.parametrize("gives_up", [True, False])
@pytest.mark.usefixtures("worker")
def test_a_tool_that_completes_after_it_was_given_up_warns(node, bank, gives_up):
    run = node.api("POST", "/runs", {"workflow": "impatient", "input": {"tool": bank.name, "gives_up": gives_up}})[
        "run_id"
    ]
    task = bank.take()
    node.api("POST", asking(node, run))
    second = asking(node, run)
    bank.end(task, output="paid")
    node.api("POST", second)
    node.until(run, "completed")
    assert warnings(node, run) == [("abandoned_effect", task["step"])] * gives_up


def test_a_bound_caller_repeats_an_undo_in_doubt_before_it_may_retry():
    settings = f"""
        tenants.label = "customer"
        api.tokens.olga = {{ hash = "{token_hash(token("olga"))}", role = "admin" }}
        api.tokens.acme = {{ hash = "{token_hash(token("acme"))}", role = "operate", tenant = "acme" }}
    """
    with Node(settings=settings, token=token("olga")) as node:
        bank, acme = Bank(node, idempotent=True), {"authorization": f"Bearer {token('acme')}"}
        booked = {**BOOKED, "undo": {"tool": bank.name, "input": {}, "retry": {"max_attempts": 1}}}
        request = {"plan": {"steps": [booked, FAILING]}, "labels": {"customer": "acme"}}
        run = bank.failed(node.api("POST", "/runs", request)["run_id"], error=BROKEN)
        refused = node.ask("POST", f"/runs/{run}/retry", None, acme)
        assert (refused.status, refused.json.get("details", {}).get("step")) == (403, "booked:undo")
        node.api("POST", f"/runs/{run}/undo", None, acme)
        bank.failed(run, output="refunded")
        node.api("POST", f"/runs/{run}/retry", None, acme)
