"""Follows re-exports and aliases across libraries, to find the public paths of each item."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

from rustdoc import Crate, Definition, Json

_NAMESPACES = {"fn": "value", "const": "value", "static": "value", "macro": "macro"}


class Workspace:
    """Libraries that may re-export each other's items."""

    def __init__(self, files: Iterable[Path]) -> None:
        self.crates = [Crate(file) for file in files]
        self.items: dict[Definition, tuple[Crate, Json]] = {
            crate.definition(item["id"]): (crate, item)
            for crate in self.crates
            for item in crate.own_items()
            if crate.has_path(item["id"]) or "module" in item["inner"]
        }
        paths: defaultdict[Definition, list[str]] = defaultdict(list)
        for crate in self.crates:
            for path, definition in self._walk(crate.root.path[0], crate.root, ()):
                paths[self.behind_alias(definition)].append(path)
        self.paths = dict(paths)
        """The public paths of each item. An alias of one of the workspace's types counts as a path of that type."""
        self.homes = {definition: definition.nearest(found) for definition, found in paths.items()}

    def is_ours(self, definition: Definition) -> bool:
        return any(crate.root.path[0] == definition.path[0] for crate in self.crates)

    def _walk(self, path: str, item: Definition, outer: tuple[Definition, ...]) -> Iterator[tuple[str, Definition]]:
        yield path, item
        # A module may re-export one that contains it.
        if item.keyword == "mod" and item not in outer:
            for (_, name), inner in self._exports(item, ()).items():
                yield from self._walk(f"{path}::{name}", inner, (*outer, item))

    def _exports(self, parent: Definition, importers: tuple[Definition, ...]) -> dict[tuple[str, str], Definition]:
        """Returns what a module or enum exports, by namespace and name."""
        if parent in importers or not (found := self._find(parent)):
            return {}
        crate, item = found
        ids = item["inner"]["enum"]["variants"] if parent.keyword == "enum" else item["inner"]["module"]["items"]
        named: dict[tuple[str, str], Definition] = {}
        globbed: dict[tuple[str, str], Definition] = {}
        for child in map(crate.item, ids):
            target: Json = child["inner"].get("use", child)
            if "impl" in child["inner"] or target["name"] == "_":
                continue
            definition = crate.definition(target["id"])
            if target.get("is_glob"):
                globbed |= self._exports(definition, (*importers, parent))
            else:
                named[_NAMESPACES.get(definition.keyword, "type"), target["name"]] = definition
        return globbed | named

    def _find(self, definition: Definition) -> tuple[Crate, Json] | None:
        """Returns `None` for an item of a dependency."""
        return self.items[definition] if self.is_ours(definition) else None

    def behind_alias(self, definition: Definition) -> Definition:
        if definition.keyword == "type" and (found := self._find(definition)):
            crate, item = found
            type = item["inner"]["type_alias"]["type"]
            if (target := crate.target(type)) and target in self.items and not type["resolved_path"]["args"]:
                return self.behind_alias(target)
        return definition
