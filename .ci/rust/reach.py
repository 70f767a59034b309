"""Decides which exhaustive types a release promises not to extend: those that its client or its example reaches."""

import re

from surface import EXHAUSTIVE, PATH, Item, Surface, offered, types

_GROUP = re.compile(r"([\w:]+)::\{([^{}]*)\}")


def promised(surface: Surface, client: str, example: str) -> Surface:
    """Returns what a release offers, from the name of its client's crate and the source of its example."""
    surface, named = offered(surface), _paths_in(example)
    roots = [item for path, item in surface.items() if f" {client}::" in path or path.split()[1] in named]
    reached = _reached(surface, roots)

    def extensible(item: Item) -> Item:
        return Item(item.home, frozenset(member for member in item.members if not member.name.startswith(EXHAUSTIVE)))

    return {path: item if item.home in reached else extensible(item) for path, item in surface.items()}


def _paths_in(source: str) -> set[str]:
    """Returns the paths in a program and their prefixes, also as they read with its imports."""
    while _GROUP.search(source):
        source = _GROUP.sub(lambda group: ",".join(f"{group[1]}::{n.strip()}" for n in group[2].split(",")), source)
    paths: list[list[str]] = [path.removesuffix("::self").split("::") for path in PATH.findall(source)]
    paths += [imported + path[1:] for imported in paths for path in paths if imported[-1] == path[0]]
    return {"::".join(path[: n + 1]) for path in paths for n in range(len(path))}


def _reached(surface: Surface, roots: list[Item]) -> set[str]:
    """Follows public fields, the signatures of all methods, and associated types."""
    known, pending = types(surface), list(roots)
    reached: set[str] = set()
    while pending:
        if (item := pending.pop()).home not in reached:
            reached.add(item.home)
            text = " ".join(member.signature for member in item.members if not member.name.startswith("impl "))
            pending += [known[path] for path in PATH.findall(text) if path in known]
    return reached
