"""Outputs of the program's own functions, whose annotations Python never checks. One that does not fit gives a warning
in place of an error, since its function has had its effect.
"""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from enum import Enum
from typing import Any, cast

from pydantic_core import from_json

from .._callables import Described
from .._outputs import Unwritable
from .._shapes import Path, dotted
from .._values import MASK, encode, encode_plain, parts
from . import frameworks
from .identity import EXACT, canonical
from .packing import INTEGERS, Unpackable, fields, pack, unpack
from .returns import Returns, Unfit, not_plain, output_of
from .scope import Call
from .warnings import warn

# An output that no annotation describes is packed.
_PACKED = b'{"$packed":'
_ROOT: Path = ("output",)
_DEEPEST = 100
_LONG_NUMBER = re.compile(rb"\d{19}")


class Lenient(Returns):
    """The output of a declared tool or workflow."""

    def take(self, call: Call, data: bytes) -> Any:
        try:
            return self.read(data)
        except Unfit as unfit:
            _warn(call, unfit.advice)
            return from_json(data)


class OfStep(Lenient):
    """The output of a step, which is compared with what comes back."""

    def keep(self, call: Call, value: object) -> bytes:
        if (kind := type(value)) in self.exact:
            data = encode_plain(value)
            # Other text may have had surrogates.
            if kind is not str or data.isascii():
                call.read_back = (data, value)
            return data
        if self._output is None:
            return self._keep_untyped(call, value)
        try:
            data = self.write(value)
        except Unwritable:
            if self._output.layout.has_secrets or not (data := _framework_form(call, value) or _json_form(value)):
                raise
            return data
        try:
            stored = encode_plain(_as_stored(from_json(data))) if _LONG_NUMBER.search(data) else data
            back = self.read(stored)
        except Exception:
            # The caller meets it again.
            return _framework_form(call, value) or data
        if (place := _difference(value, back, _ROOT)) is None:
            call.read_back = (stored, back)
            return data
        is_narrowed = fields(back) is not None and not frameworks.is_theirs(back)
        if not is_narrowed and (packed := _framework_form(call, value)):
            return packed
        _warn(call, f"comes back changed at {_general(place)}; declare a type that describes it exactly, or none")
        return data

    def take(self, call: Call, data: bytes) -> Any:
        if not data.startswith(_PACKED):
            return super().take(call, data)
        try:
            return unpack(from_json(data)["$packed"])
        except Exception as error:
            raise TypeError(f"the recorded output of {self.what} cannot be built again: {error}") from error

    def _keep_untyped(self, call: Call, value: object) -> bytes:
        found = not_plain(value, _ROOT)
        if not found and not (data := encode_plain(value)).startswith(_PACKED):
            return data
        if data := _packed(call, value):
            return data
        if not (found and (data := _json_form(value))):
            return self.write(value)
        _warn(call, f"has a {found[1]} at {_general(found[0])}, which comes back as JSON; return plain data there")
        return data


def of_step(what: str, described: Described) -> Returns:
    """The return type of a step."""
    try:
        hint = described.hint("return")
    except NameError as error:
        return OfStep(what, None, f"its return type cannot be read ({error}), so define that at the top of the module")
    return OfStep(what, None if hint is Any else output_of(hint))


def _warn(call: Call, text: str) -> None:
    place = f" at {call.place}" if call.place else ""
    warn(call.scope, "changed_value", f"the output of {call.form.what}{place} {text}", call.step)


def _packed(call: Call, value: object) -> bytes | None:
    # An undo is a tool, which gets plain JSON.
    if not call.form.undo:
        with suppress(Unpackable):
            return b"%b%b}" % (_PACKED, encode_plain(pack(value, _ROOT)))
    return None


def _framework_form(call: Call, value: object) -> bytes | None:
    return _packed(call, value) if _has_framework_value(value, 3) else None


def _has_framework_value(value: object, depth: int) -> bool:
    if frameworks.is_theirs(value):
        return True
    return depth > 0 and any(_has_framework_value(part, depth - 1) for _, part in parts(value))


def _json_form(value: object) -> bytes | None:
    """A secret has none, and neither has an iterator."""
    with suppress(Exception):
        canonical(value)
        return None if MASK.encode() in (data := encode(value)) else data
    return None


def _as_stored(data: Any) -> Any:
    """JSON data as the node keeps it."""
    if isinstance(data, list):
        return [_as_stored(item) for item in cast(list[Any], data)]
    if isinstance(data, dict):
        return {name: _as_stored(item) for name, item in cast(dict[str, Any], data).items()}
    return str(data) if isinstance(data, int) and data not in INTEGERS else data


def _general(path: Path) -> str:
    """The same for all items, so that a loop gives one warning."""
    return dotted(tuple(0 if isinstance(part, int) else part for part in path[:6])).replace("[0]", "[]")


def _difference(value: Any, back: Any, path: Path) -> Path | None:
    """The first place at which two values differ, apart from tuple and list, private attributes and NaN."""
    if type(value) in EXACT and type(back) in EXACT:
        return None if value == back else path
    if value is back or isinstance(value, Iterator) or len(path) > _DEEPEST:
        return None
    if isinstance(value, float) and math.isnan(value):
        return None
    if hasattr(value, "__crane_json__"):
        return None if hasattr(back, "__crane_json__") else path
    if (own := fields(value)) is not None:
        if type(back) is not type(value):
            return path
        value = {name: one for name, one in own.items() if not name.startswith("_")}
        back = {name: one for name, one in (fields(back) or {}).items() if name in value}
    # These are equal to what comes back for them, but behave differently.
    if isinstance(value, Enum | defaultdict | Counter) and type(cast(object, value)) is not type(back):
        return path
    if isinstance(value, datetime) and hasattr(value.tzinfo, "key") and value.tzinfo != getattr(back, "tzinfo", None):
        return path
    if isinstance(value, Mapping) and isinstance(back, Mapping):
        ours, theirs = cast(Mapping[Any, Any], value), cast(Mapping[Any, Any], back)
        if ours.keys() != theirs.keys():
            return path
        return next(filter(None, (_difference(ours[key], theirs[key], (*path, str(key))) for key in ours)), None)
    if isinstance(value, list | tuple) and isinstance(back, list | tuple):
        items, others = cast(list[Any], value), cast(list[Any], back)
        if len(items) != len(others):
            return path
        return next(filter(None, (_difference(one, others[at], (*path, at)) for at, one in enumerate(items))), None)
    with suppress(Exception):
        if value == back:
            return None
    return path
