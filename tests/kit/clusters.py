"""Several nodes that know each other. They replicate their store, unless their settings have a `store.url`."""

from collections import Counter
from collections.abc import Generator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from .node import Node
from .ports import reserve_port
from .waiting import eventually

THREE = ("node0", "node1", "node2")


def memberships(stack: ExitStack, names: Sequence[str] = THREE) -> list[dict[str, str]]:
    """Returns the variables that make each of these nodes a member. Their ports are reserved until the stack ends."""
    seeds = [f"127.0.0.1:{stack.enter_context(reserve_port())}" for _ in names]
    return [
        {"CRANE__NODE__NAME": name, "CRANE__CLUSTER__LISTEN": address, "CRANE__CLUSTER__SEEDS": ",".join(seeds)}
        for name, address in zip(names, seeds, strict=True)
    ]


@contextmanager
def members(
    folder: Path | None = None,
    settings: str = "",
    variables: Mapping[str, str] | None = None,
    token: str | None = None,
    *,
    names: Sequence[str] = THREE,
) -> Generator[list[Node], None, None]:
    """Yields nodes that are not started yet, each in the subfolder of its name."""
    with ExitStack() as stack:
        nodes = (
            Node(folder and folder / name, settings, {**own, **(variables or {})}, token, start=False)
            for name, own in zip(names, memberships(stack, names), strict=True)
        )
        yield [stack.enter_context(closing(node)) for node in nodes]


@contextmanager
def cluster(
    folder: Path | None = None,
    settings: str = "",
    variables: Mapping[str, str] | None = None,
    token: str | None = None,
    *,
    names: Sequence[str] = THREE,
) -> Generator[list[Node], None, None]:
    """Yields such nodes once all are ready."""
    with members(folder, settings, variables, token, names=names) as nodes:
        for node in nodes:
            node.start()
        yield [node.ready() for node in nodes]


def wait_for_owners(nodes: Sequence[Node], *, evenly: bool = False) -> None:
    """Waits until these members own all shards, and each has one. With `evenly`, they have about equally many."""

    def shares() -> Counter[str | None]:
        # While shards move, the response can be an error.
        return Counter(shard.get("owner") for shard in nodes[0].ask("GET", "/cluster").json.get("shards", []))

    def is_settled(found: Counter[str | None]) -> bool:
        return set(found) == names and (not evenly or min(found.values()) >= 0.8 * max(found.values()))

    names = {node.variables["CRANE__NODE__NAME"] for node in nodes}
    eventually(shares, holds=is_settled, pause=0.5)
