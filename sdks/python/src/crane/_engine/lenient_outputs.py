"""Outputs of the program's own functions, whose annotations Python never checks. One that does not fit gives a warning
in place of an error, since its function has had its effect.
"""

import functools
import itertools
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from enum import Enum
from typing import Any, cast

from pydantic_core import from_json

from .._serialization import frameworks, numbers, table_rows
from .._serialization.outputs import Unwritable
from .._serialization.packing import Unpackable, fields, pack, unpack
from .._serialization.plain import is_built_in, round_trip
from .._serialization.shapes import Path, dotted, walk
from .._serialization.values import MASK, encode, encode_plain, parts
from .._support.callables import Described
from .call import Call
from .identity import EXACT, canonical, digest
from .recorded_outputs import Returns, Unfit, not_plain, output_of
from .warnings import warn

# An output that no annotation describes is packed.
_PACKED = b'{"$packed":'
_ROOT: Path = ("output",)
_DEEPEST = 100
_MOST_NUMBERS = 8


class Lenient(Returns):
    """The output of a declared tool or workflow."""

    def take(self, call: Call, data: bytes) -> Any:
        try:
            value = self.read(data)
        except Unfit as unfit:
            _warn(call, unfit.advice)
            return from_json(data)
        if not call.origin:
            self.check_numbers(call, data, value)
        return value

    def validated_again(self, value: object, data: bytes, root: Path = _ROOT) -> str | None:
        """What to say of an instance that its validators change whenever it is read, as from euros to cents."""
        with suppress(Exception):
            if self._has_validated(value) and _difference(value, back := self.read(data), root):
                place = _difference(self._build(data, is_validated=True), back, root)
                if place and not self._is_settled(back):
                    advice = "make the validators leave a converted value alone, or convert it outside of the class"
                    return f"is changed again by its validators at {general(place)} when it is read; {advice}"
        return None

    def _has_validated(self, value: object) -> bool:
        if not (self._output and self._output.restorer):
            return False
        return any(fields(found) is not None for _, _, found in walk(self._output.layout.shape, value, ()))

    def _is_settled(self, back: object) -> bool:
        """Validators that leave their own result alone have only changed what they had not seen yet."""
        with suppress(Exception):
            return _difference(back, self.read(self.write(back)), _ROOT) is None
        return False

    def check_numbers(self, call: Call, data: bytes, value: object) -> None:
        """Only the type tells whether a string of digits was an integer in the process that has returned it."""
        for other in itertools.islice(numbers.unquoted(data), _MOST_NUMBERS):
            with suppress(Exception):
                if place := _difference(value, self.read(other), _ROOT):
                    problem = f"has digits at {general(place)} that may have been an integer above 64 bits"
                    advice = "declare that field as only int or only str"
                    return _warn(call, f"{problem}, and come back as a string; {advice}")


