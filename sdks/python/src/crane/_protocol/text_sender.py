"""Sends the text that tools and steps stream to `POST /work/text`, in its order and without loss."""

import itertools
import logging
import threading
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, cast

from .._errors import Error
from .._http.connection import Connection
from .._http.nodes import Nodes
from .._http.outages import recognized
from .._serialization.values import encode, present
from .._support.detached import start_thread

log = logging.getLogger("crane")

# JSON needs up to six bytes for a character.
_REQUEST_CHARACTERS = 100_000
_REQUEST_PIECES = 500
_REQUEST_SECONDS = 15
_IDLE_SECONDS = 2


@dataclass(eq=False, slots=True)
class Text:
    """The text of one attempt of a tool, a step or a function."""

    task: str
    call: str | None
    unsent: list[str] = field(default_factory=list[str])
    sent: Future[None] | None = None
    """Done when the node has all pieces so far. It is `None` if the node has them already."""


class TextSender:
    """The texts of one session. Any thread may call its methods. What arrives during a request joins the next one."""

    def __init__(self, nodes: Nodes, session: str) -> None:
        self._nodes = nodes
        self._session = session
        self._numbers = itertools.count(1)
        self._waiting: dict[Text, None] = {}
        self._changed = threading.Condition()
        self._is_sending = self._is_closed = False

    def add(self, text: Text, piece: str) -> None:
        """Appends a piece to a text."""
        if not isinstance(cast(object, piece), str):
            raise TypeError(f"invalid text {piece!r:.80}; pass a string, or use ctx.progress for other values")
        with self._changed:
            if not piece or self._is_closed:
                return
            text.unsent.append(piece)
            if not text.sent:
                text.sent = Future()
                # Then a caller that is cancelled leaves it alone.
                text.sent.set_running_or_notify_cancel()
            self._waiting[text] = None
            self._changed.notify()
            if not self._is_sending:
                self._is_sending = True
                start_thread("crane-text", self._send_all)

    def close(self) -> None:
        """Takes no more text, and gives up on a node that is away."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()

    def _send_all(self) -> None:
        connection = Connection(self._nodes.current)
        while taken := self._take():
            connection = connection.to(self._nodes.current)
            self._send(connection, encode({"session": self._session, "texts": list(taken.values())}))
            with self._changed:
                for text in taken:
                    if text.sent and not text.unsent:
                        text.sent.set_result(None)
                        text.sent = None
        connection.close()

    def _take(self) -> dict[Text, dict[str, Any]]:
        taken: dict[Text, dict[str, Any]] = {}
        room = _REQUEST_CHARACTERS
        with self._changed:
            self._changed.wait_for(lambda: self._waiting or self._is_closed, _IDLE_SECONDS)
            while self._waiting and room and len(taken) < _REQUEST_PIECES:
                text = next(iter(self._waiting))
                del self._waiting[text]
                joined = "".join(text.unsent)
                piece, text.unsent = joined[:room], [joined[room:]] if len(joined) > room else []
                if text.unsent:
                    self._waiting[text] = None
                taken[text] = present(task=text.task, call=text.call, n=next(self._numbers), text=piece)
                room -= len(piece)
            self._is_sending = bool(taken)
        return taken

    def _send(self, connection: Connection, body: bytes) -> None:
        try:
            answer = connection.request("POST", "/work/text", body, _REQUEST_SECONDS)
            recognized(connection.endpoint, "POST", "/work/text", connection.last, answer)
        except Error:
            # The node drops the pieces that it has seen.
            try:
                self._nodes.request("POST", "/work/text", body, lambda: self._is_closed, _REQUEST_SECONDS)
            except Error as error:
                advice = "only live viewers miss it, so nothing needs doing"
                log.warning("streamed text was not sent (%s); %s", error, advice)
