"""Follows re-exports and aliases across libraries, to find the public paths of each item."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from rustdoc import Crate, Definition, Json, is_hidden

_NAMESPACES = {"fn": "value", "const": "value", "static": "value", "macro": "macro"}


class _Export(NamedTuple):
    """What a name or a path leads to, and whether the documentation leaves it out."""

    definition: Definition
    is_hidden: bool

    def below(self, is_parent_hidden: bool) -> "_Export":
        return _Export(self.definition, self.is_hidden or is_parent_hidden)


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
        visible: defaultdict[Definition, list[str]] = defaultdict(list)
        # A program can use nothing of a crate without items, so that crate may go.
        for crate in (crate for crate in self.crates if self._exports(crate.root, ())):
            for path, export in self._walk(crate.root.path[0], self._export(crate.root), ()):
                definition = self.behind_alias(export.definition)
                paths[definition].append(path)
                if not export.is_hidden:
                    visible[definition].append(path)
        self.paths = dict(paths)
        """The public paths of each item. An alias of one of the workspace's types counts as a path of that type."""
        self.visible_paths = dict(visible)
        """The paths that the documentation shows, for each item that has any."""
        self.homes = {item: item.nearest(visible.get(item) or found) for item, found in paths.items()}

    def is_ours(self, definition: Definition) -> bool:
        return any(crate.root.path[0] == definition.path[0] for crate in self.crates)

    def is_marked_hidden(self, definition: Definition) -> bool:
        return definition in self.items and is_hidden(self.items[definition][1])

    def _walk(self, path: str, export: _Export, outer: tuple[Definition, ...]) -> Iterator[tuple[str, _Export]]:
        yield path, export
        item = export.definition
        # A module may re-export one that contains it.
        if item.keyword == "mod" and item not in outer:
            for (_, name), inner in self._exports(item, ()).items():
                yield from self._walk(f"{path}::{name}", inner.below(export.is_hidden), (*outer, item))

    def _exports(self, parent: Definition, importers: tuple[Definition, ...]) -> dict[tuple[str, str], _Export]:
        """Returns what a module or enum exports, by namespace and name."""
        if parent in importers or not (found := self._find(parent)):
            return {}
        crate, item = found
        ids = item["inner"]["enum"]["variants"] if parent.keyword == "enum" else item["inner"]["module"]["items"]
        named: dict[tuple[str, str], _Export] = {}
        globbed: dict[tuple[str, str], _Export] = {}
        for child in map(crate.item, ids):
            target: Json = child["inner"].get("use", child)
            if "impl" in child["inner"] or target["name"] == "_":
                continue
            definition = crate.definition(target["id"])
            if target.get("is_glob"):
                for name, export in self._exports(definition, (*importers, parent)).items():
                    # Two globs can bring the same item, and it is visible if either shows it.
                    if name not in globbed or globbed[name].is_hidden:
                        globbed[name] = export.below(is_hidden(child))
            else:
                export = self._export(definition).below(is_hidden(child))
                named[_NAMESPACES.get(definition.keyword, "type"), target["name"]] = export
        return globbed | named

    def _export(self, definition: Definition) -> _Export:
        """A hidden item stays hidden where it is re-exported, but the items of a hidden module do not."""
        return _Export(definition, self.is_marked_hidden(definition))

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
