"""Requests that are under way while an erasure runs."""

import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from customers import echo, submit
from kit import PATIENCE, Node

STEPS = int(os.environ.get("CRANE_RACED_STEPS", "400"))
REPEATS = 5


def large_run(node: Node, tenant: str, marker: str) -> str:
    """A run that takes long to copy."""
    loop = {**echo(f"{marker}-large-run"), "for_each": list(range(STEPS)), "max_parallel": 200}
    body = {"plan": {"steps": [loop]}, "input": {"text": ""}, "labels": {"customer": tenant}}
    return submit(node, "/runs", body)["run_id"]


@contextmanager
def repeating(nodes: list[Node], uses: list[Callable[[Node], object]]) -> Iterator[None]:
    """Repeats each use in a thread, on each node in turn. The body begins when all of them have begun."""
    begun, is_over = threading.Barrier(len(uses) + 1), threading.Event()

    def repeat(use: Callable[[Node], object], first: int) -> None:
        begun.wait(PATIENCE)
        for turn in range(first, first + REPEATS):
            use(nodes[turn % len(nodes)])
            # The pause leaves the node time for the erasure.
            if is_over.wait(0.2):
                return

    with ThreadPoolExecutor(len(uses)) as pool:
        threads = [pool.submit(repeat, use, turn) for turn, use in enumerate(uses)]
        try:
            begun.wait(PATIENCE)
            yield
        finally:
            is_over.set()
    for thread in threads:
        thread.result()
