"""Keeps the answers to LangGraph's `interrupt` with their questions when steps ask some of them.

LangGraph runs a node again after each answer, and hands out the answers so far by their order. A step that the record
answers does not run, so its answers are taken for it: one for each question with which it has interrupted that node.
"""

import sys
from collections import Counter
from contextlib import suppress
from typing import Any

from .call import Call

CONFIG = "langgraph.config"

_Targets = tuple[str, ...]


class Node:
    """One task of a graph, across its executions."""

    def __init__(self) -> None:
        self.scratchpad: Any = None
        """LangGraph's scratchpad for the present execution."""
        self.calls = Counter[_Targets]()
        """How often the present execution has called each step."""
        self.askers: dict[tuple[_Targets, int], set[int]] = {}
        """By a step and the number of its call: the numbers of the questions that it has asked."""


def follow(call: Call, error: BaseException | None) -> None:
    """Takes note of the end of a step, and does to the calling node what the step has done, unless it has run here."""
    try:
        config = sys.modules[CONFIG].get_config()["configurable"]
        scratchpad, task = config["__pregel_scratchpad"], config["checkpoint_ns"]
        answers = len(scratchpad.resume)
    except (AttributeError, LookupError, RuntimeError):
        # The caller is no node of a graph.
        return
    node = call.scope.attempt.progress.graph_nodes.setdefault(task, Node())
    if node.scratchpad is not scratchpad:
        node.scratchpad, node.calls = scratchpad, Counter[_Targets]()
    node.calls[targets := _targets(call)] += 1
    asker, interruption = (targets, node.calls[targets]), sys.modules["langgraph.errors"].GraphInterrupt
    if isinstance(error, interruption):
        node.askers.setdefault(asker, set()).add(answers)
    elif call.body.written is None and call.body.raised is None:
        for _ in node.askers.get(asker, ()):
            with suppress(interruption):
                sys.modules["langgraph.types"].interrupt(None)


def _targets(call: Call | None) -> _Targets:
    return (*_targets(call.scope.call), call.form.target) if call else ()
