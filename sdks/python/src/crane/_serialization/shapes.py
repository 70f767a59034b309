"""Where a declared type has records and secrets. It is read from pydantic's core schemas."""

from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal, cast

Path = tuple[str | int, ...]
Schema = Mapping[str, Any]

_CONTAINERS: dict[str, Any] = {"list": list, "set": set, "frozenset": frozenset, "generator": list, "deque": deque}
_RECORDS = ("model", "dataclass", "typed-dict")
_MAPPINGS: dict[str, Any] = {"dict": dict, "ordered-dict": OrderedDict}


@dataclass(eq=False)
class Member:
    """A field of a record."""

    name: str
    written: str
    """Its name in an output."""
    accepted: list[Path]
    """Where pydantic looks for it in an input."""
    shape: "Shape"
    is_required: bool
    is_excluded: bool
    constants: list[object] | None
    """Its values in JSON, if it is a `Literal`."""
    default: Schema

    @property
    def names(self) -> list[str]:
        """All names that it can have in a dictionary."""
        return [self.name, self.written, *(str(path[0]) for path in self.accepted if len(path) == 1)]


@dataclass(eq=False)
class Record:
    """A model, a dataclass or a `TypedDict`."""

    kind: Literal["model", "dataclass", "typed-dict"]
    cls: Any
    extra: str
    """What happens to unknown fields: ignore, allow or forbid."""
    is_root: bool = False
    members: list[Member] = field(default_factory=list[Member])
    renamed: list[Member] = field(default_factory=list[Member])
    """The members that pydantic would not find under the name that it writes."""

    def distance(self, fields: Mapping[str, Any]) -> tuple[int, int, int, int]:
        """Counts the wrong tags in a dictionary, its missing fields, unknown ones, and those that need a new name."""
        known: set[str] = set()
        wrong = missing = 0
        for member in self.members:
            names = fields.keys() & {*member.names, *(str(path[0]) for path in member.accepted)}
            known |= names
            missing += member.is_required and not names
            if member.constants:
                wrong += any(getattr(fields[name], "value", fields[name]) not in member.constants for name in names)
        return wrong, missing, len(fields.keys() - known), sum(member.written in fields for member in self.renamed)


@dataclass(eq=False)
class Items:
    """A list, set, tuple or iterator. The last shape is that of all further items."""

    make: Any
    shapes: "list[Shape]"
    is_iterable: bool = False
    """Whether it is declared as an iterable, for which a list stands."""

    def at(self, place: int) -> "Shape":
        """The shape of an item."""
        return self.shapes[min(place, len(self.shapes) - 1)]


@dataclass(eq=False)
class Values:
    """A dictionary with keys of any name."""

    make: Any
    shape: "Shape"


@dataclass(eq=False)
class Choice:
    """A union. It `is_open` if it also has a dictionary or `Any`, which can hold every object."""

    shapes: "list[Shape]"
    is_open: bool


class Hidden:
    """One of pydantic's secret types."""


Shape = Record | Items | Values | Choice | Hidden | None
"""`None` stands for every type that has neither records nor secrets."""


