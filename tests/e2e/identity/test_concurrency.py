"""The concurrency keys of a bound caller's runs count within its tenant, and it sees no load.

`acme` and `rival` are bound tokens. `for acme` is the service, which labels its run for that tenant.
"""

import itertools
import json
import random
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import pytest
from bound_site import CHAT, cluster, ok, put, take_task
from kit import Process, bearer, eventually, npm
from sites import static

ENDED = ("completed", "cancelled", "failed")
HOLD = {"wait": {"signal": "go"}}


def plan(step, **concurrency):
    keyed = {"concurrency": {"key": "${input.key}", **concurrency}} if concurrency else {}
    return {"input": {"key": ""}, "steps": [{"id": "a", **step}], **keyed}


PLANS = {
    **{overflow: plan(HOLD, overflow=overflow) for overflow in ("queue", "refuse", "cancel_running")},
    "pair": plan(HOLD, limit=2),
    **{f"brief{limit}": plan({"wait": "20ms"}, limit=limit) for limit in (1, 2)},
    "parent": plan({"plan": "queue", "input": {"key": "${input.key}"}, "child_runs": True}),
    "handler": {"concurrency": {"key": "handler"}, "steps": [{"id": "a", "tool": "echo", "input": {}}]},
    "capped": plan({"tool": "calculator", "input": {"expression": "1 + 1"}}),
    "paying": plan({"tool": "bank", "input": {"worker": "a value of the user"}}),
}


def settings():
    starts = json.dumps([*PLANS, "chat", "python", "typescript"])
    bound = (static(name, f'role = "operate"\ntenant = "{name}"\nstarts = {starts}') for name in ("acme", "rival"))
    return 'tenants.label = "customer"\n' + static("root") + "".join(bound)


def install(site):
    put(site, "/tools/bank", {"timeout": "1h"})
    put(site, "/tools/chat", CHAT)
    for name, document in PLANS.items():
        put(site, f"/plans/{name}", document)
    return site


@pytest.fixture(scope="module")
def site(start_site):
    return install(start_site(settings()))


def caller(who):
    """The token, and what it adds to a request."""
    return ("root", {"labels": {"customer": who[4:]}}) if who.startswith("for ") else (who, {})


class Key:
    """A new concurrency key, and the runs that have it."""

    def __init__(self, site):
        self.site, self.text = site, uuid.uuid4().hex

    def send(self, who, name="queue", **more):
        token, labels = caller(who)
        return self.site.post(token, "/runs", {"plan_name": name, "input": {"key": self.text}, **labels, **more})

    def start(self, who, name="queue", **more):
        return ok(self.send(who, name, **more))["run_id"]

    def hold(self, who, name="queue"):
        """Starts a run, which has to get the key."""
        run = self.start(who, name)
        self.site.when("root", run, "waiting")
        return run

    def finish(self, run):
        self.site.when("root", run, "waiting")
        ok(self.site.post("root", f"/runs/{run}/signals/go", {}))
        return self.site.when("root", run, "completed")

    def status(self, run):
        return ok(self.site.get("root", f"/runs/{run}"))["status"]

    def assert_queued(self, *runs):
        """They are still pending when a later run has got another key."""
        Key(self.site).hold("for rival")
        assert [self.status(run) for run in runs] == ["pending"] * len(runs)

    def assert_in_turn(self, *runs):
        """The first one holds the key, and each of the others gets it when the one before it has ended."""
        self.assert_queued(*runs[1:])
        for earlier, later in itertools.pairwise([self.finish(run) for run in runs]):
            assert span(earlier)[1] <= span(later)[0]


def span(run):
    return tuple(datetime.fromisoformat(run[name]) for name in ("started_at", "completed_at"))


@pytest.fixture
def key(site):
    return Key(site)


@pytest.mark.parametrize("overflow", ["queue", "refuse", "cancel_running"])
def test_tenants_pass_each_other_unless_both_runs_are_unbound(key, overflow):
    runs = [key.hold(who, overflow) for who in ("acme", "for third", "rival")]
    assert [key.status(run) for run in runs] == ["waiting"] * 3

    control = key.send("for fourth", overflow)
    if overflow == "refuse":
        assert control.status_code == 409
    else:
        key.assert_in_turn(runs[1], ok(control)["run_id"])


