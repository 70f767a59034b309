"""The public items of a workspace, and their form in a release's rust.txt.

That file has a line for each public path. The members of an item stand behind its first path, and its other paths refer
to that one. A member without a signature is compared only by its name.

    struct crane_core::Run | field id: crane_core::RunId | fn is_open: fn(self: &crane_core::Run) -> bool | impl Clone
    struct crane::core::Run = crane_core::Run
"""

import re
from dataclasses import dataclass
from typing import NamedTuple

PATH = re.compile(r"\w+(?:::\w+)+")
EXHAUSTIVE = "exhaustive"
"""Begins the name of a member that lists all fields, variants or required methods that a program has to name."""
AUTOMATIC_TRAITS = ("Send", "Sync")
"""The compiler's other automatic traits are unstable, or change with any private field."""


class Member(NamedTuple):
    """A fact about an item on which a program can depend, such as a field and its type."""

    name: str
    signature: str = ""
    is_hidden: bool = False

    def __str__(self) -> str:
        return f"{self.name}: {self.signature}" if self.signature else self.name


@dataclass(frozen=True)
class Item:
    """What a public path leads to."""

    home: str
    """The first of its public paths, with its keyword. Signatures name a type by this path."""
    members: frozenset[Member]
    hidden_paths: frozenset[str] = frozenset()
    """Those of its paths that the documentation does not show. A release's list has no such marks."""
    is_marked_hidden: bool = False
    """Whether its own definition is `#[doc(hidden)]`. Rustdoc then omits its automatic traits."""

    def signatures(self, name: str) -> list[str]:
        """Returns the signatures of a member. It can have one in each `impl` block."""
        return sorted(member.signature for member in self.members if member.name == name)


Surface = dict[str, Item]
"""Items by keyword and path, such as `struct crane_core::Run`."""


def types(surface: Surface) -> dict[str, Item]:
    """Returns the items that a signature can name, by path."""
    keywords = ("struct ", "enum ", "union ", "trait ")
    return {path.split()[1]: item for path, item in surface.items() if path.startswith(keywords)}


def offered(surface: Surface) -> Surface:
    """Leaves out the paths and members that are hidden from the documentation."""
    return {
        path: Item(item.home, frozenset(member for member in item.members if not member.is_hidden))
        for path, item in surface.items()
        if path not in item.hidden_paths
    }


def write(surface: Surface) -> str:
    """Returns the text of a list, sorted by path."""
    lines: list[str] = []
    for path, item in sorted(surface.items(), key=lambda entry: entry[0].split()[::-1]):
        members = map(str, sorted(item.members))
        lines.append(" | ".join([path, *members]) if path == item.home else f"{path} = {item.home.split()[1]}")
    return "\n".join(lines) + "\n"


def read(text: str) -> Surface:
    """Reverses `write`."""
    lines = [line.split(" | ") for line in text.splitlines()]
    surface = {path: Item(path, frozenset(map(_read_member, members))) for path, *members in lines if " = " not in path}
    for path, home in (line[0].split(" = ") for line in lines if " = " in line[0]):
        surface[path] = surface[f"{path.split()[0]} {home}"]
    return surface


def _read_member(text: str) -> Member:
    name, _, signature = text.partition(": ")
    return Member(name, signature)
