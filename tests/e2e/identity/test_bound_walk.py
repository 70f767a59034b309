"""A bound caller learns nothing of another tenant.

It makes the same requests twice: with invented ids while the other tenant has nothing, and with the real ones once that
tenant has all kinds of things. The responses must be equal, and have none of that tenant's texts or ids. The control
is a part of the same walk with a token that is not bound.
"""

import json
import re
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from bound_site import (
    OPEN,
    PLANS,
    SHAPES,
    install,
    ok,
    runs_in_all_states,
    start,
)
from bound_walk import (
    SECRET,
    mcp,
    operations,
    probes,
    sample,
    walk,
)
from hidden_things import (
    PUBLIC,
    delivery,
    differences,
    furnish,
    invented,
    leaks,
    numbers_of_events,
    report,
    subscribe,
)
from kit import bearer

# The same for everybody, whatever exists.
CONSTANT = {"GET /me", "GET /openapi.json"}


class Feed:
    """An open `GET /runs/events`. `text` is what has been read of it."""

    def __init__(self, stack, site, token, query):
        response = stack.enter_context(site.http.stream("GET", "/runs/events", params=query, headers=bearer(token)))
        self.lines, self.text = response.iter_lines(), ""

    def read_to(self, wanted):
        """Reads until the end of the event that has this text."""
        for _ in range(10_000):
            if wanted in self.text and self.text.endswith("\n\n"):
                return self.text
            self.text += next(self.lines) + "\n"
        raise AssertionError(f"{wanted} has not come")


@pytest.fixture(scope="module", params=SHAPES)
def seen(request, stack, start_site):
    """All responses, by token and by whether the other tenant's things have existed."""
    home, door = install(stack, start_site, request.param, prepare=subscribe)
    document = ok(door.get("acme", "/openapi.json"))
    listing = door.request("root", "POST", f"{door.url}/mcp", json=json.loads(mcp("tools/list", {})))
    tools = [tool for tool in ok(listing)["result"]["tools"] if tool["name"] not in (*PLANS, "chat")]
    own = runs_in_all_states(home, "acme", "own", "own")
    every = probes(document, tools, [own[name] for name in ("paying", "message", "cancelled", "capped")])
    reads, writes = ([probe for probe in every if probe.reads == wanted] for wanted in (True, False))
    # The caller's own runs and threads will quote what it writes, so it reads with other names.
    none, written = (invented() | {"own": own["note"]} for _ in range(2))

    # What the caller's own requests create comes before the first reads and after the second.
    absent = {"acme": walk(door, "acme", writes, written)}
    absent["acme"] |= walk(door, "acme", reads, none)
    absent["staff"] = walk(door, "staff", sample(reads), none)
    real = furnish(home, own) | {"own": own["note"]}
    present = {"acme": walk(door, "acme", reads, real), "staff": walk(door, "staff", sample(reads), real)}
    before = numbers_of_events(home, real)
    present["acme"] |= walk(door, "acme", writes, real)
    changed = {"acme": numbers_of_events(home, real).items() - before.items()}
    absent["staff"] |= walk(door, "staff", sample(writes), written)
    present["staff"] |= walk(door, "staff", sample(writes), real)
    changed["staff"] = numbers_of_events(home, real).items() - before.items()
    names = {name for name, _ in operations(document)}
    return SimpleNamespace(home=home, door=door, names=names, absent=absent, present=present, changed=changed)


def test_the_responses_are_the_same_whether_the_other_tenant_has_anything_or_not(seen):
    found = list(differences(seen, "acme"))
    assert not found, report(found)
    walked = {probe.operation for probe in seen.present["acme"]}
    telling = {probe.operation for probe, *_ in (*differences(seen, "staff"), *leaks(seen, "staff"))}
    # The walk reads only the first event of the feed, which has a test of its own.
    assert (OPEN | {name for name in walked if "MCP" in name}) - telling == CONSTANT | {"GET /runs/events"}


def test_no_response_has_a_text_or_an_id_of_the_other_tenant(seen):
    found, control = leaks(seen, "acme"), leaks(seen, "staff")
    assert not found, report(found)
    told = set().union(*(found for _, found in control))
    assert told >= {SECRET, "rival", "rival-plan", "rival-cap", "~key~", "~child~", "~own_handler~"}
    assert {probe.operation for probe, _ in control} >= {"GET /waits", "GET /threads", "MCP list_runs"}


def test_the_runs_of_the_other_tenant_are_not_found_and_do_not_change(seen):
    for probe, response in seen.present["acme"].items():
        if probe.operation in OPEN and probe.target.startswith("/api/v1/runs/~"):
            assert response.startswith("404"), (probe, response)
    assert not seen.changed["acme"]
    assert seen.changed["staff"]


def test_every_route_that_is_not_listed_is_closed(seen):
    assert seen.names >= OPEN
    closed = {name for name in seen.names - OPEN if not PUBLIC.match(name)}
    asked = {probe: response for probe, response in seen.present["acme"].items() if probe.operation in closed}
    assert {probe.operation for probe in asked} == closed
    assert not [probe for probe, response in asked.items() if not response.startswith("403")]
    assert all("cannot run a worker" in text for probe, text in asked.items() if probe.operation == "POST /work")
    # Without a tenant, only the lack of a role closes a route.
    for probe in asked.keys() & seen.present["staff"].keys():
        response = seen.present["staff"][probe]
        assert not response.startswith("403") or probe.method == "HEAD" or '"needed"' in response, (probe, response)


def test_the_feed_has_neither_the_runs_of_another_tenant_nor_their_number(seen):
    def positions(text):
        """The first and the last id of an event, each as the sum of its numbers for the nodes."""
        ids = re.findall(r"(?m)^id: (.*)", text) or [""]
        return [sum(map(int, re.findall(r"=(\d+)(?:,|$)", one))) for one in (ids[0], ids[-1])]

    with ExitStack() as stack:
        feeds = {token: Feed(stack, seen.door, token, {}) for token in ("acme", "staff")}
        feeds["search"] = Feed(stack, seen.door, "acme", {"text": SECRET[:6]})

        def own_change():
            run = start(seen.home, "acme", "broken", "failed", text=SECRET[:6])
            return [feed.read_to(run) for feed in feeds.values()]

        own_change()
        others = [start(seen.home, token, "broken", text=SECRET) for token in ("rival", "root") * 20]
        cancelled = start(seen.home, "acme", "asking", "waiting")
        ok(seen.home.request("acme", "DELETE", f"/runs/{cancelled}"))
        others.append(delivery(seen.home, "rival-mail", cancelled, plan="rival-handler"))
        for run in others[:-1]:
            feeds["staff"].read_to(run)
        # The order within a batch is open, so the second of these shows that all before the first have been sent.
        own_change()
        bound, unbound, search = own_change()

    for text in (bound, search):
        assert not [tell for tell in (SECRET, "rival", *others) if tell in text]
        first, last = positions(text)
        assert last - first < len(others)
    first, last = positions(unbound)
    assert SECRET in unbound and last - first >= len(others)
