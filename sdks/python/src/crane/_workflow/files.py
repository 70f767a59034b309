"""`File`: a reference to content that the node stores. It can stand in any input or output."""

import builtins
import hashlib
import os
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import aclosing, closing
from typing import Any, cast

from pydantic_core import PydanticSerializationUnexpectedValue, core_schema

from .._discovery.destination import Destination
from .._discovery.workers import default_destination
from .._engine.scope import current
from .._http import transfers
from .._http.transfers import Source
from .._http.transport import Transport
from .._serialization.values import present
from .._support.blocking import finish, iterate
from .._support.detached import in_thread
from .step import step

_MEMBERS = {"id": str, "name": str, "type": str, "bytes": int}
_SCHEMA_TYPES = {str: "string", int: "integer"}


class File:
    """A file that Crane stores. Use it as the type of a parameter, a field or a result.

    `File(value)` takes its JSON form, `{"$file": {"id", "name", "type", "bytes"}}`. Its content moves only when it is
    read: in a tool or a workflow through the node of that task, and elsewhere through the server of this program's
    worker, or CRANE_SERVER.
    """

    __slots__ = ("_place", "bytes", "id", "name", "type")

    def __init__(self, value: "Mapping[str, Any] | File", /, _place: Destination | None = None) -> None:
        members = _members(value.to_json() if isinstance(value, File) else value)
        self.id: str = members["id"]
        self.name: str = members["name"]
        self.type: str = members["type"]
        """The media type, such as "application/pdf"."""
        self.bytes: int = members["bytes"]
        """The size of the content."""
        self._place = _place

    @staticmethod
    def from_path(
        path: str | os.PathLike[str], *, name: str | None = None, type: str | None = None, tenant: str | None = None
    ) -> "File":
        """Uploads a file. By default it has the name of the path, and the type that goes with its name.

        Directly in a workflow, the upload is a step, so a replay gets the same file. Only the runs of `tenant` can
        use the file. In a tool or a workflow it is the tenant of the run, so leave it out there.
        """
        if _is_in_function():
            return _recorded(path, os.fsdecode(path), name, type, **present(tenant=tenant))
        return _upload(path, name, type, tenant)

    @staticmethod
    def from_bytes(content: builtins.bytes, name: str, *, type: str | None = None, tenant: str | None = None) -> "File":
        """Like `from_path`, for content in memory."""
        if isinstance(cast(object, content), str):
            raise TypeError("invalid content of a file; encode the string, or use File.from_path for a path")
        if _is_in_function():
            return _recorded(content, hashlib.sha256(content).hexdigest(), name, type, **present(tenant=tenant))
        return _upload(content, name, type, tenant)

    @staticmethod
    async def from_path_async(
        path: str | os.PathLike[str], *, name: str | None = None, type: str | None = None, tenant: str | None = None
    ) -> "File":
        """Like `from_path`, without blocking the event loop."""
        return await in_thread(File.from_path, path, name=name, type=type, tenant=tenant)

    @staticmethod
    async def from_bytes_async(
        content: builtins.bytes, name: str, *, type: str | None = None, tenant: str | None = None
    ) -> "File":
        """Like `from_bytes`, without blocking the event loop."""
        return await in_thread(File.from_bytes, content, name, type=type, tenant=tenant)

    def read(self) -> builtins.bytes:
        """Returns the whole content. Raises `ApiError` (404) if the node does not have the file."""
        return b"".join(self.chunks())

    def chunks(self) -> Generator[builtins.bytes, None, None]:
        """Yields the content piece by piece."""
        return iterate(transfers.download(*_way(self._place, is_blocking=True), self.id))

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the content to a path, piece by piece."""
        with closing(self.chunks()) as pieces:
            # A file that the node does not have leaves the path alone.
            first = next(pieces, b"")
            with open(path, "wb") as target:
                target.write(first)
                target.writelines(pieces)

    async def read_async(self) -> builtins.bytes:
        """Like `read`, without blocking the event loop."""
        return b"".join([piece async for piece in self.chunks_async()])

    async def chunks_async(self) -> AsyncGenerator[builtins.bytes, None]:
        """Like `chunks`, without blocking the event loop."""
        async with aclosing(transfers.download(*_way(self._place, is_blocking=False), self.id)) as pieces:
            async for piece in pieces:
                yield piece

    def to_json(self) -> dict[str, Any]:
        """Returns the value as the API has it."""
        return {"$file": {name: getattr(self, name) for name in _MEMBERS}}

    __crane_json__ = to_json

    def __eq__(self, other: object) -> bool:
        return isinstance(other, File) and other.to_json() == self.to_json()

    def __hash__(self) -> int:
        return hash(self.id)

    def __repr__(self) -> str:
        return f"<File {self.name!r}, {self.type}, {self.bytes} bytes>"

    def __reduce__(self) -> tuple[Any, ...]:
        return File, (self.to_json(),)

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: Any, _handler: Any) -> core_schema.CoreSchema:
        written = core_schema.plain_serializer_function_ser_schema(_written)
        return core_schema.no_info_plain_validator_function(_validated, serialization=written)

    @classmethod
    def __get_pydantic_json_schema__(cls, _schema: Any, _handler: Any) -> dict[str, Any]:
        members = {name: {"type": _SCHEMA_TYPES[kind]} for name, kind in _MEMBERS.items()}
        inner = {"type": "object", "properties": members, "required": list(members)}
        return {"type": "object", "properties": {"$file": inner}, "required": ["$file"]}


def _members(value: Any) -> Mapping[str, Any]:
    try:
        members = value["$file"]
        if all(isinstance(members[name], kind) for name, kind in _MEMBERS.items()):
            return members
    except (LookupError, TypeError):
        pass
    raise ValueError(
        f'expected a file, {{"$file": {{"id", "name", "type", "bytes"}}}}, but got {value!r:.80}; '
        "upload the content first, as with crane.File.from_path"
    )


def _validated(value: Any) -> File:
    return value if isinstance(value, File) else File(value)


def _written(value: object) -> dict[str, Any]:
    if isinstance(value, File):
        return value.to_json()
    # A union then tries its next member.
    raise PydanticSerializationUnexpectedValue("expected a crane.File")


def _is_in_function() -> bool:
    return (scope := current.get()) is not None and scope.call is None


def _upload(source: Source, name: str | None, type: str | None, tenant: str | None) -> File:
    return File(finish(transfers.upload(*_way(None, is_blocking=True), source, name, type, tenant)))


@step(name="upload", pure=True, ignore=["source"])
def _recorded(source: Source, content: str, name: str | None, type: str | None, tenant: Any = None) -> File:
    return _upload(source, name, type, tenant)


def _way(place: Destination | None, is_blocking: bool) -> tuple[Transport, str | None]:
    """The connections to the node that has the files of the calling code, and its task."""
    scope = current.get()
    serving = (scope.attempt.host.nodes, scope.attempt.task["task"]) if scope else transfers.tool_task.get()
    home, task = serving if serving and not place else (place or default_destination(), None)
    return home.blocking if is_blocking else home.asynchronous, task