@pytest.mark.parametrize("order", [("for acme", "acme", "for acme"), ("acme", "for acme", "acme")], ids=str)
def test_runs_of_one_tenant_take_turns_whoever_has_started_them(key, order):
    runs = [key.hold(order[0])]
    for who in order[1:]:
        runs.append(key.start(who))
        key.assert_queued(*runs[1:])
    key.assert_in_turn(*runs)


@pytest.mark.parametrize(("first", "second"), [("for acme", "acme"), ("acme", "for acme"), ("acme", "acme")])
def test_a_run_of_the_same_tenant_refuses_or_is_replaced(site, first, second):
    key = Key(site)
    # The second request does not wait until the first run has its key.
    holder, refused = key.start(first, "refuse"), key.send(second, "refuse")
    assert refused.status_code == 409
    assert holder in refused.text
    key.finish(holder)
    key.hold(second, "refuse")

    key = Key(site)
    older, _ = key.hold(first, "cancel_running"), key.hold(second, "cancel_running")
    assert key.status(older) == "cancelled"


def test_a_bound_run_passes_a_run_of_its_tenant_that_waits_for_another_tenant(key):
    foreign, older = key.hold("for rival", "cancel_running"), key.start("for acme", "cancel_running")
    newer = key.hold("acme", "cancel_running")
    key.finish(foreign)
    # The older run must not replace the newer one when it gets the shared key.
    key.assert_in_turn(newer, older)


def test_both_kinds_of_runs_share_a_limit(key):
    first, _, _ = (key.hold(who, "pair") for who in ("for acme", "for rival", "acme"))
    key.assert_in_turn(first, key.start("acme", "pair"))


def test_retried_and_delayed_runs_keep_their_scope(key):
    retried = key.hold("acme")
    ok(key.site.request("acme", "DELETE", f"/runs/{retried}"))
    key.site.when("root", retried, "cancelled")
    holder = key.hold("for acme")
    foreign = key.start("for rival")
    delayed = key.start("acme", delay="1ms")
    key.site.when("root", delayed, "pending")
    key.assert_in_turn(holder, delayed)

    key.site.when("root", foreign, "waiting")
    ok(key.site.post("acme", f"/runs/{retried}/retry", {}))
    key.finish(retried)


def test_a_child_has_the_scope_of_its_parent(site, key):
    def child(who):
        parent = key.start(who, "parent")
        return eventually(lambda: ok(site.get("root", "/runs", params={"parent": parent})))[0]["run_id"]

    foreign = key.hold("for rival")
    key.finish(child("acme"))
    key.assert_in_turn(foreign, child("for acme"))


@pytest.mark.parametrize(("who", "expected"), [("acme", "true"), ("for acme", None)])
def test_the_runs_of_a_pass_have_the_binding_of_its_maker(site, key, who, expected):
    token, labels = caller(who)
    made = ok(site.post(token, "/passes", {"workflow": "chat", "input": {"key": key.text}, **labels}))
    message = {"id": "m1", "role": "user", "parts": [{"type": "text", "text": "Hello"}]}
    url, headers = f"{site.url}/chat/ai-sdk", bearer(made["token"])
    with site.http.stream("POST", url, json={"message": message}, headers=headers) as reply:
        assert reply.is_success, reply.read()
    query = {"key": key.text, "tenant": "acme"}
    turn = eventually(lambda: ok(site.get("root", "/threads/chat", params=query))["running"])
    assert ok(site.get("root", f"/runs/{turn['run_id']}"))["labels"].get("tenant_bound") == expected


@pytest.mark.parametrize("language", ["python", "typescript"])
def test_runs_that_code_starts_inherit_the_binding(site, stack, tmp_path, language):
    command = {
        "python": (sys.executable, Path(__file__).with_name("concurrency_worker.py")),
        "typescript": ("node", npm.scripts(Path(__file__).parent) / "concurrency_worker.mjs"),
    }
    worker = Process(tmp_path, "env", f"CRANE_SERVER={site.url}", "CRANE_TOKEN=root", *command[language])
    stack.callback(worker.kill)
    eventually(lambda: site.get("root", f"/tools/{language}").is_success, lambda: worker.log)

    for who, expected in (("acme", "true"), ("for acme", None)):
        token, labels = caller(who)
        starter = site.submit(token, workflow=language, input={"key": uuid.uuid4().hex}, **labels)
        started = [ok(site.get("root", f"/runs/{run}")) for run in site.when("root", starter, *ENDED)["result"]]
        assert [run["labels"].get("tenant_bound") for run in started] == [expected] * 2


