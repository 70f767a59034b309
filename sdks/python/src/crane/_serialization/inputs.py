"""Reads inputs so that a parameter gets what another tool has returned as the same type."""

from collections.abc import Iterator
from typing import Any, cast

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from .shapes import Choice, Hidden, Items, Layout, Member, Path, Record, Shape, Values, dotted, walk
from .values import MASK


class Misnamed(ValueError):
    """A field has a name from which no input can be made that pydantic reads."""


def with_accepted_names(layout: Layout, data: Any) -> Any:
    """Returns JSON data in which fields also have the names that pydantic reads, and not only those that it writes.

    Raises `Misnamed` for a field that cannot be given such a name.
    """
    return _renamed(layout.shape, data) if layout.has_renamed else data


def _renamed(shape: Shape, data: Any) -> Any:
    if isinstance(shape, Choice):
        return _renamed(_chosen(shape, data), data)
    if isinstance(shape, Record) and shape.is_root:
        return _renamed(shape.members[0].shape, data)
    if isinstance(shape, Items) and isinstance(data, list):
        return [_renamed(shape.at(place), item) for place, item in enumerate(cast(list[Any], data))]
    if not isinstance(data, dict):
        return data
    fields = dict(cast(dict[str, Any], data))
    if isinstance(shape, Values):
        return {key: _renamed(shape.shape, item) for key, item in fields.items()}
    if isinstance(shape, Record):
        for member in shape.members:
            path = next((path for path in member.accepted if _has(fields, path)), None)
            if path is None and member in shape.renamed and member.written in fields:
                # Where it does no harm, the written name stays for validators that look for it.
                value = fields[member.written] if shape.extra == "ignore" else fields.pop(member.written)
                fields = _with(fields, _free_path(member), _renamed(member.shape, value))
            elif path and member.shape and len(path) == 1:
                fields[str(path[0])] = _renamed(member.shape, fields[str(path[0])])
    return fields


def _chosen(choice: Choice, data: Any) -> Shape:
    """The member of a union that the data was most likely written from."""
    records = [shape for shape in choice.shapes if isinstance(shape, Record) and not shape.is_root]
    if isinstance(data, dict) and records:
        fields = cast(dict[str, Any], data)
        best = min(records, key=lambda record: record.distance(fields))
        if not choice.is_open or not any(best.distance(fields)[:3]):
            return best
    kind = Values if isinstance(data, dict) else Items
    return next((shape for shape in choice.shapes if isinstance(shape, kind)), None)


def _has(data: Any, path: Path) -> bool:
    try:
        for part in path:
            data = data[part]
    except (LookupError, TypeError):
        return False
    return True


def _free_path(member: Member) -> Path:
    for path in member.accepted:
        if all(isinstance(part, str) or part == 0 for part in path):
            return path
    raise Misnamed(f"{member.written}: is only read as {dotted(member.accepted[0])}; set populate_by_name=True")


def _with(data: Any, path: Path, value: Any) -> Any:
    if not path:
        return value
    if path[0] == 0:
        return [_with(None, path[1:], value)]
    fields = cast(dict[Any, Any], data) if isinstance(data, dict) else dict[Any, Any]()
    return {**fields, path[0]: _with(fields.get(path[0]), path[1:], value)}


def masks(layout: Layout, value: object) -> Iterator[Path]:
    """Yields the places of the secrets that have been read from their own mask."""
    for path, shape, found in walk(layout.shape, value, ()) if layout.has_secrets else ():
        if isinstance(shape, Hidden) and hasattr(found, "get_secret_value"):
            content = found.get_secret_value()
            text = content.decode(errors="replace") if isinstance(content, bytes) else content
            if isinstance(text, str) and text == MASK:
                yield path


class InputSchema(GenerateJsonSchema):
    """Makes JSON Schemas that accept a field under its written name, too."""

    def generate(self, schema: Any, mode: Any = "validation") -> JsonSchemaValue:
        self._layout = Layout(schema, is_output=False)
        return super().generate(schema, mode)

    def model_schema(self, schema: Any) -> JsonSchemaValue:
        return self._widened(schema, super().model_schema(schema))

    def dataclass_schema(self, schema: Any) -> JsonSchemaValue:
        return self._widened(schema, super().dataclass_schema(schema))

    def typed_dict_schema(self, schema: Any) -> JsonSchemaValue:
        return self._widened(schema, super().typed_dict_schema(schema))

    def _widened(self, schema: Any, json_schema: JsonSchemaValue) -> JsonSchemaValue:
        record = self._layout.record(schema)
        properties: dict[str, Any] = json_schema.get("properties", {})
        for member in record.renamed if record else ():
            names = [*(path[0] for path in member.accepted if len(path) == 1), member.name]
            name = next((name for name in names if name in properties), None)
            if name is None or name == member.written:
                continue
            if record and record.extra == "forbid":
                properties[member.written] = properties[str(name)]
            if name in json_schema.get("required", ()):
                json_schema["required"].remove(name)
                either = {"anyOf": [{"required": [name]}, {"required": [member.written]}]}
                json_schema.setdefault("allOf", []).append(either)
        return json_schema
