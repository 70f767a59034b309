"""A run that comes into being after a restore finds what its lost twin has paid, by the same reference.

All cases go through one restore. Ada is paid in the time that is lost. Afterwards Bob comes first, and takes her step.
"""

import hmac
import json

import pytest
from estate import SDKS, SECRET, open_estate
from kit import eventually
from tiers import longer

WAYS = ["child", "start", "key", "thread", "step", "tool", "client", "step_key", "inner", "grandchild", "twice"]
FAMILIES = [f"{sdk}-{way}" for sdk in SDKS for way in WAYS]
RESENT = ["keyed", "hooked", "message", "page", "resent-child-ada", "resent-client-ada"]
HANDLED = ["run.completed", "wait.opened", "wait.closed"]
GO = {"id": "go", "wait": {"signal": "ada"}}


def payment(name, tool="payment", **more):
    return {"id": "pay", "tool": tool, "input": {"name": name}, **more}


def start_family(estate, name, key=None):
    sdk, way = name.replace("resent", "python").split("-")
    estate.start(name, key, workflow=f"{sdk}_family", input={"way": way, "name": name})


def prepare(estate):
    node = estate.node
    for name in [*FAMILIES, "python-desk"]:
        start_family(estate, name)
    items = {"depends_on": ["go"], "for_each": [1, 2, 3], "child_runs": 2}
    estate.start("slices", plan={"steps": [GO, payment("slice-${item}", **items)]})
    blind = payment("blind", "blind_payment", **items | {"for_each": [1]})
    estate.start("blind", plan={"steps": [GO, blind]})
    estate.start("forked", plan={"steps": [GO, payment("forked", "blind_payment", depends_on=["go"])]})
    estate.start("handled", plan={"steps": [GO, {"id": "ask", "wait": {"approval": "Pay?"}, "depends_on": ["go"]}]})
    for run in estate.runs.values():
        eventually(lambda run=run: estate.events(run, "step_waiting"))
    node.until(estate.start("done", plan={"steps": [payment("done")]}), "completed")
    node.api("PUT", "/plans/handler", {"steps": [payment("${input.type}")]})
    for each in estate.nodes:
        each.api("PUT", "/subscriptions/all", {"plan": "handler", "events": HANDLED, "labels": {"case": "handled"}})
    hook = {"verify": {"hmac": "x-signature"}, "secrets": ["HOOK"]}
    node.api("PUT", "/plans/hooked", {"hook": hook, "steps": [payment("hooked")]})
    schedule = {"every": "1s", "catch_up": "all", "overlap": "allow"}
    node.api("PUT", "/plans/ticks", {"schedule": schedule, "steps": [payment("tick-${run.scheduled_at}")]})


def send_with_keys(estate):
    node = estate.node
    estate.start("keyed", "keyed", workflow="python_payer", input={"name": "keyed"})
    estate.start("message", "message", workflow="python_turn", input={"name": "message"})
    signed = {"content-type": "application/json", "x-signature": hmac.new(SECRET.encode(), b"{}", "sha256").hexdigest()}
    assert node.send("POST", "/hooks/hooked", "{}", signed).status < 300
    for name in ["resent-child", "resent-client"]:
        start_family(estate, name, key=name)
        estate.signal(name, "ada")
    token = node.api("POST", "/passes", {"workflow": "python_turn", "input": {"name": "pa"}})["token"]
    body = {"id": "c", "messages": [{"id": "m", "role": "user", "parts": [{"type": "text", "text": "ge"}]}]}
    headers = {"content-type": "application/json", "authorization": f"Bearer {token}"}
    assert node.send("POST", "/chat/ai-sdk", json.dumps(body), headers).status == 200


def pay_ada(estate):
    for name in [*FAMILIES, "slices", "blind", "forked", "handled"]:
        estate.signal(name, "ada")
    send_with_keys(estate)
    eventually(lambda: estate.node.api("GET", "/waits?kind=approval"))
    estate.node.api("POST", f"/runs/{estate.runs['handled']}/steps/ask/approve", {})


def copies(name):
    return 2 if "twice" in name else 1


def ticks(names):
    return {name for name in list(names) if name.startswith("tick-")}


def lose_payments(estate, flag):
    prepare(estate)
    estate.back_up()
    saved = ticks(estate.bank.paid)
    pay_ada(estate)
    estate.signal("python-desk", "ada")
    others = ["slice-1", "slice-2", "slice-3", "blind", "forked", "python-desk-ada"]
    for name in [*(f"{name}-ada" for name in FAMILIES), *RESENT, *HANDLED, *others]:
        estate.payers(name, copies(name))
    eventually(lambda: len(ticks(estate.bank.paid) - saved) > 1)
    estate.restore(flag)
    for name in FAMILIES:
        estate.signal(name, "bob")
    for name in FAMILIES:
        estate.payers(f"{name}-bob", copies(name))
    pay_ada(estate)


@pytest.fixture(scope="module", params=["embedded", *longer("postgres")])
def estate(request):
    with open_estate(request.param) as estate:
        lose_payments(estate, "--rewound")
        yield estate


