"""What a step changes outside of its result: in its arguments, in a framework's context, and in context variables.

The first two are stored beside its outcome, and made again wherever the record answers the call.
"""

import contextvars
import sys
from collections.abc import Container, Iterator, Mapping
from contextlib import suppress
from typing import Any

from .._mutations import contexts, snapshots
from .._mutations.assignments import Assignments, Latest
from .._mutations.copies import checksum, is_buffer
from .._mutations.snapshots import LEAVES, Change, Comparison, Snapshot
from .._serialization import frameworks
from .._serialization.plain import PlainSnapshot
from .._serialization.values import encode_plain
from .._support import frames
from . import callers
from .call import Call
from .given import Given
from .identity import Parameters, Unlisted
from .scope import Scope
from .warnings import warn

_is_users: dict[contextvars.ContextVar[Any], bool] = {}
_MOST_VARIABLES = 1000
_MOST_BESIDE = 16


class Watch:
    """The arguments of one call that its body can change."""

    def __init__(self, call: Call, arguments: dict[str, Any], parameters: Parameters) -> None:
        self._arguments = arguments
        self._ignored = parameters.ignored_paths
        self._what = f"{call.form.what} at {call.place}"
        self._snapshots: dict[tuple[str, ...], Any] | None = None
        self._seen: dict[int, object] = {}
        self._plain: tuple[dict[tuple[str, ...], object], PlainSnapshot] | None = None
        """Plain arguments with their snapshot, of which full snapshots are made only after a change."""
        self._buffers: list[tuple[Any, int]] = []
        """The arrays and buffers among them, each with a checksum."""
        self._beside: dict[Call, None] = {}
        """The calls that have run at the same time, with some of the same objects."""
        self._last: dict[tuple[int, bytes], Change] = {}
        """Its latest changes, by the container and the place."""
        self._ended_with: list[Change] | None = None
        self._recorded: list[Change] = []
        """The changes of its attempts so far."""
        self.given = Given(call, arguments, parameters)

    @staticmethod
    def of(call: Call, given: Mapping[str, Any], parameters: Parameters) -> "Watch | None":
        """`None` if no argument can change."""
        mutable = {
            name: value
            for name, value in given.items()
            if type(value) not in LEAVES and name not in parameters.ignored and not isinstance(value, Unlisted)
        }
        return Watch(call, mutable, parameters) if mutable else None

    @property
    def watched(self) -> Container[int]:
        """The ids of the objects whose changes it records."""
        if self._plain:
            return self._seen
        values = [one.value for one in self._seen.values() if type(one) is Snapshot]
        return {id(part) for one in values for part in (one.holders() if isinstance(one, frameworks.Keyed) else [one])}

    def begin(self, call: Call) -> None:
        """Takes the snapshots before the body first runs here, and goes on from where a failed attempt has ended."""
        attempt = call.scope.attempt
        if call.id in attempt.record.overlapped:
            problem = "ran again on objects that a concurrent step had changed, so it may make its own changes twice"
            self._warn(call, f"{problem}; give each step its own object, or let it return what it adds")
        known = None
        if self._snapshots is None:
            # The steps that start with this one are checked under the lock, before it changes anything.
            with attempt.host.lock:
                self._recorded = call.changes or []
            self._take_snapshots(call)
            known = self._plain[1] if self._plain and not call.changes else None
            self._make(call)
        is_shared = False
        with attempt.host.lock:
            for other in attempt.calls.bodies:
                watch = other.watch
                if watch and len(self._beside) < _MOST_BESIDE and self._shares(watch, call, other):
                    self._beside[other] = watch._beside[call] = None
                    is_shared = True
        self.given.restore(call, is_shared or len(self._beside) >= _MOST_BESIDE, known)

    def end(self, scope: Scope) -> None:
        """Puts the changes since `begin` into the scope of a body that has ended."""
        call = scope.call
        assert call
        earlier = self._hand_back(call) if self.given.copies else []
        comparison = self._compare()
        self._ended_with = comparison.changes
        for reason in list(dict.fromkeys(comparison.lost))[:4]:
            self._warn(
                call,
                f"made a change that is lost when the run resumes: {reason}; "
                "list that path in the step's `ignore` if no later code needs it. Otherwise return plain data from the "
                "step, and make the change in the workflow",
            )
        changes = comparison.changes
        # The counts of a framework's usage only add up.
        own = [one for one in changes if one["at"][1:2] != ["usage"]] if self._beside else ()
        self._last = {(comparison.holders[one["path"]], _place(one)): one for one in own}
        changes = self._recorded = earlier + changes
        scope.attempt.progress.changes += bool(changes or comparison.lost)
        if changes and not scope.attempt.has_rules:
            self._warn(call, f"changed {changes[0]['path']}, which the server is too old to save; upgrade the server")
        elif changes:
            self._check_overlaps(call)
            running = [other.id for other in self._beside if other in scope.attempt.calls.bodies]
            scope.changes = encode_plain([changes[0] | {"beside": running}, *changes[1:]] if running else changes)

    def leave(self, call: Call) -> None:
        """Warns if a caller stops waiting for a body that has changed something. A replay has that only at its end."""
        if not self.given.copies and (changes := self._compare().changes):
            problem = (
                f"changed {changes[0]['path']} before its caller stopped waiting for it, "
                "but a replay sees that change only when the step ends"
            )
            advice = "let the step return the value, or limit it with its `timeout` instead of cancelling it"
            self._warn(call, f"{problem}; {advice}")

    def outlive(self, call: Call) -> None:
        """Warns if a body has gone on changing its arguments after its timeout."""
        if self._ended_with is not None and (changes := self._compare().changes) != self._ended_with:
            problem = f"changed {changes[0]['path'] if changes else 'its arguments'} after its timeout"
            self._warn(call, f"{problem}, which is not recorded; let it check ctx.cancelled before each change")

    def _take_snapshots(self, call: Call) -> None:
        seen: dict[int, object] = {}
        self._snapshots, self._plain = {}, None
        if all(type(value) in (dict, list) for value in self._arguments.values()):
            roots = dict(self._roots(seen))
            if plain := self.given.snapshot({at[0]: value for at, value in roots.items()}):
                self._seen, self._plain = plain.containers, (roots, plain)
                return
        try:
            self._snapshots = {at: snapshots.take_snapshot(value, seen) for at, value in self._roots(seen)}
            self._buffers = [(one, checksum(one)) for one in seen.values() if is_buffer(one)]
        except Exception as error:
            self._warn(
                call,
                f"got arguments that Crane could not check for changes ({type(error).__name__}); "
                "pass plain data, or return what the step changes",
            )
        self._seen = seen

    def _hand_back(self, call: Call) -> list[Change]:
        """Ends an attempt that had copies. Returns the earlier changes, which the new snapshots already contain."""
        before = self._snapshots or {}
        self._take_snapshots(call)
        # A framework's context is not copied.
        kept = {at: snapshot for at, snapshot in before.items() if frameworks.is_supplied(self._arguments[at[0]])}
        self._snapshots = (self._snapshots or {}) | kept
        try:
            if replaced := self.given.hand_back(call):
                problem = f"changed {replaced[0]}, and overwrote a value that other code had set since the call"
                self._warn(call, f"{problem}; give the step its own object, or let it return the value")
        except Exception as error:
            self._warn(
                call,
                f"changed a copy of its arguments, but could not change the originals ({error!r}); "
                "return the new values instead",
            )
        return self._recorded

    def _compare(self) -> Comparison:
        roots, seen = self._snapshots or {}, self._seen
        if plain := self._plain:
            (values, snapshot), seen = plain, dict[int, object]()
            if not snapshot.is_current():
                earlier = snapshot.contents()
                roots = {at: snapshots.take_snapshot(value, seen, earlier) for at, value in values.items()}
        comparison = Comparison(roots, seen, self._ignored)
        try:
            comparison.compare()
            changed = [type(one).__name__ for one, before in self._buffers if checksum(one) != before]
            comparison.lost += [f"the content of a {name} cannot be stored" for name in changed]
        except Exception as error:
            comparison.lost.append(f"its changes cannot be read ({type(error).__name__})")
        return comparison

    def replay(self, call: Call) -> None:
        """Makes the recorded changes of a call, unless its body has made them here."""
        if self._snapshots is None:
            self._make(call)

    def _make(self, call: Call) -> None:
        changes, call.changes = call.changes, None
        call.scope.attempt.progress.changes += bool(changes)
        assignments = latest = None
        if changes and callers.is_in_job():
            with call.scope.attempt.host.lock:
                latest = call.scope.latest = call.scope.latest or Latest()
        for change in changes or ():
            try:
                assignments = assignments or Assignments(changes or [], self._holders(), self._present)
                if latest and call.seq is not None:
                    assignments.make_unless_outdated(change, latest, call.seq)
                else:
                    assignments.make(change)
            except Exception as error:
                self._warn(
                    call,
                    f"changed {change['path']}, but Crane could not reapply that when the run resumed ({error!r}); "
                    "let the step return the new value instead",
                )

    def _holders(self) -> dict[str, Any]:
        return {name: self._holder(name, value) for name, value in self._arguments.items()}

    def _holder(self, name: str, value: object) -> object:
        if (data := contexts.data_of(value, name, self._ignored)) is not None:
            return data
        return dict(frameworks.state_of(value)) if frameworks.is_context(value) else value

    def _present(self) -> Comparison:
        seen: dict[int, object] = {}
        return Comparison(
            {at: snapshots.take_snapshot(value, seen) for at, value in self._roots(seen)}, seen, self._ignored
        )

    def _roots(self, seen: dict[int, object]) -> Iterator[tuple[tuple[str, ...], object]]:
        for name, value in self._arguments.items():
            if (data := contexts.data_of(value, name, self._ignored)) is not None:
                yield (name,), data
                continue
            if not frameworks.is_context(value):
                if not frameworks.is_supplied(value):
                    yield (name,), value
                continue
            for member, state in frameworks.state_of(value):
                # A view is made for each call, so the object behind it shows who else has the state.
                if isinstance(state, frameworks.Keyed):
                    seen[id(state.holder)] = state.holder
                if f"{name}.{member}" not in self._ignored:
                    yield (name, member), state

    def _shares(self, watch: "Watch", call: Call, other: Call) -> bool:
        if watch is self or self._seen.keys().isdisjoint(watch._seen.keys()):
            return False
        if all(snapshots.is_constant(one) for key, one in self._seen.items() if key in watch._seen):
            return False
        scope = call.scope
        while scope.call and scope.call is not other:
            scope = scope.call.scope
        return scope.call is None

    def _check_overlaps(self, call: Call) -> None:
        """Each sees the changes of the other too, so only a different end shows that both have made some."""
        for other in self._beside:
            for place, theirs in other.watch._last.items() if other.watch else ():
                mine = self._last.get(place)
                if mine and any(mine.get(part) != theirs.get(part) for part in ("set", "items", "add", "remove")):
                    self._warn(
                        call,
                        f"and {other.form.what} both changed {mine['path']} at the same time, so a replay may see "
                        "other values until both end; let them return what they add, or call them one after the other",
                    )

    def _warn(self, call: Call, text: str) -> None:
        warn(call.scope, "unrecorded_change", f"{self._what} {text}", call.step)


def _place(change: Change) -> bytes:
    """Two steps may have different names for one parameter."""
    return encode_plain([change["at"][1:], "if" in change, "last" in change])


def check_variables(call: Call, before: contextvars.Context) -> None:
    """Warns if a body leaves a context variable of the user's code changed. Libraries keep caches in theirs."""
    for variable, value in contextvars.copy_context().items():
        if before.get(variable, before) is not value and _belongs_to_user(variable):
            message = (
                f"{call.form.what} at {call.place} changed the context variable {variable.name}, and that change is "
                "lost when the run resumes; return the value, and set the variable in the workflow"
            )
            warn(call.scope, "unrecorded_change", message, call.step)


def _belongs_to_user(variable: contextvars.ContextVar[Any]) -> bool:
    if (known := _is_users.get(variable)) is not None:
        return known
    owners: list[bool] = []
    for module in list(sys.modules.values()):
        with suppress(Exception):
            if any(value is variable for value in list(vars(module).values())):
                owners.append(frames.is_users(module))
    known = bool(owners) and all(owners)
    if len(_is_users) < _MOST_VARIABLES:
        _is_users[variable] = known
    return known
