"""Reads the ids in an answer, so that those which a framework invents can be told from the provider's."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from .._engine.traffic import Traffic

_IDS = re.compile(rb'"(?:id|call_id)"\s*:\s*"([^"\\]{0,200})"')


class AnswerIds:
    """The ids of one answer. A framework invents one for a call that has none, or has that of another call."""

    def __init__(self) -> None:
        self._line = b""
        self._by_place: dict[object, object] = {}

    def note(self, traffic: Traffic, data: bytes, is_stream: bool) -> None:
        """Takes the next bytes of a stream, or all of another answer."""
        if is_stream and data:
            data, _, self._line = (self._line + data).rpartition(b"\n")
        elif is_stream:
            data, self._line = self._line, b""
        for found in _IDS.findall(data):
            traffic.call_ids.add(found.decode(errors="replace"))
            traffic.lacks_ids |= not found
        if traffic.lacks_ids or b'"name"' not in data:
            return
        for text in data.splitlines() if is_stream else [data]:
            # What is no answer is left to the client.
            with suppress(ValueError, AttributeError, TypeError):
                for place, id in _calls(json.loads(text.removeprefix(b"data:"))) if b'"name"' in text else ():
                    self._by_place.setdefault(place, id)
        traffic.lacks_ids |= len(set(map(str, filter(None, self._by_place.values())))) < len(self._by_place)


def _calls(event: Any) -> Iterator[tuple[object, object]]:
    """The place and the id of each tool call that begins in an event, or that a whole answer has."""
    for choice in event.get("choices") or ():
        for place, call in enumerate(choice.get("delta", choice.get("message")).get("tool_calls") or ()):
            yield (choice.get("index"), call.get("index", place) if "delta" in choice else place), call.get("id")
    parts: Any = event.get("content") or event.get("output") or [event.get("content_block") or event.get("item")]
    for place, part in enumerate(parts, event.get("index") or event.get("output_index") or 0):
        if part and part.get("type") in ("tool_use", "function_call"):
            yield place, part.get("id" if part["type"] == "tool_use" else "call_id")