def question(estate, case, run=None):
    def look():
        assert len(estate.bank.paid[case]) == 1
        waits = estate.node.api("GET", "/waits?kind=outcome")
        return [wait for wait in waits if wait["labels"].get("case") == case and run in (None, wait["run_id"])]

    return eventually(look)[0]


def test_only_the_ticks_before_the_mark_are_rewound(estate):
    lost = ticks(estate.bank.paid)
    [later, *_] = eventually(lambda: [it for it in ticks(estate.bank.callers) - lost if not estate.outcome(it)[1]])
    estate.node.api("POST", "/plans/ticks/pause")
    outcomes = [estate.outcome(name) for name in sorted(ticks(estate.bank.callers)) if name < later]
    assert outcomes[0] == (1, ["certain"])
    assert {payments for payments, _ in outcomes} == {1}


@pytest.mark.parametrize("name", FAMILIES)
def test_children_and_started_runs_pay_once(estate, name):
    for payee in [f"{name}-ada", f"{name}-bob"]:
        assert estate.outcome(payee, copies(name)) == (copies(name), ["certain"] * copies(name))
        assert len(set(estate.bank.paid[payee])) == copies(name)


def test_control_their_ids_have_changed_owners(estate):
    for name in ["python-child", "typescript-child", "typescript-start"]:
        assert estate.bank.callers[f"{name}-bob"] == estate.lost_callers[f"{name}-ada"]
    assert set(estate.payers("run.completed")) != estate.lost_callers["run.completed"]


@pytest.mark.parametrize("name", ["slice-1", "slice-2", "slice-3", *HANDLED])
def test_slices_and_handlers_pay_once(estate, name):
    assert estate.outcome(name) == (1, ["certain"])


@pytest.mark.parametrize("name", RESENT)
def test_a_request_that_is_sent_again_pays_once(estate, name):
    assert estate.outcome(name) == (1, ["resent"])


def test_a_child_without_a_look_up_asks_about_the_lost_reference(estate):
    wait = question(estate, "blind")
    [reference] = estate.bank.paid["blind"]
    assert wait["outcome"]["reference"] == reference
    assert reference in estate.node.crane("runs", "show", wait["run_id"]).stdout


def test_a_fork_asks_as_its_source_does(estate):
    source = question(estate, "forked")["run_id"]
    question(estate, "forked", estate.node.api("POST", f"/runs/{source}/fork", {})["run_id"])


def test_a_fork_of_a_run_that_had_completed_is_an_ordinary_run(estate):
    estate.node.api("POST", f"/runs/{estate.runs['done']}/fork", {"from": ["pay"]})
    assert estate.outcome("done") == (2, [])


def test_a_rewound_message_does_not_escape_into_a_new_turn(estate):
    estate.start("first", workflow="desk", input={"name": "first"}, labels={"customer": "acme", "case": "python-desk"})
    estate.signal("python-desk", "ada")
    eventually(lambda: estate.node.api("GET", f"/runs?label=started_by={estate.runs['python-desk']}"))
    estate.signal("first", "go")
    assert estate.outcome("python-desk-ada") == (1, ["certain"])


def test_a_seed_counts_only_within_its_starter_and_leaves_keys_as_they_are(estate):
    def send(starter, name, **seed):
        headers = {"idempotency-key": f"of-{starter}", "crane-started-by": estate.runs[starter]}
        headers |= {f"crane-reference-{name}": value for name, value in seed.items()}
        return estate.node.ask("POST", "/runs", {"plan": {"steps": [payment(name)]}}, headers).status

    assert [send(starter, "seeded", seed="1") for starter in ["done", "keyed"]] == [201, 201]
    assert [send("done", "seeded", seed="1"), send("done", "seeded"), send("done", "other", seed="1")] == [
        200,
        200,
        409,
    ]
    assert estate.outcome("seeded", 2)[0] == 2


def test_clearing_ends_the_look_ups_of_new_keys_and_not_those_of_old_runs(estate):
    estate.start("shown", "shown", workflow="python_payer", input={"name": "shown"})
    assert estate.outcome("shown") == (1, ["resent"])
    estate.node.api("POST", "/rewind/clear")
    for node in estate.nodes:
        eventually(lambda node=node: node.metric('crane_store_rewound{extent="certain"}') == 0)
    estate.start("cleared", "cleared", workflow="python_payer", input={"name": "cleared"})
    assert estate.outcome("cleared") == (1, [])
    estate.signal("python-desk", "bob")
    assert estate.outcome("python-desk-bob") == (1, ["certain"])


@pytest.mark.long
def test_control_all_of_them_pay_twice_without_the_mark():
    with open_estate("embedded") as estate:
        lose_payments(estate, "--nothing-lost")
        for name in [*(f"{name}-ada" for name in FAMILIES), *RESENT, *HANDLED, "slice-3", "blind"]:
            assert estate.outcome(name, copies(name)) == (2 * copies(name), [])
        tick = max(ticks(estate.lost_callers))
        assert estate.outcome(tick) == (2, [])
