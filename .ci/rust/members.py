"""Collects the members of each public item: its signature, fields, variants, methods and implemented traits."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from rustdoc import Crate, Definition, Json, is_hidden, member_name, tagged
from signatures import Scope
from surface import AUTOMATIC_TRAITS, EXHAUSTIVE, PATH, Item, Member, Surface
from workspace import Workspace

_UNSTABLE_TRAITS = ("StructuralPartialEq", "TrivialClone")


def surface_of(workspace: Workspace) -> Surface:
    """Returns every public path."""
    members, surface = _Members(workspace), Surface()
    for definition, paths in workspace.paths.items():
        visible = workspace.visible_paths.get(definition, [])
        hidden = frozenset(f"{definition.keyword} {path}" for path in paths if path not in visible)
        home = f"{definition.keyword} {workspace.homes[definition]}"
        item = Item(home, frozenset(members.of(definition)), hidden, workspace.is_marked_hidden(definition))
        surface |= {f"{definition.keyword} {path}": item for path in paths}
    return surface


class _Members:
    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self._by_home = {home: definition for definition, home in workspace.homes.items()}
        self._implemented: defaultdict[Definition, set[Member]] = defaultdict(set)
        self._dereferenced: dict[Definition, Definition | None] = {}
        for crate in workspace.crates:
            for item in crate.own_items():
                if (block := item["inner"].get("impl")) and not (block["blanket_impl"] or block["is_negative"]):
                    self._add_impl(crate, item)

    def of(self, definition: Definition) -> Iterator[Member]:
        """A type also has the fields to which it dereferences."""
        if definition not in self._workspace.items:
            yield Member("signature", "::".join(definition.path))
            return
        crate, item = self._workspace.items[definition]
        scope, (kind, inner) = Scope(self._workspace, crate), tagged(item["inner"])
        if kind != "module" and kind != "variant":
            yield from _declared("signature", scope.declaration(item), item)
        yield from self._implemented[definition]
        if (target := self._dereferenced.get(definition)) and target.keyword == "struct":
            yield from (member for member in self.of(target) if member.name.startswith("field "))
        if read := {"struct": _of_struct, "enum": _of_enum, "trait": _of_trait}.get(kind):
            yield from read(scope.within(inner["generics"]), item)

    def _add_impl(self, crate: Crate, impl: Json) -> None:
        block = impl["inner"]["impl"]
        scope = Scope(self._workspace, crate).within(block["generics"])
        type = scope.type(block["for"])
        scope = scope.with_self(type)
        header = f"{scope.path(block['trait'])} for {type}" if block["trait"] else type
        # In `impl From<Id> for String`, the owner is `Id`.
        named = [self._by_home[path] for path in PATH.findall(f"{type} {header}") if path in self._by_home]
        if not named:
            return
        owner = named[0]
        # Most headers say no more than the names of the member and its owner.
        is_plain = type == self._workspace.homes[owner] and "<" not in header
        header = "" if is_plain else scope.generic(block["generics"], header)
        # As in rustdoc, a block that is about a hidden type or trait is hidden with it.
        is_left_out = is_hidden(impl) or any(other not in self._workspace.visible_paths for other in named)
        self._implemented[owner].update(_hidden_if(is_left_out, self._of_impl(scope, block, owner, header)))

    def _of_impl(self, scope: Scope, block: Json, owner: Definition, header: str) -> Iterator[Member]:
        crate = scope.crate
        items = [crate.item(id) for id in block["items"]]
        if not block["trait"]:
            for item in items:
                signature = scope.declaration(item) + (header and f" in {header}")
                yield from _hidden_if(is_hidden(item), _declared(member_name(item), signature, item))
            return
        name = crate.name(block["trait"])
        if name in AUTOMATIC_TRAITS:
            yield Member(f"impl {name}")
        elif not (block["is_synthetic"] or name in _UNSTABLE_TRAITS):
            yield Member(f"impl {name}", header)
        for item in (item for item in items if "assoc_type" in item["inner"]):
            yield Member(f"type {name}.{item['name']}", scope.declaration(item), is_hidden(item))
            if name == "Deref":
                self._dereferenced[owner] = crate.target(item["inner"]["assoc_type"]["type"])


def _hidden_if(condition: bool, members: Iterable[Member]) -> Iterator[Member]:
    return (member._replace(is_hidden=member.is_hidden or condition) for member in members)


def _declared(name: str, signature: str, item: Json) -> Iterator[Member]:
    yield Member(name, signature)
    # This is a member of its own, since a function may become `const`.
    if "function" in item["inner"] and item["inner"]["function"]["header"]["is_const"]:
        yield Member(f"const {name}")


def _fields(scope: Scope, item: Json, variant: str = "") -> Iterator[Member]:
    fields, is_exhaustive = scope.crate.fields(item)
    names = [f"field {variant and variant + '.'}{field['name']}" for field in fields]
    for name, field in zip(names, fields, strict=True):
        yield Member(name, scope.type(field["inner"]["struct_field"]), is_hidden(field))
    if is_exhaustive:
        yield Member(f"{EXHAUSTIVE} {variant}".strip(), ", ".join(names))


def _of_struct(scope: Scope, item: Json) -> Iterator[Member]:
    yield from _fields(scope, item)
    if tagged(item["inner"]["struct"]["kind"])[0] != "plain" and scope.crate.fields(item)[1]:
        yield Member("constructor")


def _of_enum(scope: Scope, item: Json) -> Iterator[Member]:
    variants = {f"variant {found['name']}": found for found in map(scope.crate.item, item["inner"]["enum"]["variants"])}
    for name, variant in variants.items():
        yield Member(name, tagged(variant["inner"]["variant"]["kind"])[0], is_hidden(variant))
        yield from _hidden_if(is_hidden(variant), _fields(scope, variant, variant["name"]))
    if "non_exhaustive" not in item["attrs"]:
        yield Member(EXHAUSTIVE, ", ".join(variants))


def _of_trait(scope: Scope, item: Json) -> Iterator[Member]:
    required: list[str] = []
    for member in map(scope.crate.item, item["inner"]["trait"]["items"]):
        yield Member(member_name(member), scope.declaration(member), is_hidden(member))
        kind, inner = tagged(member["inner"])
        if not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]:
            required.append(f"required {member_name(member)}")
    yield Member(EXHAUSTIVE, ", ".join(required))
    if item["inner"]["trait"]["is_dyn_compatible"]:
        yield Member("dyn compatibility")
