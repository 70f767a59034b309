"""All that a walk's caller must not learn of, and the comparison of its responses with and without these things."""

import re
import uuid

from bound_site import CHAT, listed, ok, put, runs_in_all_states, start, upload
from bound_walk import OTHER_NAMES, RUNS, SECRET, tells
from kit import eventually

# These need no token, so a tenant means nothing to them. Links and passes are proofs of their own.
PUBLIC = re.compile(r"\w+ /(answer/|follow/|hooks/|chat/|proxy/|docs$|health|sign-in)")


def subscribe(site):
    """The receiver is the node, which has no such hook. The handler stays open, with a question."""
    put(site, "/plans/rival-handler", {"steps": [{"id": "a", "wait": {"ask": SECRET}}]})
    put(site, "/subscriptions/rival-mail", {"events": ["run.cancelled"], "plan": "rival-handler"})
    put(site, "/subscriptions/rival-hook", {"events": ["run.cancelled"], "url": f"{site.url}/hooks/{SECRET}"})


def delivery(site, subscription, run, **query):
    query |= {"label": [f"subscription={subscription}", f"subscription_run={run}"]}
    return eventually(lambda: listed(site, "root", **query), lambda: f"no delivery to {subscription}")[0]


def furnish(site, own):
    """Makes all that the caller must not learn of, and returns it by the names of the placeholders."""
    things = {name: f"k{uuid.uuid4().hex[:12]}" for name in ("key", "erased_key", "unlabeled_key")}
    put(site, "/tools/rival-tool", {"timeout": "1h", "description": SECRET})
    put(site, "/tools/rival-flow", {**CHAT, "description": SECRET})
    put(
        site,
        "/plans/rival-plan",
        {"final_goal": SECRET, "steps": [{"id": "a", "tool": "echo", "input": {"text": SECRET}}]},
    )
    put(site, "/tenants/rival", {"weight": 3})
    things |= runs_in_all_states(site, "rival", SECRET, things["key"])
    things["prefix"] = things["asking"][:23]
    for name, token in (("file", "rival"), ("unlabeled_file", "root")):
        things[name] = upload(site, token, SECRET)["$file"]["id"]

    things["unlabeled"] = start(site, "root", "asking", "waiting", things["unlabeled_key"], text=SECRET)
    for key in ("shared", things["unlabeled_key"]):
        put(site, "/threads/chat/state", {"state": SECRET}, key=key, wait="30s")
    put(site, "/threads/rival-flow/state", {"state": SECRET}, key="shared", tenant="rival", wait="30s")

    def made(path, **body):
        return ok(site.post("root", path, body or None, params={"wait": "30s"}))["run_id"]

    things["fork"] = made(f"/runs/{things['note']}/fork")
    things["replay"] = made(f"/runs/{things['agent']}/fork", replay=True)
    things["own_replay"] = made(f"/runs/{own['note']}/fork", replay=True, labels={"trial": SECRET})
    things["erased"] = start(site, "rival", "note", "completed", things["erased_key"], text=SECRET)
    things["erasure"] = made(f"/runs/{things['erased']}/erase")
    things["delivery"] = delivery(site, "rival-hook", things["cancelled"])
    things["own_delivery"] = delivery(site, "rival-hook", own["cancelled"])
    things["own_handler"] = delivery(site, "rival-mail", own["cancelled"], plan="rival-handler", status="waiting")
    assert things.keys() == {*RUNS, *OTHER_NAMES}
    return things


def invented():
    things = {name: str(uuid.uuid4()) for name in (*RUNS, *OTHER_NAMES)}
    return things | {"prefix": things["asking"][:23], "file": uuid.uuid4().hex, "unlabeled_file": uuid.uuid4().hex}


def numbers_of_events(site, things):
    """Deliveries go on by themselves, and the erased run has no events."""
    runs = (name for name in RUNS if name != "erased" and "delivery" not in name)
    return {name: ok(site.get("root", f"/runs/{things[name]}?view=summary"))["seq"] for name in runs}


def report(findings):
    return f"{len(findings)} requests, such as\n" + "\n".join(map(str, findings[:: len(findings) // 12 + 1]))


def leaks(seen, token):
    responses = (*seen.absent[token].items(), *seen.present[token].items())
    return [(probe, found) for probe, response in responses if (found := tells(probe, response))]


def differences(seen, token):
    """Each request whose two responses differ, with the first place where they do."""
    for probe, present in seen.present[token].items():
        # Anybody can read the health, which has the node's uptime and memory.
        if probe.operation != "GET /health" and (absent := seen.absent[token][probe]) != present:
            at = next((at for at, pair in enumerate(zip(absent, present, strict=False)) if pair[0] != pair[1]), 0)
            yield probe, *(text[max(at - 80, 0) : at + 160] for text in (absent, present))
