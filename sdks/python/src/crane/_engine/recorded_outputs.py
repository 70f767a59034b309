"""Outputs on their way into the record and back. A caller gets what was read, also in the first attempt."""

import functools
import math
import re
from typing import TYPE_CHECKING, Any, cast

from pydantic import ValidationError
from pydantic_core import from_json

from .._serialization.inputs import Misnamed, masks, with_accepted_names
from .._serialization.outputs import Output, Unwritable
from .._serialization.packing import INTEGERS
from .._serialization.plain import round_trip
from .._serialization.shapes import Path, dotted, with_lists
from .._serialization.values import encode, encode_plain
from .identity import refuse_coroutine

if TYPE_CHECKING:
    from .call import Call

_SCALARS = frozenset({str, bool, type(None)})
_BY_SCHEMA: dict[str, tuple[type]] = {"str": (str,), "int": (int,), "bool": (bool,), "none": (type(None),)}
_DECLARE = "return plain JSON, or declare a return type that describes it, such as a dataclass or a model"


class Unfit(TypeError):
    """A recorded output does not fit its type. `advice` says so without the value, and `problems` only says where."""

    advice = ""
    problems = ""


class Returns:
    """The type of an output. `what` names its source, as in `step "charge"`."""

    def __init__(self, what: str, output: Output | None, advice: str = _DECLARE) -> None:
        self.what = what
        self._output = output
        self._advice = advice
        schema = output.adapter.core_schema if output else None
        # Pydantic has nothing to add to a value of exactly such a type, unless the type has constraints.
        self.exact = _SCALARS if not schema else _BY_SCHEMA.get(schema["type"], ()) if len(schema) == 1 else ()

    def keep(self, call: "Call", value: object) -> bytes:
        """Like `write`, for the body of this call."""
        return self.write(value)

    def take(self, call: "Call", data: bytes) -> Any:
        """Like `read`, for the caller of this call."""
        return self.read(data)

    def explain(self, call: "Call", error: Exception) -> None:
        """Adds to the error of this call what only its caller knows."""

    def write(self, value: object) -> bytes:
        """Encodes what a body has returned. Raises `Unwritable`."""
        if type(value) in self.exact:
            return encode_plain(value)
        refuse_coroutine(value, "the output", Unwritable)
        if output := self._output:
            return output.write(output.fitted(value) if output.layout.shape else value)
        if both := round_trip(value):
            return both[0]
        if found := not_plain(value, ("output",)):
            path, kind = found
            raise Unwritable(f"{dotted(path)} is a {kind}, which would not come back from JSON as one; {self._advice}")
        return encode_plain(value)

    def read(self, data: bytes) -> Any:
        """Builds the value from a recorded output. Raises `TypeError` if it does not fit the type."""
        return self._build(data, is_validated=False)

    def read_validated(self, data: bytes) -> Any:
        """Like `read`, for a type with validators, as if those had already seen the value."""
        return self._build(data, is_validated=True)

    def schema(self) -> dict[str, Any] | None:
        """The JSON Schema of the outputs that `read` takes; `None` if no type is declared."""
        return self._output and self._output.accepted

    def misfit(self, data: bytes) -> str | None:
        """Why `read` would refuse this output, if it would."""
        try:
            self.read(data)
        except Exception as error:
            return getattr(error, "problems", None) or f"{type(error).__name__}: {error}"
        return None

    def _build(self, data: bytes, is_validated: bool) -> Any:
        if not (output := self._output):
            return from_json(data)
        layout = output.layout
        try:
            if layout.has_renamed:
                data = encode(with_accepted_names(layout, from_json(data)))
            value = (output.restorer if is_validated else output.reader).validate_json(data)
            value = with_lists(value) if layout.has_iterables else value
        except ValidationError as error:
            problems = [f"{dotted(('output', *one['loc']))}: {one['msg']}" for one in error.errors()[:5]]
        except Misnamed as error:
            problems = [str(error)]
        else:
            if not layout.has_secrets or (masked := next(masks(layout, value), None)) is None:
                return value
            problems = [f"{dotted(('output', *masked))}: a secret is recorded only as asterisks, so leave it out"]
        shown = data[:200].decode(errors="ignore")
        failure = (TypeError if layout.has_secrets else Unfit)(
            f"the output of {self.what} does not fit its declared type: {'; '.join(problems)}. "
            f"It was recorded as {shown}; correct the value or the declared type"
        )
        problem = re.sub(r"\[\d+\]", "[]", problems[0])
        vars(failure)["problems"] = "; ".join(problems)
        vars(failure)["advice"] = (
            f"does not fit its declared type ({problem}), so its caller gets plain JSON; "
            "correct the value or the declared type"
        )
        raise failure


def typed(what: str, hint: Any) -> Returns:
    """Outputs of a type."""
    return Returns(what, None if hint is Any else output_of(hint))


def output_of(hint: Any) -> Output:
    """Builds an `Output` once for each type: steps that are closures are defined again in every attempt."""
    try:
        # Unions compare equal in any order, but are read in theirs.
        return _cached_output(hint, repr(hint))
    except TypeError:
        return Output(hint)


@functools.lru_cache(maxsize=1024)
def _cached_output(hint: Any, _: str) -> Output:
    return Output(hint)


def not_plain(value: object, path: Path) -> tuple[Path, str] | None:
    """Finds the place and the kind of the first part that JSON would change."""
    kind = type(value)
    if kind in _SCALARS:
        return None
    if kind is int:
        return None if value in INTEGERS else (path, "number above 64 bits")
    if kind is float:
        return None if math.isfinite(cast(float, value)) else (path, f"float {value}")
    if len(path) > 100:
        return path[:4], "value that contains itself or is nested too deeply"
    if kind is list:
        items = enumerate(cast(list[object], value))
    elif kind is dict:
        members = cast(dict[Any, object], value)
        if any(type(key) is not str for key in members):
            return path, "dictionary with keys that are not strings"
        items = members.items()
    else:
        return path, kind.__name__
    for key, item in items:
        if type(item) not in _SCALARS and (found := not_plain(item, (*path, key))):
            return found
    return None
