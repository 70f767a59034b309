"""Reads from the node what the books need to know about runs."""

import json
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from workflows.oracle.ledger.excuses import Reason, Warned
from workflows.oracle.stage import Stage


def claim_in(arguments: object) -> str:
    """The claim in the arguments of a call, or the empty text."""
    found = re.search(r'"claim": "([^"]*)"', json.dumps(arguments))
    return found[1] if found else ""


def get(stage: Stage, path: str) -> Any:
    status, answer = stage.request("GET", path)
    assert status == 200, (path, status, answer)
    return answer


def call_of(stage: Stage, run: str, step: str) -> dict[str, Any]:
    """A step as the node shows it, with its `claim`."""
    call = get(stage, f"/runs/{run}/steps/{quote(step, safe='')}")
    return call | {"claim": claim_in(call.get("tool_input"))}


def top_of(stage: Stage, run: str) -> str:
    """The run above all parents of a run."""
    parent = get(stage, f"/runs/{run}?view=summary").get("parent")
    return top_of(stage, parent) if parent else run


def _events(stage: Stage, run: str) -> Iterator[dict[str, Any]]:
    read = 0
    while events := get(stage, f"/runs/{run}/events?after={read}"):
        read = events[-1]["seq"]
        yield from events


def _claim_of(stage: Stage, run: str, step: str) -> str:
    """A call that a retry has reset shows no input, so its claim comes from the event that added it."""
    added = (event for event in _events(stage, run) if event["type"] == "call_added")
    own = (claim_in(event["data"]["input"]) for event in added if f"{event['step']}.{event['data']['step']}" == step)
    return call_of(stage, run, step)["claim"] or next(own, "")


def repeated_effects(stage: Stage, run: str, family: frozenset[str]) -> Iterator[Warned]:
    """The run's own list merges warnings with equal messages, and keeps the first step. Its events have each step."""
    begun = set[str]()
    for event in _events(stage, run):
        if event["type"] == "step_started":
            begun.add(event["step"])
        for warning in event["data"]["warnings"] if event["type"] == "warnings_given" else ():
            if warning["kind"] == "repeated_effect":
                owner, step = run, warning["step"]
                reason = Reason.RETRY_WARNED if step in begun else Reason.CALL_WARNED
                # The call of a source is no step of the fork, so only the message can name it.
                if forked := re.match(r"the fork .*? call (\S+) of run (\S+)", warning["message"]):
                    reason, step, owner = Reason.FORK_WARNED, forked[1], forked[2]
                warned = Warned(reason, f"{owner}/{step}", _claim_of(stage, owner, step), family)
                yield from [warned] * warning["count"]
