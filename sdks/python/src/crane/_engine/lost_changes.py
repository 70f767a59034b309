"""Notices what a step changes where nothing is recorded: in ignored parameters, in `self`, and in variables."""

import inspect
import weakref
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from .._mutations import contexts, surveys
from .._mutations.surveys import Survey
from .._serialization import frameworks
from .call import Call
from .warnings import warn

_MOST_LASTING = 256

_users: dict[int, tuple["weakref.ref[Any]", str | None]] = {}
"""By the id of a method's object: the only run that has used it, or `None` after a second one."""
_lasting: dict[int, object] = {}
"""Objects that have been found to outlive runs, by their ids."""
_warned: "weakref.WeakKeyDictionary[object, set[str]]" = weakref.WeakKeyDictionary()
"""For each attempt, the places of the steps that have their warning."""


class Unrecorded:
    """What the body of one call can reach beside its recorded arguments. `paths` are those in `ignore`."""

    def __init__(
        self, function: Any, ignored: Mapping[str, object], owner: object, is_local: bool, paths: Collection[str]
    ) -> None:
        self._function = function
        self._ignored = ignored
        self._owner = owner
        self._is_local = is_local
        """Whether the step is defined in a workflow, whose variables it may have captured."""
        self._paths = paths
        self._surveys: tuple[Survey, Survey] | None = None
        self._ends = 0

    def begin(self, call: Call) -> None:
        """Looks at all of it before the body runs."""
        attempt = call.scope.attempt
        if "unrecorded_change" in attempt.definition.quiet or call.place in _warned.get(attempt, ()):
            return
        own: dict[str, object] = {call.form.target: self._function} if self._is_local else {}
        if self._owner is not None:
            own = {} if _is_shared(self._owner, attempt.task["run_id"]) else {"self": self._owner}
        if own or self._ignored:
            recorded = call.watch.watched if call.watch else ()
            self._ends = attempt.progress.ends if len(attempt.calls.open) == 1 else -1
            with suppress(Exception):
                self._surveys = Survey(self._arguments(), self._paths, recorded), Survey(own, self._paths, recorded)

    def end(self, call: Call) -> None:
        """Warns of the first change since `begin`."""
        both, self._surveys = self._surveys, None
        if not both:
            return
        with suppress(Exception):
            if found := next(both[0].changes(), None):
                report(call, found[0], _advice("take the parameter out of `ignore`", found[0], True))
            elif path := self._own_change(call, both[1]):
                is_parameter = "self" in inspect.signature(self._function).parameters
                report(call, path, _advice("pass the object as an argument", path, is_parameter))

    def _arguments(self) -> dict[str, object]:
        roots: dict[str, object] = {}
        for name, value in self._ignored.items():
            if (data := contexts.data_of(value, name, self._paths)) is not None:
                roots[name] = data
            elif frameworks.is_context(value):
                roots |= {f"{name}.{key}": state for key, state in frameworks.state_of(value) if key != "usage"}
            else:
                roots[name] = value
        return roots

    def _own_change(self, call: Call, survey: Survey) -> str | None:
        """The path of a change in something that a replay makes anew."""
        attempt = call.scope.attempt
        changes = [(path, holder) for path, holder in survey.changes() if id(holder) not in _lasting]
        if changes and self._owner is not None:
            if _is_shared(self._owner, attempt.task["run_id"]):
                return None
            # The workflow has gone on meanwhile, and may have put the results of other calls into the object.
            if self._ends != attempt.progress.ends:
                names = _names(self._function, type(self._owner), set())
                changes = [one for one in changes if names.issuperset(one[0].split(".")[1:2])]
        lasting = surveys.lasting([getattr(attempt.definition, "function", None)]) if changes else ()
        for path, holder in changes:
            if id(holder) not in lasting:
                return path
            if len(_lasting) >= _MOST_LASTING:
                _lasting.clear()
            _lasting[id(holder)] = holder
        return None


def report(call: Call, path: str, advice: str) -> None:
    """Gives the warning."""
    _warned.setdefault(call.scope.attempt, set()).add(call.place)
    outcome = "which is not recorded, so the change is lost when the run resumes"
    problem = f"{call.form.what} at {call.place} changed {path}, {outcome}"
    warn(call.scope, "unrecorded_change", f"{problem}; {advice}", call.step)


def _advice(remedy: str, path: str, is_parameter: bool) -> str:
    """`ignore` takes only paths inside of parameters."""
    accept = (
        f'"{path}" to `ignore`'
        if is_parameter and "." in path
        else "'unrecorded_change' to the workflow's `quiet`, which hides such warnings"
    )
    return f"return the value, or {remedy}; if no later code needs the change, add {accept}"


def _is_shared(owner: object, run_id: str) -> bool:
    """Notes that a run uses an object, and tells whether another one has."""
    key = id(owner)
    if known := _users.get(key):
        if known[1] != run_id:
            _users[key] = (known[0], None)
        return known[1] != run_id
    # An object with slots may allow no weak reference.
    with suppress(TypeError):
        _users[key] = (weakref.ref(owner, lambda _, users=_users: users.pop(key, None)), run_id)
    return key in _lasting


def _names(method: Any, cls: type, found: set[str]) -> set[str]:
    """Adds the attributes that a method names, itself or through other methods of its class."""
    code = getattr(inspect.unwrap(method), "__code__", method)
    for inner in filter(inspect.iscode, getattr(code, "co_consts", ())):
        _names(inner, cls, found)
    for name in set(getattr(code, "co_names", ())) - found:
        found.add(name)
        if inspect.isfunction(other := getattr(cls, name, None)):
            _names(other, cls, found)
    return found
