"""Reads values whose validators have run when they were made, so that 5 euros do not become cents twice.

It rewrites a core schema. The user's validators inside models and dataclasses then only build what JSON cannot hold,
such as a class or a private attribute, and change no field.
"""

import copy
import functools
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, cast

from pydantic import BaseModel
from pydantic_core import SchemaValidator, core_schema

from .packing import fields, put

_DATA = ("default", "expected", "metadata", "serialization")
_RECORDS = ("model", "dataclass")
_MODEL_STATE = ("__dict__", "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")


class _Blank:
    """Is built in place of a record, for whose own class pydantic would use the validator that the class has."""

    __slots__ = _MODEL_STATE


def restoring_reader(schema: Any) -> SchemaValidator | None:
    """`None` if the type has no validators."""
    # A type may bring a schema of its own making.
    with suppress(Exception):
        if any(_is_validator(one) or one.get("post_init") or one.get("custom_init") for one in _nodes(schema)):
            return SchemaValidator(_rewritten(schema, False))
    return None


def _nodes(schema: Any) -> Iterator[dict[str, Any]]:
    if is_node := _is_node(schema):
        yield schema
    kind = type(cast(object, schema))
    for key, part in schema.items() if kind is dict else enumerate(schema) if kind in (list, tuple) else ():
        if not (is_node and key in _DATA):
            yield from _nodes(part)


def _is_node(schema: Any) -> bool:
    return type(schema) is dict and isinstance(cast(dict[str, Any], schema).get("type"), str)


def _is_validator(node: dict[str, Any]) -> bool:
    if not node["type"].startswith("function-"):
        return False
    function = node["function"]["function"]
    module = getattr(getattr(function, "func", function), "__module__", None)
    return str(module).partition(".")[0] != "pydantic"


def _is_record(node: dict[str, Any]) -> bool:
    """Whether it is a class whose constructor runs validators, which that of a plain dataclass does not."""
    if node["type"] in _RECORDS:
        return hasattr(node["cls"], "__pydantic_validator__")
    return _is_validator(node) and "schema" in node and _is_record(node["schema"])


def _rewritten(schema: Any, is_inside: bool) -> Any:
    """A validator outside of all records, as in `Annotated[int, ...]`, has not run yet."""
    kind: Any = type(cast(object, schema))
    if kind in (list, tuple):
        return schema.__class__(_rewritten(one, is_inside) for one in schema)
    if not _is_node(schema):
        return {key: _rewritten(one, is_inside) for key, one in schema.items()} if kind is dict else schema
    is_inside = _is_record(schema) or (is_inside and schema["type"] not in _RECORDS)
    node: Any = {key: one if key in _DATA else _rewritten(one, is_inside) for key, one in schema.items()}
    if node["type"] in _RECORDS:
        build, ref = functools.partial(_built, node["cls"], node.pop("post_init", None)), node.pop("ref", None)
        node |= {"cls": _Blank, "custom_init" if node["type"] == "model" else "slots": False}
        return core_schema.no_info_after_validator_function(build, node, ref=ref)
    if not (is_inside and _is_validator(node)):
        return node
    if node["type"] in ("function-before", "function-wrap"):
        return core_schema.union_schema([node["schema"], node], mode="left_to_right", ref=node.pop("ref", None))
    node["function"]["function"] = functools.partial(_unchanged, node["function"]["function"])
    return node


def _built(cls: Any, post_init: object, blank: _Blank) -> object:
    record: Any = object.__new__(cls)
    is_model = issubclass(cls, BaseModel)
    state = {name: getattr(blank, name) for name in _MODEL_STATE if hasattr(blank, name)} if is_model else vars(blank)
    for name, value in state.items():
        object.__setattr__(record, name, value)
    if post_init:
        _unchanged(cls.model_post_init, record, None) if is_model else _unchanged(cls.__post_init__, record)
    return record


def _unchanged(validator: Callable[..., Any], value: Any, *more: object) -> Any:
    """Runs a validator on copies. Its result counts only if that has another type."""
    before = fields(value)
    try:
        if before is None:
            result = validator(copy.deepcopy(value), *more)
            return value if type(result) is type(value) else result
        _assign(value, copy.deepcopy(before))
        validator(value, *more)
    except Exception:
        # It need not accept what it has made itself.
        pass
    _assign(value, before or {})
    return value


def _assign(record: object, members: dict[str, Any]) -> None:
    for name, member in members.items():
        if name in getattr(record, "__dict__", ()):
            vars(record)[name] = member
        else:
            put(record, name, member)
