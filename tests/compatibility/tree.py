"""What programs can use of Crane as a tree of names, its form in a file, and the breaks between two such trees."""

from collections.abc import Iterator

Tree = dict[str, "Tree"]

REQUIRED = "(required)"
"""Marks what a program must pass. Only names that begin with it may vanish."""

_SEPARATOR = " | "


def leaves(*names: str) -> Tree:
    """Returns a tree of names that have nothing below them."""
    return {name: {} for name in names}


def marked(tree: Tree, is_required: bool) -> Tree:
    """Returns the tree of something that a program passes."""
    return tree | leaves(REQUIRED) if is_required else tree


def breaks(old: Tree, new: Tree, path: tuple[str, ...] = ()) -> Iterator[str]:
    """Yields a sentence for each name that was removed, and for each that has become required."""
    for name, below in old.items():
        if name in new:
            yield from breaks(below, new[name], (*path, name))
        elif not name.startswith(REQUIRED):
            yield f"{' > '.join((*path, name))} was removed"
    for name, below in new.items():
        if REQUIRED in below and REQUIRED not in old.get(name, {}):
            yield f"{' > '.join((*path, name))} has become required"


def write(tree: Tree, indent: str = "") -> str:
    """Returns a line for each name, which also has the leaves below it. Other names below it are indented."""
    lines: list[str] = []
    for name, below in tree.items():
        lines.append(indent + _SEPARATOR.join([name, *(leaf for leaf in below if not below[leaf])]) + "\n")
        lines.append(write({branch: rest for branch, rest in below.items() if rest}, indent + " "))
    return "".join(lines)


def read(text: str) -> Tree:
    """Reverses `write`."""
    parents: list[Tree] = [{}]
    for line in text.splitlines():
        name, *names = line.lstrip(" ").split(_SEPARATOR)
        depth = len(line) - len(line.lstrip(" "))
        below = parents[depth][name] = leaves(*names)
        parents[depth + 1 :] = [below]
    return parents[0]