class Layout:
    """The shape of a whole type, as a parameter reads it or as an output is written."""

    def __init__(self, schema: Schema, *, is_output: bool) -> None:
        self.records: list[Record] = []
        self.has_secrets = False
        self.has_iterables = False
        """Whether pydantic reads a part as an iterator, which its first use would use up."""
        self._is_output = is_output
        self._definitions: dict[str, Schema] = {}
        self._known: dict[int, Record] = {}
        self._following: set[str] = set()
        self.shape: Shape = None
        # A type may bring a schema of its own making, which pydantic alone understands.
        with suppress(LookupError):
            self.shape = self._read(schema)
        self.has_renamed = any(record.renamed for record in self.records)

    def record(self, schema: Schema) -> Record | None:
        """The record that was read from a part of the schema."""
        return self._known.get(id(schema))

    def _read(self, schema: Schema | None) -> Shape:
        if schema is None:
            return None
        kind = schema["type"]
        serialization: Schema = schema.get("serialization") or {}
        if _is_secret(serialization.get("function")):
            self.has_secrets = True
            return Hidden()
        # `SerializeAsAny` asks for the fields of the value's own class.
        if self._is_output and serialization.get("schema", serialization).get("type") == "any":
            return None
        if kind in _RECORDS:
            return self._known.get(id(schema)) or self._record(schema)
        if kind == "definitions":
            self._definitions.update((definition["ref"], definition) for definition in schema["definitions"])
        if kind == "definition-ref":
            return self._follow(schema["schema_ref"])
        if kind in ("union", "tagged-union"):
            return self._choice(schema["choices"])
        if kind in _MAPPINGS:
            shape = self._read(schema.get("values_schema"))
            return Values(_MAPPINGS[kind], shape) if shape else None
        if kind in _CONTAINERS:
            self.has_iterables |= kind == "generator"
            items = self._items(_CONTAINERS[kind], [schema.get("items_schema")])
            return Items(items.make, items.shapes, True) if isinstance(items, Items) and kind == "generator" else items
        if kind == "tuple":
            return self._items(tuple, schema["items_schema"])
        if kind in ("call", "named-tuple"):
            parts = schema.get("fields") or schema["arguments_schema"]["arguments_schema"]
            return self._items(tuple, [part["schema"] for part in parts])
        if kind == "json":
            return None
        return self._read(schema.get("schema") or schema.get("lax_schema") or schema.get("json_schema"))

    def _follow(self, reference: str) -> Shape:
        schema = self._definitions.get(reference)
        # An alias that contains itself, and no record in between, would be followed for ever.
        if reference in self._following:
            return None
        self._following.add(reference)
        shape = self._read(schema)
        self._following.discard(reference)
        return shape

    def _items(self, make: Any, schemas: list[Any]) -> Shape:
        shapes = [self._read(schema) for schema in schemas]
        return Items(make, shapes) if any(shapes) else None

    def _choice(self, choices: Any) -> Shape:
        listed: list[Any] = list(cast(Schema, choices).values() if isinstance(choices, dict) else choices)
        schemas: list[Schema] = [choice[0] if isinstance(choice, tuple) else choice for choice in listed]
        read = [(schema, self._read(schema)) for schema in schemas]
        is_open = any(shape is None and schema["type"] in ("any", *_MAPPINGS) for schema, shape in read)
        shapes: list[Shape] = []
        for _, shape in read:
            shapes += shape.shapes if isinstance(shape, Choice) else [shape] if shape else []
        return Choice(shapes, is_open) if shapes else None

    def _record(self, schema: Schema) -> Record:
        config: Schema = schema.get("config") or {}
        extra = schema.get("extra_behavior") or config.get("extra_fields_behavior") or "ignore"
        record = self._known[id(schema)] = Record(
            schema["type"], schema.get("cls"), extra, bool(schema.get("root_model"))
        )
        self.records.append(record)
        following, self._following = self._following, set()
        if record.is_root:
            record.members = [self._member("root", {"schema": schema["schema"]}, config)]
        else:
            while "fields" not in schema or schema["type"] == "dataclass":
                schema = schema["schema"]
            fields: Any = schema["fields"]
            named: Any = (
                [(one["name"], one) for one in fields] if schema["type"] == "dataclass-args" else fields.items()
            )
            record.members = [self._member(name, one, config) for name, one in named if not one.get("init_only")]
        self._following = following
        for member in record.members:
            others = {path[0] for other in record.members if other is not member for path in other.accepted}
            if (member.written,) not in member.accepted and member.written not in others and not member.is_excluded:
                record.renamed.append(member)
        return record

    def _member(self, name: str, declared: Schema, config: Schema) -> Member:
        schema: Schema = declared["schema"]
        alias = declared.get("validation_alias") if config.get("validate_by_alias", True) else None
        accepted = _paths(alias) if alias else []
        if not accepted or config.get("populate_by_name") or config.get("validate_by_name"):
            accepted.append((name,))
        is_excluded = bool(declared.get("serialization_exclude"))
        has_default = schema["type"] == "default"
        inner: Schema = schema["schema"] if has_default else schema
        return Member(
            name=name,
            written=declared.get("serialization_alias") or name,
            accepted=accepted,
            shape=None if self._is_output and is_excluded else self._read(schema),
            is_required=not has_default and declared.get("required", True),
            is_excluded=is_excluded,
            constants=[getattr(one, "value", one) for one in inner["expected"]] if inner["type"] == "literal" else None,
            default=schema if has_default else {},
        )


def _paths(alias: Any) -> list[Path]:
    if isinstance(alias, str):
        return [(alias,)]
    return [tuple(path) for path in alias] if isinstance(alias[0], list) else [tuple(alias)]


def _is_secret(serializer: object) -> bool:
    name: str = getattr(serializer, "__qualname__", "")
    return getattr(serializer, "__module__", "") == "pydantic.types" and "secret" in name.lower()


def with_lists(value: Any) -> Any:
    """Puts lists in place of the iterators in a value that pydantic has just read. Raises `ValidationError`."""
    if isinstance(value, Iterator | list):
        return [with_lists(item) for item in cast(Iterable[Any], value)]
    if type(value) is tuple:
        return tuple(map(with_lists, cast(Iterable[Any], value)))
    is_record = hasattr(value, "__pydantic_fields_set__") or hasattr(value, "__dataclass_fields__")
    members: Any = getattr(value, "__dict__", None) if is_record else value
    if isinstance(members, dict):
        for name, item in cast(dict[Any, Any], members).items():
            members[name] = with_lists(item)
    return value


def dotted(path: Path) -> str:
    """A path as plans write it, such as `output.items[0].id`."""
    return "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in path).removeprefix(".")


def attribute(record: Record, value: Any, name: str) -> Any:
    """A field of an instance of the record; `None` if it lacks the field."""
    return value.get(name) if record.kind == "typed-dict" else getattr(value, name, None)


def is_instance(record: Record, value: object) -> bool:
    """Whether the value is one of the record, or of a subclass."""
    return isinstance(value, dict if record.kind == "typed-dict" else record.cls)


def walk(shape: Shape, value: Any, path: Path) -> Iterator[tuple[Path, Record | Hidden, Any]]:
    """Yields the records and the secrets in a value of that shape. It leaves iterators alone."""
    if isinstance(shape, Hidden):
        yield path, shape, value
    elif isinstance(shape, Record) and is_instance(shape, value):
        yield path, shape, value
        for member in shape.members:
            if member.shape:
                inside = path if shape.is_root else (*path, member.written)
                yield from walk(member.shape, attribute(shape, value, member.name), inside)
    elif isinstance(shape, Values) and isinstance(value, Mapping):
        for key, item in cast(Mapping[object, object], value).items():
            yield from walk(shape.shape, item, (*path, str(key)))
    elif isinstance(shape, Items) and isinstance(value, list | tuple | set | frozenset | deque):
        for place, item in enumerate(cast(Iterable[object], value)):
            yield from walk(shape.at(place), item, (*path, place))
    elif isinstance(shape, Choice):
        exact = [one for one in shape.shapes if isinstance(one, Record) and one.cls is type(value)]
        seen: set[tuple[Path, type]] = set()
        for one in exact[:1] or shape.shapes:
            for found in walk(one, value, path):
                if (found[0], type(found[1])) not in seen:
                    seen.add((found[0], type(found[1])))
                    yield found