def test_the_handler_of_a_subscription_keeps_its_shared_key(site, key):
    put(site, "/subscriptions/done", {"events": ["run.completed"], "plan": "handler"})
    run = key.finish(key.hold("acme"))
    query = {"label": f"subscription_run={run['run_id']}"}
    [handler] = eventually(lambda: ok(site.get("root", "/runs", params=query)))
    ok(site.request("root", "DELETE", "/subscriptions/done"))
    assert run["labels"] == {"customer": "acme", "tenant_bound": "true"}
    assert handler["labels"]["customer"] == "acme"
    assert "tenant_bound" not in handler["labels"]


def test_the_service_can_repeat_the_request_of_a_bound_caller(site, key):
    def send(who, text):
        token, labels = caller(who)
        body = {"plan_name": "queue", "input": {"key": text}, **labels}
        return site.post(token, "/runs", body, headers={"idempotency-key": key.text})

    assert ok(send("acme", key.text))["run_id"] == ok(send("for acme", key.text))["run_id"]
    assert send("for acme", "another").status_code == 409


def test_the_scopes_survive_a_crash(site):
    one, other = Key(site), Key(site)
    lines = {one: [one.hold("acme"), one.start("for acme")], other: [other.hold("for acme"), other.start("acme")]}
    one.assert_queued(lines[one][1], lines[other][1])
    site.restart()
    for key, runs in lines.items():
        key.hold("rival")
        key.assert_in_turn(*runs, key.start("acme"))


def most_at_once(runs):
    changes = sorted(change for run in runs for change in zip(span(run), (1, -1), strict=True))
    return max(itertools.accumulate(step for _, step in changes))


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.long)])
def test_no_limit_is_exceeded_while_all_callers_race(site, start_site, size):
    sites = [install(one) for one in cluster(start_site, settings(), size)] if size > 1 else [site]
    chance = random.Random(size)

    def run(order):
        node, who, limit, text = order
        token, labels = caller(who)
        body = {"plan_name": f"brief{limit}", "input": {"key": text}, **labels}
        return node.when("root", node.submit(token, **body), *ENDED)

    # Few runs for each of many keys, since the races are about the moment at which the line of a tenant begins.
    for limit in (1, 2) * (4 if size == 1 else 30):
        text, callers = uuid.uuid4().hex, ["acme", "rival", "for acme", "for rival"] * 2
        chance.shuffle(callers)
        with ThreadPoolExecutor(len(callers)) as pool:
            runs = list(pool.map(run, [(chance.choice(sites), who, limit, text) for who in callers]))
        assert {run["status"] for run in runs} == {"completed"}
        for label, value in (("customer", "acme"), ("customer", "rival"), ("tenant_bound", None)):
            assert most_at_once(run for run in runs if run["labels"].get(label) == value) <= limit


def read_all(site, token, run):
    """All views of a run."""
    paths = ["", "?view=steps", "?view=summary", "/steps", "/steps/a", "/events?last=100"]
    views = [ok(site.get(token, f"/runs/{run}{path}")) for path in paths]
    return json.dumps([*views, ok(site.get(token, "/runs", params={"id_prefix": run}))])


def test_a_bound_caller_sees_that_a_call_waits_but_not_for_which_cap_or_how_long(site, key):
    put(site, "/caps/secret-cap", {"on": ["calculator"], "rate": "1/1d"})
    key.start("for rival", "capped")
    key.start("for rival", "capped")
    run = key.start("acme", "capped")
    eventually(lambda: "secret-cap" in (shown := read_all(site, "root", run)) and "next_call_at" in shown)
    shown = read_all(site, "acme", run)
    assert '"kind": "rate"' in shown
    assert "secret-cap" not in shown
    assert "next_call_at" not in shown


def test_a_bound_caller_sees_no_name_of_a_worker(site, key):
    run = key.start("acme", "paying")
    take_task(site)
    eventually(lambda: "rival-worker" in read_all(site, "root", run))
    ok(site.request("acme", "DELETE", f"/runs/{run}"))
    site.when("root", run, "cancelled")
    for read in (lambda token: read_all(site, token, run), lambda token: site.get(token, f"/runs/{run}/events").text):
        assert "rival-worker" in read("root")
        shown = read("acme")
        assert "rival-worker" not in shown
        assert "step_taken" in shown
        assert "a value of the user" in shown
