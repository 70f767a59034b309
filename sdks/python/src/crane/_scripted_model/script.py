"""The answers of one call of `server.model`, and which request gets which."""

import asyncio
import inspect
import json
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future

from .answers import Answer, checked, described, reply_to
from .reading import Asked
from .terms import ModelRequest, ProviderError
from .writing import Reply

_Entry = Answer | ProviderError | Callable[[ModelRequest], object]


class ScriptedModel:
    """What `server.model` returns."""

    def __init__(self) -> None:
        self.requests: list[ModelRequest] = []
        """The requests that the script has received, the oldest first. A replay adds none."""


class Script:
    """Gives out answers in their order. Any thread may ask."""

    def __init__(self, answers: Sequence[object]) -> None:
        self.model = ScriptedModel()
        self._entries: list[_Entry] = [
            one if callable(one) and not isinstance(one, type) else checked(one, f"at place {number} of server.model")
            for number, one in enumerate(answers, 1)
        ]
        self._lock = threading.Lock()
        self._given: dict[object, Future[Reply | ProviderError]] = {}
        self._maybe_lost: dict[object, Future[Reply | ProviderError]] = {}

    def note_crash(self) -> None:
        """The node may not have recorded the latest answers. If it asks for one of them again, it gets the same."""
        with self._lock:
            self._maybe_lost |= self._given
            self._given = {}

    def respond(self, asked: Asked) -> Reply | ProviderError:
        """Raises what the test's function raises, and `AssertionError` if the script does not fit the request."""
        request = asked.request
        key = (request.run_id, request.step, request.model, json.dumps(request.body))
        with self._lock:
            earlier = self._maybe_lost.pop(key, None)
            # After an error, the same request is the next attempt.
            repeated = earlier if earlier and not _has_failed(earlier) else None
            given = self._given[key] = repeated or Future[Reply | ProviderError]()
            if not repeated:
                self.model.requests.append(request)
            number = len(self.model.requests)
        if not repeated:
            try:
                given.set_result(self._reply(number, asked))
            except BaseException as error:
                given.set_exception(error)
        return given.result()

    def _reply(self, number: int, asked: Asked) -> Reply | ProviderError:
        count = len(self._entries)
        if number > count and not (count and callable(self._entries[-1])):
            has = "1 answer" if count == 1 else f"{count} answers"
            raise AssertionError(f"server.model has {has}, and none is left for {described(asked.request)}")
        entry = self._entries[min(number, count) - 1]
        answer = _call(entry, asked.request) if callable(entry) else entry
        return reply_to(asked, answer) if isinstance(answer, Answer) else answer


def _has_failed(given: "Future[Reply | ProviderError]") -> bool:
    return given.done() and (given.exception() is not None or isinstance(given.result(), ProviderError))


def _call(function: Callable[[ModelRequest], object], request: ModelRequest) -> Answer | ProviderError:
    try:
        written = function(request)
        written = asyncio.run(written) if inspect.iscoroutine(written) else written
    except ProviderError as error:
        return error
    return checked(written, f"of the function of server.model to {described(request)}")
