"""No run sees what another run has done to a default that is a constant."""

import threading
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Any

import pytest
from pydantic import BaseModel, PrivateAttr
from replays import pause

import crane

pytestmark = pytest.mark.interpreter


@dataclass(frozen=True, slots=True)
class Folder:
    names: list[str] = field(default_factory=list[str])


class Account(BaseModel):
    folder: Folder = Folder()
    _notes: list[str] = PrivateAttr(default_factory=list[str])
    _lock: Any = PrivateAttr(default_factory=threading.Lock)


class Guarded:
    def __init__(self) -> None:
        self.names: list[str] = []
        self._lock = threading.Lock()


class Dotted(dict[str, Any]):
    def __getattr__(self, name: str) -> Any:
        return self[name]


CONSTANTS: dict[str, tuple[Any, Callable[[Any], list[str]]]] = {
    "dictionary": ({"names": []}, lambda value: value["names"]),
    "defaultdict": (defaultdict(list), lambda value: value["names"]),
    "dataclass": (Folder(), lambda value: value.names),
    "nested": ([{"a": (Folder(),)}], lambda value: value[0]["a"][0].names),
    "model with a lock": (Account(), lambda value: value.folder.names),
    "private field": (Account(), lambda value: value._notes),
    "nested with a lock": ({"a": Guarded()}, lambda value: value["a"].names),
    "keys as attributes": ({"a": Dotted(names=[])}, lambda value: value["a"].names),
    "read-only view": (MappingProxyType({"names": []}), lambda value: value["names"]),
}
"""Each default, with the way to a list inside it."""
MISSING, NO_FILES = object(), Folder()
THREAD: Any = {"key": "${input.key}"}
worker = crane.Worker()


def add(ctx: crane.Flow | crane.sync.Flow, key: str, kind: str) -> list[str]:
    constant, names_in = CONSTANTS[kind]
    state: Any = ctx.state(constant)
    assert type(state) is type(constant) and ctx.state(MISSING) is MISSING
    names_in(state).append(key)
    ctx.set_state(names_in(state), list[str])
    return names_in(state)


@worker.workflow(thread=THREAD)
async def awaiting(ctx: crane.Flow, key: str, kind: str) -> list[str]:
    return add(ctx, key, kind)


@worker.workflow(thread=THREAD)
def blocking(ctx: crane.sync.Flow, key: str, kind: str) -> list[str]:
    names = add(ctx, key, kind)
    pause()
    return names


@worker.workflow
def waiting(ctx: crane.sync.Flow) -> list[bool]:
    return [wait("files", Folder, timeout=0, default=NO_FILES) is NO_FILES for wait in (ctx.signal, ctx.ask)]


@pytest.fixture(scope="module", autouse=True)
def server() -> Iterator[None]:
    with crane.testing.server(worker, replay=True):
        yield


@pytest.mark.parametrize("flow", [awaiting, blocking], ids=["async", "sync"])
@pytest.mark.parametrize("kind", CONSTANTS)
def test_each_thread_and_replay_begins_with_its_own_state(flow: Any, kind: str):
    for key in (uuid.uuid4().hex, uuid.uuid4().hex):
        assert flow.run(key, kind) == flow.thread(key).get().state == [key]


def test_a_timeout_is_recognized_by_the_identity_of_its_default():
    assert waiting.run() == [True, True]
