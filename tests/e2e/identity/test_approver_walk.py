"""A caller with the role `approve` learns nothing but the approvals of its groups, and of its tenant if it is bound.

As in test_bound_walk.py, it asks every route with invented ids, and again with real ones once all kinds of things
exist. The control is a token of the same group that also has the role `read`.
"""

import uuid
from dataclasses import replace
from itertools import groupby
from types import SimpleNamespace

import pytest
from bound_site import (
    RUN,
    SHAPES,
    STEP,
    TENANTS,
    install,
    labels,
    ok,
    plan,
    start,
    upload,
)
from bound_walk import SECRET, Probe, operations, probes, walk
from hidden_things import (
    PUBLIC,
    differences,
    furnish,
    invented,
    leaks,
    numbers_of_events,
    report,
    subscribe,
)
from sites import Site, static
from tiers import IS_FULL

INBOX = {"GET /me", "GET /waits", "GET /files/{id}", f"GET {RUN}/approvals"}
INBOX |= {f"POST {STEP}/approve", f"POST {STEP}/reject"}
APPROVERS = ["free", "bound"]
TOKENS = (
    static("free", 'role = "approve"\ngroups = ["finance"]')
    + static("bound", f'role = "approve"\ngroups = ["finance", "local"]\ntenant = "{TENANTS["acme"]}"')
    + static("reader", 'role = ["approve", "read"]\ngroups = ["finance", "local", "legal"]')
)
# The bound caller is in the group of the second, but not in its tenant.
HIDDEN = {"legal": "acme", "local": "rival"}


def approval(text: str, group: str) -> dict:
    return {"wait": {"approval": text, "approvers": {"groups": [group]}}}


def asking(site: Site, tenant: str, *steps: dict) -> tuple[str, str]:
    """A waiting run that is full of secrets, and its file."""
    file = upload(site, tenant, SECRET)
    given = {"input": {"text": SECRET, "file": file}, "labels": {**labels(tenant), "note": SECRET}}
    run = site.submit("root", plan=plan(*steps, final_goal=SECRET), on_behalf_of=SECRET, **given)
    site.when("root", run, "waiting")
    return run, file["$file"]["id"]


def requests(document: dict) -> list[Probe]:
    found = []
    for name, group in groupby(probes(document, [], []), lambda probe: probe.operation):
        every = list(group)
        first = every[0]
        found += every if IS_FULL or name in INBOX else [first]
        if "~asking~" in first.target:
            runs = ("own", *HIDDEN) if name in INBOX else ("own",)
            # Its own approval is the step `c`, which stays open.
            target = first.target.replace("/steps/a", "/steps/~step~" if name in INBOX else "/steps/c")
            found += [replace(first, target=target.replace("asking", run)) for run in runs]
        if name == "GET /files/{id}":
            targets = (f"~{run}_file~{query}" for run in ("own", *HIDDEN) for query in ("", f"?run=~{run}~"))
            found += [replace(first, target=f"/api/v1/files/{target}") for target in targets]
        if name == "GET /waits":
            targets = (f"?before={10**17}.~{run}~.~step~" for run in ("own", *HIDDEN))
            found += [replace(first, target=first.target + target) for target in targets]
    return found


@pytest.fixture(scope="module", params=SHAPES)
def seen(request, stack, start_site) -> SimpleNamespace:
    """All responses, by token and by whether the hidden things have existed."""
    home, door = install(stack, start_site, request.param, TOKENS, prepare=subscribe)
    document = ok(door.get("root", "/openapi.json"))
    every = requests(document)
    secret = {group: {**approval("${input.text} ${input.file}", group), "id": "unseen"} for group in HIDDEN}
    own, own_file = asking(home, "acme", secret["legal"], {"wait": {"ask": SECRET}}, approval("Pay?", "finance"))

    def responses(things: dict[str, str]) -> dict:
        return {token: walk(door, token, every, things) for token in APPROVERS}

    none = invented() | {group: str(uuid.uuid4()) for group in HIDDEN} | {"own": own, "step": "unmade"}
    none |= {f"{run}_file": uuid.uuid4().hex for run in ("own", *HIDDEN)}
    control = [probe for probe in every if probe.operation in INBOX]
    absent = responses(none) | {"reader": walk(door, "reader", control, none)}

    sources = {"note": start(home, "acme", "note", "completed"), "cancelled": start(home, "acme", "asking", "waiting")}
    ok(home.request("acme", "DELETE", f"/runs/{sources['cancelled']}"))
    real = furnish(home, sources) | {"own": own, "own_file": own_file, "step": "unseen"}
    for group, tenant in HIDDEN.items():
        real[group], real[f"{group}_file"] = asking(home, tenant, secret[group])

    def state() -> tuple:
        others = [ok(home.get("root", f"/runs/{real[run]}?view=summary"))["seq"] for run in ("own", *HIDDEN)]
        return numbers_of_events(home, real), others

    states = [state()]
    present = responses(real)
    states.append(state())
    present["reader"] = walk(door, "reader", control, real)
    states.append(state())
    names = {name for name, _ in operations(document)}
    return SimpleNamespace(door=door, names=names, absent=absent, present=present, states=states)


@pytest.mark.parametrize("token", APPROVERS)
def test_the_responses_are_the_same_whether_anything_else_exists_or_not(seen, token):
    found = list(differences(seen, token))
    assert not found, report(found)
    assert {probe.operation for probe, *_ in differences(seen, "reader")} == INBOX - {"GET /me"}


@pytest.mark.parametrize("token", APPROVERS)
def test_no_response_has_more_than_its_own_approval(seen, token):
    found = leaks(seen, token)
    assert not found, report(found)
    # The control has approved all that it could reject.
    assert {probe.operation for probe, _ in leaks(seen, "reader")} == INBOX - {"GET /me", f"POST {STEP}/reject"}
    assert [wait["text"] for wait in ok(seen.door.get(token, "/waits"))] == ["Pay?"]


def test_the_health_does_not_tell_the_error_of_a_tool(start_site):
    settings = 'tenants.label = "customer"\n' + static("root") + TOKENS
    site = start_site(settings)
    once = {"retry": {"max_attempts": 1}, "start_within": "0s", "on_error": "continue"}
    steps = [{"id": f"f{number}", "tool": "fail", "input": {}, **once} for number in range(40)]
    site.when("root", site.submit("root", plan={"steps": steps}), "completed")
    # By itself, the breaker stays open only for seconds.
    ok(site.post("root", "/tools/fail/breaker", {"state": "open"}))
    told = [site.get(token, "/health").json()["checks"]["tools"]["detail"] for token in (*APPROVERS, "reader")]
    public = "the breaker of fail is open"
    assert told == [public, public, f"{public} (failed on request)"]


def test_no_run_changes(seen):
    before, after, control = seen.states
    assert before == after != control


@pytest.mark.parametrize("token", APPROVERS)
def test_every_other_route_is_closed(seen, token):
    closed = {name for name in seen.names - INBOX if not PUBLIC.match(name)} | {"MCP tools/list"}
    asked = {probe: response for probe, response in seen.present[token].items() if probe.operation in closed}
    assert {probe.operation for probe in asked} == closed
    assert not [probe for probe, response in asked.items() if not response.startswith("403")]
