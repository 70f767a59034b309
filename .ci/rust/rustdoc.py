"""Reads the JSON that rustdoc writes about one library."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

Json = dict[str, Any]

_KEYWORDS = {
    "module": "mod",
    "extern_crate": "mod",
    "function": "fn",
    "constant": "const",
    "assoc_const": "const",
    "type_alias": "type",
    "assoc_type": "type",
    "proc_macro": "macro",
    "proc_attribute": "macro",
    "proc_derive": "macro",
}


def tagged(value: Json | str) -> tuple[str, Any]:
    """Returns the variant and the content of one of rustdoc's enums."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def member_name(item: Json) -> str:
    """Names an item of a trait or of an `impl` block."""
    return f"{_KEYWORDS[tagged(item['inner'])[0]]} {item['name']}"


def is_hidden(item: Json) -> bool:
    """Whether an item, a `use` or an `impl` block is `#[doc(hidden)]` itself."""
    return {"other": "#[doc(hidden)]"} in item["attrs"]


class Definition(NamedTuple):
    """Identifies an item across crates, by the place where it is defined, which may be private."""

    keyword: str
    path: tuple[str, ...]

    def nearest(self, paths: Iterable[str]) -> str:
        """Prefers a path in the item's crate, then one with its name, then a short one."""

        def distance(path: str) -> tuple[bool, bool, int, str]:
            parts = path.split("::")
            return parts[0] != self.path[0], parts[-1] != self.path[-1], len(parts), path

        return min(paths, key=distance)


class Crate:
    """What rustdoc has written about one library."""

    def __init__(self, file: Path) -> None:
        self._json: Json = json.loads(file.read_bytes())
        self.root = self.definition(self._json["root"])

    def item(self, id: int) -> Json:
        return self._json["index"][str(id)]

    def definition(self, id: int) -> Definition:
        if not self.has_path(id) and "module" in self.item(id)["inner"]:
            # A private module, which a glob exports from, has no path.
            return Definition("mod", (*self.root.path, str(id)))
        summary = self._json["paths"][str(id)]
        return Definition(_KEYWORDS.get(summary["kind"]) or summary["kind"], tuple(summary["path"]))

    def own_items(self) -> Iterator[Json]:
        return (item for item in self._json["index"].values() if item["crate_id"] == 0)

    def has_path(self, id: int) -> bool:
        return str(id) in self._json["paths"]

    def target(self, type: Json) -> Definition | None:
        """Returns the definition of a type that is written as a path."""
        path = type.get("resolved_path")
        return self.definition(path["id"]) if path and self.has_path(path["id"]) else None

    def name(self, path: Json) -> str:
        """Names a type or trait without its module, since that may change."""
        name = self.definition(path["id"]).path[-1] if self.has_path(path["id"]) else path["path"].split("::")[-1]
        bracketed: Json = (path["args"] or dict[str, Any]()).get("angle_bracketed", {"args": []})
        types = [self._type(argument["type"]) for argument in bracketed["args"] if "type" in argument]
        return f"{name}<{', '.join(types)}>" if types else name

    def _type(self, type: Json) -> str:
        if "resolved_path" in type:
            return self.name(type["resolved_path"])
        if "borrowed_ref" in type:
            return "&" + self._type(type["borrowed_ref"]["type"])
        if "slice" in type:
            return f"[{self._type(type['slice'])}]"
        if "tuple" in type:
            return f"({', '.join(map(self._type, type['tuple']))})"
        return type.get("primitive", "_")

    def fields(self, item: Json) -> tuple[list[Json], bool]:
        """Returns the public fields of a struct or variant, and whether a program can rely on there being no others."""
        kind, shape = tagged(tagged(item["inner"])[1]["kind"])
        ids: list[int | None] = []
        if kind == "tuple":
            ids = shape
        elif shape:
            ids = [*shape["fields"], None] if shape["has_stripped_fields"] else shape["fields"]
        is_exhaustive = None not in ids and "non_exhaustive" not in item["attrs"]
        return [self.item(id) for id in ids if id is not None], is_exhaustive