class OfStep(Lenient):
    """The output of a step, which is compared with what comes back."""

    @functools.cached_property
    def _has_floats(self) -> bool:
        return bool(self._output) and "'float'" in repr(self._output.adapter.core_schema)

    @functools.cached_property
    def _has_rows(self) -> bool:
        return bool(self._output) and table_rows.occur_in(self._output.layout)

    def _build(self, data: bytes, is_validated: bool) -> Any:
        value = super()._build(data, is_validated)
        return numbers.with_integers(value, from_json(data)) if self._has_floats else value

    def write(self, value: object) -> bytes:
        data = super().write(value)
        if self._has_floats and b".0" in data:
            return encode_plain(numbers.with_integers(from_json(data), value))
        return data

    def keep(self, call: Call, value: object) -> bytes:
        if (kind := type(value)) in self.exact:
            data = encode_plain(value)
            # Other text may have had surrogates.
            if kind is not str or data.isascii():
                call.body.read_back = (data, value)
            return data
        if self._output is None:
            return self._keep_untyped(call, value)
        try:
            data = self.write(value)
        except Unwritable:
            if self._output.layout.has_secrets or not (data := _framework_form(call, value) or json_form(value)):
                raise
            return data
        try:
            stored = numbers.as_stored(data)
            back = self.read(stored)
        except Unfit:
            # The caller meets it again.
            return _framework_form(call, value) or data
        except Exception:
            return _framework_form(call, value) or self._keep_validated(call, value, data) or data
        if self._has_rows and (row := table_rows.find(value, back, _ROOT)):
            if packed := _packed(call, value):
                return packed
            _warn(call, f"comes back changed, because {general(row[0])} {row[1]}")
            return data
        if _is_same_plain(value, back) or (place := _difference(value, back, _ROOT)) is None:
            call.body.read_back = (stored, back)
            return data
        is_narrowed = fields(back) is not None and not frameworks.is_theirs(back)
        if not is_narrowed and (packed := _framework_form(call, value)):
            return packed
        if _difference(value, back, _ROOT, has_zones=False) is None and (packed := _packed(call, value)):
            return packed
        if (again := self.validated_again(value, stored)) and (kept := self._keep_validated(call, value, data)):
            return kept
        advice = "declare a return type that describes it exactly, or remove the return type"
        _warn(call, again or f"comes back changed at {general(place)} once it is saved as JSON; {advice}")
        return data

    def take(self, call: Call, data: bytes) -> Any:
        if not data.startswith(_PACKED):
            if self._output and self._output.restorer:
                with suppress(Unfit):
                    if validated_mark(call, data) in call.scope.attempt.record.values:
                        return self._build(data, is_validated=True)
                self._check_unmarked(call, data)
            return super().take(call, data)
        try:
            return unpack(from_json(data)["$packed"])
        except Exception as error:
            advice = "restore its classes as they were when the step ran, and retry the run"
            raise TypeError(f"the recorded output of {self.what} cannot be built again: {error}; {advice}") from error

    def misfit(self, data: bytes) -> str | None:
        # A person may copy a late result, which the step itself has packed.
        return None if data.startswith(_PACKED) else super().misfit(data)

    def found(self, value: object, may_pack: bool) -> bytes:
        """Like `keep`, for what a look-up has found. That proves an effect, so it raises for all that does not fit."""
        if self._output:
            data = self.write(value)
            back = self.read(stored := numbers.as_stored(data))
            if isinstance(value, bool) and back is not value:
                raise Unfit("its result is not a bool")
            if not self.validated_again(value, stored):
                if not (is_same(value, back) and _difference(value, back, _ROOT) and may_pack):
                    return data
            elif not (may_pack and self._is_packable):
                raise Unfit("its validators would change it again")
        elif not (may_pack and not_plain(value, _ROOT)):
            return json_form(value) or self.write(value)
        return b"%b%b}" % (_PACKED, encode_plain(pack(value, _ROOT)))

    def _check_unmarked(self, call: Call, data: bytes) -> None:
        """A fork or an evaluation may take over an output without its mark."""
        if call.body.written is None and (call.form.undo or not self._is_packable):
            with suppress(Exception):
                if problem := self.validated_again(self._build(data, is_validated=True), data):
                    _warn(call, f"would differ in a fork or an evaluation of this run, where it {problem}")

    def _keep_validated(self, call: Call, value: object, data: bytes) -> bytes | None:
        """Records instances that only their validators keep from coming back: packed, or else as JSON with a mark."""
        with suppress(Exception):
            stored, attempt = numbers.as_stored(data), call.scope.attempt
            if self._has_validated(value) and not _difference(value, self._build(stored, is_validated=True), _ROOT):
                if self._is_packable and (packed := _packed(call, value)):
                    return packed
                mark = validated_mark(call, stored)
                with attempt.host.lock:
                    attempt.remember(call.scope, mark, True)
                return data
        return None

    @functools.cached_property
    def _is_packable(self) -> bool:
        """Packing loses private attributes, repeats `model_post_init`, and stores excluded fields."""
        return not any(
            getattr(record.cls, "__pydantic_post_init__", None) or any(one.is_excluded for one in record.members)
            for record in (self._output.layout.records if self._output else ())
        )

    def _keep_untyped(self, call: Call, value: object) -> bytes:
        if (both := round_trip(value)) and not both[0].startswith(_PACKED):
            call.body.read_back = both
            return both[0]
        found = not_plain(value, _ROOT)
        if not found and not (data := encode_plain(value)).startswith(_PACKED):
            return data
        if data := _packed(call, value):
            return data
        if not (found and (data := json_form(value))):
            return self.write(value)
        advice = "return a str, number, list or dict there"
        _warn(call, f"has a {found[1]} at {general(found[0])}, which loses its type when saved as JSON; {advice}")
        return data


