"""Writes types and signatures in a form that leaves out what callers cannot notice.

Arguments have no names, generic parameters are numbered, all bounds stand in a sorted `where`, and `Self` and the
workspace's aliases are replaced with what they stand for.
"""

import re
from dataclasses import dataclass, field, replace

from rustdoc import Crate, Json, tagged
from workspace import Workspace

_PRELUDE = {"core::option::Option", "core::result::Result", "alloc::string::String", "alloc::vec::Vec"}


@dataclass(frozen=True)
class Scope:
    """A place in a crate, with the generic parameters that are known there."""

    workspace: Workspace
    crate: Crate
    names: dict[str, str] = field(default_factory=dict[str, str])

    def within(self, generics: Json) -> "Scope":
        """Returns the scope inside of an item with these parameters."""
        names = dict(self.names)
        for parameter in _declared(generics):
            names[parameter["name"]] = ("'l" if "lifetime" in parameter["kind"] else "T") + str(len(names))
        return replace(self, names=names)

    def with_self(self, type: str) -> "Scope":
        return replace(self, names=self.names | {"Self": type})

    def declaration(self, item: Json) -> str:
        """Returns the signature of an item, without its members."""
        kind, inner = tagged(item["inner"])
        match kind:
            case "constant" | "assoc_const" | "static":
                return self.type(inner["type"])
            case "function":
                scope = self.within(inner["generics"])
                return scope.generic(inner["generics"], scope._function(inner))
            case "struct" | "enum" | "union" | "trait" | "type_alias" | "assoc_type":
                scope = self.within(inner["generics"])
                text = scope.type(inner["type"]) if inner.get("type") else scope._bounds(inner.get("bounds", []))
                return scope.generic(inner["generics"], f"{kind} {text}".strip())
            case _:
                return ""

    def generic(self, generics: Json, text: str) -> str:
        """Puts parameters before a text, and their bounds behind it."""
        parameters: list[str] = []
        bounds: set[str] = set()
        for parameter in _declared(generics):
            name, (kind, inner) = self.names[parameter["name"]], tagged(parameter["kind"])
            default = self.type(inner["default"]) if kind == "type" and inner["default"] else inner.get("default")
            parameters.append(f"{name} = {default}" if default else name)
            bounds |= {f"{name}: {self.type(inner['type'])}"} if kind == "const" else self._predicates(name, inner)
        for _, inner in map(tagged, generics["where_predicates"]):
            subject = self.type(inner["type"]) if "type" in inner else self._name(inner["lifetime"])
            bounds |= self._predicates(subject, inner)
        text = f"<{', '.join(parameters)}> {text}" if parameters else text
        return f"{text} where {', '.join(sorted(bounds, key=_without_modules))}" if bounds else text

    def type(self, type: Json) -> str:
        kind, inner = tagged(type)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return self._name(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {self._name(inner['len'])}]"
            case "borrowed_ref" | "raw_pointer":
                lifetime = "" if inner.get("lifetime") in (None, "'_") else self._name(inner["lifetime"]) + " "
                sign = "&" if kind == "borrowed_ref" else "*"
                return f"{sign}{lifetime}{'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self._bounds(inner)}"
            case "dyn_trait":
                bounds = [{"trait_bound": bound} for bound in inner["traits"]]
                return "dyn " + self._bounds(bounds + [{"outlives": inner["lifetime"]}] * bool(inner["lifetime"]))
            case "function_pointer":
                return self.within({"params": inner["generic_params"]})._function(inner)
            case "qualified_path":
                return f"<{self.type(inner['self_type'])}>::{inner['name']}{self._arguments(inner['args'])}"
            case _:
                raise ValueError(f"unknown kind of type {kind}; add it to {__file__}")

    def path(self, path: Json) -> str:
        """Names a type or trait of the workspace by its first public path, and any other by its definition."""
        name: str = path["path"].split("::")[-1]
        if self.crate.has_path(path["id"]):
            definition = self.crate.definition(path["id"])
            name = definition.path[-1]
            if definition.keyword == "type" and definition in self.workspace.items:
                return self._expand(*self.workspace.items[definition], path["args"])
            if self.workspace.is_ours(definition):
                name = self.workspace.homes.get(definition, name)
            elif (whole := "::".join(definition.path)) not in _PRELUDE:
                name = whole
        return name + self._arguments(path["args"])

    def _expand(self, crate: Crate, item: Json, arguments: Json | None) -> str:
        alias, scope = item["inner"]["type_alias"], Scope(self.workspace, crate)
        given: list[Json] = arguments["angle_bracketed"]["args"] if arguments else []
        for n, parameter in enumerate(alias["generics"]["params"]):
            default = tagged(parameter["kind"])[1].get("default")
            scope.names[parameter["name"]] = self._argument(given[n]) if n < len(given) else scope.type(default)
        return scope.type(alias["type"])

    def _name(self, name: str) -> str:
        return self.names.get(name, name)

    def _function(self, function: Json) -> str:
        qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if function["header"][f"is_{word}"])
        inputs = [("self: " if name == "self" else "") + self.type(type) for name, type in function["sig"]["inputs"]]
        return f"{qualifiers}fn{self._call(inputs, function['sig']['output'])}"

    def _call(self, inputs: list[str], output: Json | None) -> str:
        return f"({', '.join(inputs)})" + (f" -> {self.type(output)}" if output else "")

    def _arguments(self, arguments: Json | None) -> str:
        if not arguments:
            return ""
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return self._call([self.type(type) for type in inner["inputs"]], inner["output"])
        parts = [self._argument(argument) for argument in inner["args"]]
        for constraint in inner["constraints"]:
            kind, value = tagged(constraint["binding"])
            text = f" = {self._argument(value)}" if kind == "equality" else f": {self._bounds(value)}"
            parts.append(constraint["name"] + text)
        return f"<{', '.join(parts)}>" if parts else ""

    def _argument(self, argument: Json) -> str:
        kind, inner = tagged(argument)
        if kind == "type":
            return self.type(inner)
        return self._name(inner if isinstance(inner, str) else inner["expr"])

    def _predicates(self, subject: str, predicate: Json) -> set[str]:
        bounds = [*map(self._bound, predicate.get("bounds", [])), *map(self._name, predicate.get("outlives", []))]
        return {f"{subject}: {bound}" for bound in bounds}

    def _bounds(self, bounds: list[Json]) -> str:
        return " + ".join(sorted(map(self._bound, bounds), key=_without_modules))

    def _bound(self, bound: Json) -> str:
        kind, inner = tagged(bound)
        if kind == "outlives":
            return self._name(inner)
        if kind == "use":
            return f"use<{', '.join(map(self._argument, inner))}>"
        scope = self.within({"params": inner["generic_params"]})
        return ("?" if inner.get("modifier") == "maybe" else "") + scope.path(inner["trait"])


def _declared(generics: Json) -> list[Json]:
    """Leaves out the parameters that stand for an `impl Trait` among the arguments."""
    return [parameter for parameter in generics["params"] if not tagged(parameter["kind"])[1].get("is_synthetic")]


def _without_modules(bound: str) -> tuple[str, str]:
    """Gives bounds an order that stays when a trait moves."""
    return re.sub(r"\w+::", "", bound), bound