def of_step(what: str, described: Described) -> OfStep:
    """The return type of a step."""
    try:
        hint = described.hint("return")
    except NameError as error:
        return OfStep(what, None, f"its return type cannot be read ({error}), so define that at the top of the module")
    return OfStep(what, None if hint is Any else output_of(hint))


def is_packed(data: bytes) -> bool:
    """Whether a recorded output names its classes."""
    return data.startswith(_PACKED)


def _warn(call: Call, text: str) -> None:
    place = f" at {call.place}" if call.place else ""
    warn(call.scope, "changed_value", f"the output of {call.form.what}{place} {text}", call.step)


def validated_mark(call: Call, data: bytes) -> str:
    """The id of the value which says that the step has validated this output, and not one that a person has given."""
    return f":validated.{digest(call.id, b'output', canonical(from_json(data)))}"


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


def json_form(value: object) -> bytes | None:
    """A secret has none, and neither has an iterator."""
    with suppress(Exception):
        canonical(value)
        return None if MASK.encode() in (data := encode(value)) else data
    return None


def general(path: Path) -> str:
    """The path as text without the indexes of items, so that a loop gives one warning."""
    return dotted(tuple(0 if isinstance(part, int) else part for part in path[:6])).replace("[0]", "[]")


def changed_place(value: object, back: object, root: Path) -> str | None:
    """Where a value has come back from its JSON as another one. A framework answers for its own classes."""
    if _is_same_plain(value, back) or _has_framework_value(value, 3):
        return None
    place = _difference(value, back, root, has_nan=True)
    return general(place) if place else None


def is_same(value: object, back: object) -> bool:
    """Whether a value has come back from its JSON unchanged, apart from the names of time zones."""
    return _difference(value, back, _ROOT, has_zones=False) is None


def _is_same_plain(value: object, back: object) -> bool:
    """Spares most large outputs the search for a difference."""
    with suppress(Exception):
        return type(value) in (dict, list) and is_built_in(value) and bool(value == back)
    return False


def _difference(value: Any, back: Any, path: Path, has_zones: bool = True, has_nan: bool = False) -> Path | None:
    """The first place where two values differ, apart from tuple and list, private attributes and by default NaN."""
    if type(value) in EXACT and type(back) in EXACT:
        return None if value == back else path
    if value is back or isinstance(value, Iterator) or len(path) > _DEEPEST:
        return None
    if isinstance(value, float) and math.isnan(value):
        return path if has_nan and not (isinstance(back, float) and math.isnan(back)) else None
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
        # In the hour that a zone repeats, a time is unequal to every time of another zone.
        return path if has_zones or not isinstance(back, datetime) or value.timestamp() != back.timestamp() else None
    differ = functools.partial(_difference, has_zones=has_zones, has_nan=has_nan)
    if isinstance(value, Mapping) and isinstance(back, Mapping):
        ours, theirs = cast(Mapping[Any, Any], value), cast(Mapping[Any, Any], back)
        if ours.keys() != theirs.keys():
            return path
        return next(filter(None, (differ(ours[key], theirs[key], (*path, str(key))) for key in ours)), None)
    if isinstance(value, list | tuple) and isinstance(back, list | tuple):
        items, others = cast(list[Any], value), cast(list[Any], back)
        if len(items) != len(others):
            return path
        return next(filter(None, (differ(one, others[at], (*path, at)) for at, one in enumerate(items))), None)
    with suppress(Exception):
        if value == back:
            return None
    return path
